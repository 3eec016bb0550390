package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
)

// trainCommand is dlnode train: dlnode init, followed by dlnode run.
type trainCommand struct {
	nodeFlags
	init      initCommand
	machines  machineFlags
	elsewhere *dispatch.Options // the hosts or pods that train; nil if this machine trains
}

// The flags that train shares with init and with run.
var (
	trainInitFlags = slices.Concat([]string{"from", "task", "target", "where", "prompt", "encoding", "machines", "link", "output"}, draft.SettingNames)
	trainNodeFlags = strings.Fields("dir threads fork http tensorboard listen expect expect-for wait-for-state bind grpc advertise advertise-grpc secret-file shared left-code")
)

func newTrainCommand(m *Main) *cobra.Command {
	cmd := &trainCommand{nodeFlags: nodeFlags{Main: m, node: runner.Options{Mode: runner.Solo}}}
	c := &cobra.Command{
		Use:        "train DATA|job.yaml",
		SuggestFor: []string{"fit", "start", "finetune"},
		Short:      "Train or fine-tune a model on your data",
		Long: "Train a model on all cores of this machine. DATA is anything that 'dlnode init' accepts, such as chats,\n" +
			"a table or a folder of images. The job for it is written to NAME.yaml, where you can edit it, and the run\n" +
			"is saved in runs/NAME. With --from, the job fine-tunes a published model.\n\n" +
			"Ctrl-C saves a checkpoint, and the same command resumes from there. At the end, the saved model and its\n" +
			"base are scored on held-out records.\n\n" +
			"With --hosts or --kubernetes, other machines train, and this one gets the result. The run outlives the\n" +
			"command, which attaches to it again. With --listen, this machine trains, and others can join it.\n\n" +
			"The tasks of Slurm's srun train as one cluster. So do all commands with --shared and the same run directory.\n\n" +
			"Flags such as --epochs are written into the job, so the run resumes without them. Another value changes\n" +
			"the job, unless you have edited that field. If the job, the data or the base model have changed, train\n" +
			"lists the changes and the commands that continue.",
		Example: "  dlnode train chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct\n  dlnode train houses.csv --target price\n  dlnode train houses.yaml --hosts a,b,c",
		RunE:    func(c *cobra.Command, args []string) error { return cmd.exit(cmd.run(c, args[0])) },
	}
	all, fl := &cobra.Command{}, c.Flags() // the flags that train omits keep their defaults
	cmd.init.add(all)
	cmd.add(all)
	for _, name := range slices.Concat(trainInitFlags, trainNodeFlags) {
		fl.AddFlag(all.Flags().Lookup(name))
	}
	cmd.machines.add(fl)
	output := fl.Lookup("output")
	cmd.init.output, output.DefValue, output.Usage = "", "", "job `file` to write for DATA, which also names the run (default NAME.yaml, after the data)"
	fl.Lookup("dir").Usage = "run `directory`; if it contains an earlier run, that run is resumed (default runs/NAME)"
	fl.Lookup("expect-for").Usage = "timeout of --expect"
	fl.Lookup("http").Usage = "`host:port` of the live page, or off (default a free port that only this machine can reach; off with --shared)"
	return c
}

func (cmd *trainCommand) run(c *cobra.Command, arg string) (err error) {
	ctx := c.Context()
	if arg == "" {
		return usage("train: the argument is empty (want DATA or job.yaml)")
	}
	cmd.resolve(c.Flags())
	if cmd.elsewhere, err = cmd.machines.options(c.Flags()); err != nil {
		return err
	}
	network := cmd.node.Network
	if cmd.elsewhere != nil { // the network flags are meant for the hosts
		cmd.node.Network, cmd.node.Shared = runner.Network{}, new(false)
	}
	if err := cmd.check(); err != nil {
		return err
	}
	if cmd.elsewhere != nil {
		cmd.node.Network = network
	}
	cmd.followAllocation()
	var usual rundir.Dir
	if cmd.node.JobFile, usual = cmd.jobCommand(c, arg).Places(); cmd.node.Shares(usual, cmd.Remark) {
		var stop func()
		ctx, stop = cmd.untilStopped(ctx, false)
		defer stop()
		defer func() { cmd.leave(err) }()
		if err := cmd.enter(ctx, usual); err != nil {
			return err
		}
	}

	file, err := cmd.openJob(ctx, c, arg)
	if err != nil {
		return err
	}
	train, stop := cmd.trainHere, func() {}
	if cmd.elsewhere != nil {
		train = cmd.trainElsewhere
	} else {
		ctx, stop = cmd.untilStopped(ctx, false)
	}
	defer stop()
	result, err := cmd.trainJob(ctx, file, train)
	defer func() { result.Close(ctx) }() // also after an error
	if err == nil && result.Finished && cmd.node.Group.Leads() {
		cmd.printFinalScores(ctx, result)
	}
	return err
}

