package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// machineFlags are the flags with which dlnode train runs on other machines.
type machineFlags struct {
	hosts, programs []string
	hostfile        string
	pods            dispatch.Kubernetes
	printManifests  bool
}

func (f *machineFlags) add(fl *pflag.FlagSet) {
	fl.StringSliceVar(&f.hosts, "hosts", nil, "train on these `hosts` instead of this machine, comma-separated, each as ssh takes it; they need neither dlnode nor the data")
	fl.StringVar(&f.hostfile, "hostfile", "", "`file` with one host on each line, as for mpirun; like --hosts")
	fl.StringArrayVar(&f.programs, "program", nil, "build, release archive or wheel of dlnode "+
		"for hosts with another system or processor than this machine; repeat the flag for another `file`")
	fl.IntVar(&f.pods.Pods, "kubernetes", 0, "train on this `number` of pods instead of this machine, in the current context and namespace of kubectl")
	fl.StringVar(&f.pods.Image, "image", "", "`name` of an image with this release of dlnode, for --kubernetes")
	fl.IntVar(&f.pods.CPUs, "cpus", 1, "`number` of CPUs and threads of each pod")
	fl.StringVar(&f.pods.Patch, "kubernetes-patch", "", "`file` with a patch of the StatefulSet, such as tolerations or a pull secret")
	fl.StringVar(&f.pods.StorageClass, "storage-class", "", "`name` of the StorageClass of the pods' volumes (default that of the cluster)")
	fl.StringVar(&f.pods.BucketSecret, "bucket-secret", "",
		"`name` of a Secret with the AWS_* variables with which the pods read a table in a bucket")
	fl.BoolVar(&f.printManifests, "print-manifests", false, "print the objects of --kubernetes instead of training; if they exist, the command uses them")
}

// options checks the flags, and returns nil if the run is to be on this machine.
func (f *machineFlags) options(fl *pflag.FlagSet) (o *dispatch.Options, err error) {
	given := func(names string) string {
		return cmp.Or(slices.DeleteFunc(strings.Fields(names), func(name string) bool { return !fl.Changed(name) })...)
	}
	forHosts, forPods := given("hosts hostfile"), given("kubernetes")
	switch only, local := given(podFlags), given(localFlags); {
	case forHosts != "" && forPods != "":
		return nil, usage("--%s cannot be combined with --kubernetes", forHosts)
	case forPods == "" && only != "":
		return nil, usage("--%s needs --kubernetes", only)
	case forHosts == "" && fl.Changed("program"):
		return nil, usage("--program needs --hosts or --hostfile")
	case forHosts == "" && forPods == "":
		return nil, nil
	case local != "":
		return nil, usage("--%s cannot be combined with --%s, with which this machine does not train", local, forHosts+forPods)
	case forHosts != "":
		o = &dispatch.Options{Release: release(), Programs: f.programs}
		if o.Hosts, err = dispatch.ReadHosts(f.hosts, f.hostfile); err == nil && o.Hosts == nil {
			err = usage("--%s is empty", forHosts)
		}
		return o, cmp.Or(err, needsProgram("ssh", forHosts))
	case f.pods.Image == "":
		return nil, usage("--kubernetes needs --image with an image of this release; build it once with 'docker build -f deploy/Dockerfile -t REGISTRY/dlnode .' in the source, and push it")
	case given("bind grpc") != "":
		return nil, usage("--%s cannot be combined with --kubernetes, whose pods have their own addresses", given("bind grpc"))
	}
	return &dispatch.Options{Release: release(), Kubernetes: &f.pods}, invalid(field.Check(f.pods.Pods > 0, "--kubernetes", f.pods.Pods, "1 or more"),
		field.Check(f.pods.CPUs > 0, "--cpus", f.pods.CPUs, "1 or more"), needsProgram("kubectl", forPods))
}

// chooseGPUs checks --gpus, and sets its default. Pods that ask for a GPU wait for one, so auto asks for none.
func (f *machineFlags) chooseGPUs(fl *pflag.FlagSet, device devices.Choice) error {
	least := 0
	if device.NeedsCard() && f.pods.Pods > 0 {
		least = 1
	}
	switch {
	case !fl.Changed("gpus"):
		f.pods.GPUs = least
	case f.pods.GPUs > 0 && !device.WantsCards():
		return usage("--gpus needs --device cuda or auto")
	}
	return invalid(field.AtLeast("--gpus", f.pods.GPUs, least))
}

// podFlags are the flags that need --kubernetes.
const podFlags = "image cpus gpus storage-class bucket-secret kubernetes-patch print-manifests"

