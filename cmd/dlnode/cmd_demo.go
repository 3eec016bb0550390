package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// demoCommand is dlnode demo.
type demoCommand struct {
	*Main
	nodes, epochs, threads int
	job, dir               string
	keep, noChaos          bool
}

func newDemoCommand(m *Main) *cobra.Command {
	cmd := &demoCommand{Main: m}
	c := &cobra.Command{
		Use:   "demo",
		Short: "Demonstrate fault tolerance and reproducibility on MNIST",
		Long: "Download MNIST and train the network of the Keras tutorial with four local processes. During\n" +
			"training, kill the coordinator with SIGKILL and start a new node, which joins the others. Then\n" +
			"train the same job with a single process and check that the two models are bit-identical.\n\n" +
			"If MNIST cannot be downloaded, train on synthetic digits that the program draws.",
		RunE: does(cmd.run),
	}
	fl := c.Flags()
	fl.IntVarP(&cmd.nodes, "nodes", "n", 4, "`number` of nodes to start")
	fl.IntVar(&cmd.epochs, "epochs", 0, "`number` of epochs to train (default that of the job)")
	fl.IntVar(&cmd.threads, "threads", 0, threadsUsage)
	fl.BoolVar(&cmd.noChaos, "no-chaos", false, "do not kill or add a node")
	fl.StringVar(&cmd.job, "job", "", "job `file` to train instead of the built-in one")
	fl.StringVar(&cmd.dir, "dir", "", "empty or new `directory` for the runs, which is kept (default a temporary one, which is removed)")
	fl.BoolVar(&cmd.keep, "keep", false, "keep the temporary directory")
	return c
}

func (cmd *demoCommand) run(ctx context.Context, _ []string) error {
	j, err := cmd.load()
	if err != nil {
		return err
	}
	if err := (&launchCommand{Main: cmd.Main, nodes: cmd.nodes, threads: cmd.threads}).check(j); err != nil {
		return err
	}
	dir, temporary, err := demoDir(cmd.dir)
	if err != nil {
		return err
	}
	err = cmd.compare(ctx, j, dir)
	if errors.Is(err, context.Canceled) {
		err = errInterrupted
	}
	if temporary && !cmd.keep && (err == nil || errors.Is(err, errInterrupted)) {
		return errors.Join(err, files.RemoveAll(dir))
	}
	if err == nil {
		cmd.drawOwnCurves(filepath.Join(dir, "several"))
		cmd.drawOwnCurves(filepath.Join(dir, "one"))
	}
	cmd.stdout.printf("logs, checkpoints and journals: %s\n", dir)
	return err
}

// load returns the job to train, with the changes of the flags.
func (cmd *demoCommand) load() (*job.Job, error) {
	var j *job.Job
	var err error
	if cmd.job != "" {
		j, err = loadJob(cmd.job)
	} else {
		j, err = job.Parse("mnist-mlp.yaml (built in)", examples.MNIST)
	}
	switch {
	case err != nil:
		return nil, exit(codeUsage, err)
	case cmd.epochs < 0:
		return nil, usage("--epochs: %d is not allowed (want at least 1)", cmd.epochs)
	case cmd.epochs > 0:
		j.Epochs = cmd.epochs
	}
	return j, exit(codeUsage, j.Validate())
}

// demoDir returns an empty directory: with the checkpoints of an earlier run, the nodes would resume
// it.
func demoDir(dir string) (path string, temporary bool, err error) {
	if dir != "" {
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return "", false, err
		}
		inside, err := os.ReadDir(dir)
		if err == nil && len(inside) > 0 {
			err = usage("--dir: %s is not empty: specify an empty or new directory", dir)
		}
		return dir, false, err
	}
	path, err = os.MkdirTemp("", "dlnode-demo-")
	return path, true, err
}