// jobCommand returns the parts of the command line that determine the job.
func (cmd *trainCommand) jobCommand(c *cobra.Command, arg string) draft.Command {
	in := &cmd.init
	job := draft.Command{
		Data: arg, JobFile: in.output, Dir: cmd.node.Dir, From: in.from, Prompt: in.prompt, Flags: in.flags(), Settings: in.settings,
		RunFlags: givenFlags(c, trainInitFlags...), Loader: cmd.loader(), Say: func(text string) { cmd.stderr.messagef("%s\n", text) },
	}
	if draft.IsJobFile(arg) {
		job.Data, job.JobFile = "", arg
	}
	return job
}

// openJob returns the job for the command's argument. If the argument is data, it first writes a job file if necessary.
func (cmd *trainCommand) openJob(ctx context.Context, c *cobra.Command, arg string) (*draft.File, error) {
	if reachable := cmd.node.Listen || cmd.node.Bind != ""; cmd.node.Expect > 1 && !reachable {
		return nil, usage("--expect needs --listen, so that the other machines can join")
	}
	if i := slices.IndexFunc(trainInitFlags, c.Flags().Changed); i >= 0 && draft.IsJobFile(arg) {
		return nil, usage("--%s applies only to data, but %s is a job file (edit the file instead)", trainInitFlags[i], arg)
	}
	return cmd.jobCommand(c, arg).Open(ctx, func(name, file, override string) (string, error) {
		ctx, stop := interruptible(ctx)
		defer stop()
		var read dataset.Dataset // the run logs the dataset's notes, so they are printed here only if no run starts
		in := cmd.init
		in.Main, in.name, in.output, in.override, in.opened = cmd.Main, name, file, override, func(train dataset.Dataset) { read = train }
		if cmd.machines.printManifests { // standard output is only for the objects
			in.Main = new(*cmd.Main)
			in.stdout = cmd.stderr
		}
		var notes []string
		in.notify = func(text string) { notes = append(notes, text) }
		text, err := in.job(ctx, arg)
		if notes != nil {
			in.stdout.lines("note: " + strings.Join(notes, ". "))
		}
		if ctx.Err() != nil {
			return "", errInterrupted
		}
		if err != nil && read != nil {
			printReading(in.stdout, read)
		}
		return text, err
	}, cmd.node.Group.Leads)
}

// trainJob calls train for a job file. If the run can't be resumed, the error lists what has changed since its start.
// The caller closes the result.
func (cmd *trainCommand) trainJob(ctx context.Context, file *draft.File, train func(context.Context) (runner.Result, error)) (result runner.Result, err error) {
	cmd.node.Draft, cmd.node.Job, cmd.node.JobFile, cmd.node.Dir = file, file.Job, file.JobFile, file.Dir
	if file.BaseReplaced(ctx) {
		err = errBaseReplaced
	} else {
		result, err = train(ctx)
	}
	if started := result.Saved != nil || cmd.elsewhere != nil && result.Job != nil; err == nil || started {
		return result, err
	}
	why := failureOf(err, cmd.node.Fork != "")
	unbuilt := !result.Built && !why.Forked && (why.Invalid || codeOf(err) == codeData)
	if (why.Rejected || unbuilt) && ctx.Err() == nil {
		err = file.Explain(ctx, why)
	}
	return result, errors.Join(err, file.Restore())
}

// trainHere runs a node on this machine.
func (cmd *trainCommand) trainHere(ctx context.Context) (runner.Result, error) {
	if cmd.elsewhere != nil { // the hosts have already finished the run
		cmd.node.Network, cmd.node.Page.Addr = runner.Network{}, "off"
	}
	if cmd.node.Page.Addr == "" && cmd.node.Group == nil { // the hosts of a cluster have other users
		cmd.node.Page.Addr = loopbackPage()
	}
	return cmd.train(ctx)
}

var errBaseReplaced = &train.OtherTrajectoryError{Differences: []string{"the base"}}

// failureOf converts the error of a run that did not start to the form that package draft explains.
func failureOf(err error, forked bool) draft.Failure {
	why := draft.Failure{Err: err, Forked: forked, Invalid: is[*train.ConfigError](err)}
	if other, ok := errors.AsType[*train.OtherTrajectoryError](err); ok {
		why.Rejected, why.BaseReplaced, why.OtherEnd, why.Differences = true, other == errBaseReplaced, other.Reason, other.Differences
	}
	if other, ok := errors.AsType[*dispatch.OtherRunError](err); ok {
		why.Rejected, why.Elsewhere, why.OtherEnd = true, other.Job, other.End
	}
	return why
}

// exit gives a request to stop the code of --left-code. During startup it is no failure, as it is none during training.
func (cmd *trainCommand) exit(err error) error {
	if errors.Is(err, errInterrupted) {
		cmd.stderr.messagef("interrupted during startup; to resume:\n  %s\n", cmd.resumeCommand())
		err = runner.ErrLeft
	}
	return cmd.end.exit(err)
}