// localFlags are the flags that apply only to a node on this machine.
const localFlags = "listen shared expect expect-for advertise advertise-grpc secret-file background data-cache"

func needsProgram(name, flag string) error {
	if _, err := exec.LookPath(name); err != nil {
		return usage("--%s needs the program %s: %w", flag, name, err)
	}
	return nil
}

// trainElsewhere is like nodeFlags.train, but trains on hosts or pods.
func (cmd *trainCommand) trainElsewhere(ctx context.Context, node runner.Request) (result runner.Result, err error) {
	if cmd.machines.printManifests {
		objects, err := dispatch.Manifests(ctx, node, cmd.machines.pods)
		cmd.stdout.printf("%s", objects)
		return result, err
	}
	signaled, err := cmd.attached(ctx, cmd.elsewhere, func(ctx context.Context) (err error) {
		result, err = cmd.dispatchNights(ctx, node)
		return err
	})
	if notify.Closed(cmd.elsewhere.Stop) {
		result.Saved = nil // Ctrl-C skips the scores
	}
	switch finished, _ := errors.AsType[*dispatch.FinishedError](err); {
	case finished != nil:
		node.Page.Addr = "off"                 // a node on this machine only reports the result
		node.Loader.Env.Parts = finished.Parts // it must not learn a part that has just arrived
		return cmd.train(ctx, node)
	case is[*dispatch.DetachedError](err):
		cmd.stderr.messagef("%v\n", err)
		return result, runner.ErrLeft
	case err != nil && !result.Started && signaled:
		return result, errInterrupted
	}
	return result, err
}

// dispatchNights is like dispatch.Train. If the machines still have an earlier night of a job with periods, it
// completes that night first, and then trains on the parts that have arrived since.
func (cmd *trainCommand) dispatchNights(ctx context.Context, node runner.Request) (runner.Result, error) {
	hasOpenNight := task.JobHasPeriods(&node.Job.Maths) && dispatch.IsDispatched(node.Dir)
	result, err := dispatch.Train(ctx, node, *cmd.elsewhere, cmd.newReporter())
	hasFinished := err == nil || is[*dispatch.FinishedError](err)
	if !hasOpenNight || !hasFinished || notify.Closed(cmd.elsewhere.Stop) {
		return result, err
	}
	if err := dispatch.CheckCollected(node.Dir); err != nil {
		return result, err
	}
	cmd.stderr.messagef("\nThat run had begun earlier; looking for newer parts.\n")
	return dispatch.Train(ctx, node, *cmd.elsewhere, cmd.newReporter())
}

// prepareHosts finds the programs for the hosts of o, which may be nil. dir is the likely run directory. Unless it
// fails, the caller calls end after the work on the hosts.
func (m *Main) prepareHosts(ctx context.Context, o *dispatch.Options, dir string) (end func(), err error) {
	if o == nil {
		return func() {}, nil
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	if end, err = o.PrepareHosts(ctx, dir, m.quietReporter().Log()); err != nil && ctx.Err() != nil {
		err = errInterrupted
	}
	return end, err
}

// attached calls a function that is attached to work on other machines, and reports whether a signal has arrived. Ctrl-C
// closes o.Stop, which stops the work. A second Ctrl-C, or any other signal, ends only the function's context.
func (m *Main) attached(ctx context.Context, o *dispatch.Options, do func(context.Context) error) (bool, error) {
	untilStop := context.Background()
	if m.lifeline != nil {
		ctx, untilStop = m.lifeline.untilCut, m.lifeline.untilStop
	}
	attached, detach := context.WithCancel(ctx)
	defer detach()
	untilStop, stop := context.WithCancel(untilStop)
	var signaled atomic.Bool
	m.neverWaitForOutput(ctx, detach, signaled.Load)
	unwatch := interrupt.Watch(func(s os.Signal) {
		if isFirst := !signaled.Swap(true); isFirst && s == os.Interrupt {
			stop()
		} else {
			detach()
		}
	})
	defer unwatch()
	o.Stop = untilStop.Done()
	err := do(attached)
	return signaled.Load() || m.lifeline.hasRequest(), err
}

// quietReporter returns the reporter for a command that only queries the machines of a run.
func (m *Main) quietReporter() runner.Reporter {
	if m.stream != nil {
		return m.stream
	}
	r := &personReporter{stderr: m.stderr, display: m.stderr.display(), loaded: func() {}}
	r.log = slog.New(ui.Handler{Func: r.show})
	return r
}