// compare trains a job with several nodes and faults, then with one node, and compares the models.
func (cmd *demoCommand) compare(ctx context.Context, j *job.Job, dir string) error {
	if cmd.job == "" {
		if err := cmd.chooseDigits(ctx, j, dir); err != nil {
			return err
		}
	}
	data, err := (&launchCommand{Main: cmd.Main, dir: filepath.Join(dir, "several")}).prepareData(ctx, j)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, "job.yaml")
	if err := writeJob(j, path); err != nil {
		return err
	}
	faults := &demoFaults{nodes: cmd.nodes, off: cmd.noChaos}
	launch := &launchCommand{Main: cmd.Main, nodes: cmd.nodes, threads: cmd.threads, pin: true, noStandby: true, dir: filepath.Join(dir, "several"), logLevel: "info", http: loopbackPage()}
	several, err := faults.train(ctx, launch, j, path)
	if err != nil {
		return err
	}
	cmd.stdout.printf("%s took %s%s\n", ui.Plural(cmd.nodes, "node"), took(several.Took), faults.summary())
	if data.hasTest {
		if err := cmd.printTest(ctx, several.Result.Checkpoint, path); err != nil {
			return err
		}
	}
	cmd.stdout.printf("model SHA-256  %s\n\nthe same job again, from scratch with a single process\n", several.Result.ModelSHA256)
	launch.nodes, launch.dir, launch.http = 1, filepath.Join(dir, "one"), ""
	one, err := (&demoFaults{off: true}).train(ctx, launch, j, path)
	if err != nil {
		return err
	}
	cmd.stdout.printf("1 node took %s\nmodel SHA-256  %s\n", took(one.Took), one.Result.ModelSHA256)
	return compareResults(cmd.stdout, several.Result, one.Result)
}

// writeJob writes the job file that the nodes read.
func writeJob(j *job.Job, path string) error {
	var text bytes.Buffer
	if err := j.Show(&text); err != nil {
		return err
	}
	return os.WriteFile(path, text.Bytes(), 0o666)
}

// printTest prints loss and metrics of a model on the test set.
func (cmd *demoCommand) printTest(ctx context.Context, checkpoint, jobFile string) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	model, err := cmd.openRun(checkpoint)
	if err != nil {
		return err
	}
	e, err := evaluate.Run(ctx, evaluate.Request{Model: model, Data: evaluate.Data{JobFile: jobFile}, Loader: cmd.loader(), Metrics: true})
	if err != nil {
		return dataError(ctx, err)
	}
	for _, v := range e.Values {
		cmd.stdout.printf("%-14s %s\n", "test "+v.Name, ui.Number(float64(v.Value)))
	}
	return nil
}

// compareResults prints "equal" if two runs have the same result, and returns an error otherwise.
func compareResults(out *printer, several, one train.Result) error {
	if several.ModelSHA256 != one.ModelSHA256 {
		return errors.New("the models differ: this is a bug in dlnode, please report it")
	}
	if several.StateSHA256 != one.StateSHA256 {
		return fmt.Errorf("the models are equal, but their states differ (%s and %s): this is a bug in dlnode, please report it", several.StateSHA256, one.StateSHA256)
	}
	out.lines("equal")
	return nil
}

// demoFaults kills the coordinator during a run, and later starts a new node.
type demoFaults struct {
	nodes  int // at the start
	off    bool
	killed string // the node that was killed, "" before
	joined string // the node that was started, "" before
	err    error
}

// When they happen, in percent of all steps.
const (
	killAt = 30
	joinAt = 55
)

// nodeStarter is the part of a fleet that demoFaults uses.
type nodeStarter interface {
	Kill(id, why string) error
	Add(id, why string) error
}

// train trains a job to its end, with the faults on the way.
func (d *demoFaults) train(ctx context.Context, launch *launchCommand, j *job.Job, path string) (fleet.Outcome, error) {
	display := launch.stdout.display()
	o, err := launch.train(ctx, j, path, display, func(f *fleet.Fleet, p train.Progress) { d.watch(f, p) })
	if err = errors.Join(err, display.Close(), d.err); err == nil && !o.Finished {
		err = errInterrupted
	}
	return o, err
}

// watch is called with each progress of the run. It never kills the last node.
func (d *demoFaults) watch(f nodeStarter, p train.Progress) {
	switch done := 100 * p.Step; {
	case d.off || d.err != nil:
	case d.killed == "" && done >= killAt*p.Steps && p.World > 1 && p.Coordinator != "":
		d.killed = p.Coordinator
		d.err = f.Kill(d.killed, fmt.Sprintf("step %d: killing %s, the coordinator, with SIGKILL", p.Step, d.killed))
	case d.joined == "" && done >= joinAt*p.Steps && (d.killed != "" || d.nodes == 1):
		d.joined = rundir.NodeName(d.nodes + 1)
		d.err = f.Add(d.joined, fmt.Sprintf("step %d: starting a new node, %s", p.Step, d.joined))
	}
}

// summary returns what happened, as the end of a sentence.
func (d *demoFaults) summary() string {
	switch {
	case d.off:
		return ""
	case d.killed == "" && d.joined == "":
		return " (the run was too short to kill a node: try more --epochs)"
	case d.killed == "":
		return fmt.Sprintf("; %s joined", d.joined)
	case d.joined == "":
		return fmt.Sprintf("; %s was killed", d.killed)
	}
	return fmt.Sprintf("; %s was killed, %s joined", d.killed, d.joined)
}
