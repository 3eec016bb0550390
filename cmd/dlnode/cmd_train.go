package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
)

// trainCommand is dlnode train: dlnode init, followed by dlnode run.
type trainCommand struct {
	nodeFlags
	init      initCommand
	machines  machineFlags
	program   programFlags
	elsewhere *dispatch.Options // the hosts or pods that train; nil if this machine trains
	runFlags  []string          // the given flags that init lacks, before readFlags has changed their values
}

// trainInitFlags are the flags that train shares with init.
var trainInitFlags = slices.Concat(
	strings.Fields("from task target ids periods where prompt encoding date-order na-values"),
	strings.Fields("optimizer machines link output"),
	draft.SettingNames,
)

func newTrainCommand(m *Main) *cobra.Command {
	cmd := &trainCommand{nodeFlags: nodeFlags{Main: m, node: runner.Options{Mode: runner.Solo}}}
	c := &cobra.Command{
		Use:        "train DATA|job.yaml",
		SuggestFor: []string{"fit", "start", "finetune", "resume"},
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
		RunE: func(c *cobra.Command, args []string) error {
			return cmd.program.serve(c.Context(), m, func(ctx context.Context, m *Main) error {
				cmd.Main = m
				return cmd.exit(cmd.run(ctx, c, args[0]))
			})
		},
	}
	all, fl := &cobra.Command{}, c.Flags() // the flags that train omits keep their defaults
	cmd.init.add(all)
	cmd.add(all)
	for _, name := range slices.Concat(trainInitFlags, trainNodeFlags) {
		fl.AddFlag(all.Flags().Lookup(name))
	}
	cmd.machines.add(fl)
	fl.IntVar(&cmd.machines.pods.GPUs, "gpus", 0,
		"`number` of GPUs (nvidia.com/gpu) of each pod, which needs an image with glibc (default 1 with --device cuda)")
	cmd.program.add(fl)
	output := fl.Lookup("output")
	cmd.init.output, output.DefValue = "", ""
	output.Usage = "job `file` to write for DATA, which also names the run (default NAME.yaml, after the data)"
	fl.Lookup("dir").Usage = "run `directory`; if it contains an earlier run, that run is resumed (default runs/NAME)"
	fl.Lookup("expect-for").Usage = "timeout of --expect"
	fl.Lookup("http").Usage = "`host:port` of the live page, or off (default a free port that only this machine can reach; off with --shared)"
	return c
}

// run opens the job, trains it, and prints the scores of its model. arg is data or a job file.
func (cmd *trainCommand) run(ctx context.Context, c *cobra.Command, arg string) (err error) {
	if err := cmd.readFlags(c, arg); err != nil {
		return err
	}
	cmd.followAllocation()

	// Hosts may need a program for another platform. The user learns that before anything slow happens.
	jobFile, usual := cmd.jobCommand(arg).Places()
	logOut, err := cmd.prepareHosts(ctx, cmd.elsewhere, cmp.Or(cmd.node.Dir, string(usual)))
	if err != nil {
		return err
	}
	defer logOut()

	// Nodes that share a run directory meet there first, so that only the oldest one writes the job and prints.
	if cmd.node.Shares(usual, cmd.Remark) {
		var stop func()
		ctx, stop = cmd.untilStopped(ctx, false)
		defer stop()
		defer func() { cmd.leave(err) }()
		if err := cmd.enter(ctx, jobFile, usual); err != nil {
			return err
		}
	}

	// The job is read from its file, which is first written if the argument is data.
	file, err := cmd.openJob(ctx, c, arg)
	if err != nil {
		return err
	}

	// The run starts or resumes, on this machine or on others. The client of other machines handles signals itself.
	if cmd.elsewhere == nil {
		var stop func()
		ctx, stop = cmd.untilStopped(ctx, false)
		defer stop()
	}
	result, err := cmd.trainJob(ctx, file)
	//lint:ignore SA5001 the result must also be closed after an error
	defer result.Close(ctx)
	if err != nil && !result.Started {
		return cmd.explainFailedStart(ctx, file, result, err)
	}

	// The scores compare the saved model with its base, on held-out records.
	if err == nil && result.Finished && cmd.group.Leads() && !cmd.node.NoScores {
		cmd.printFinalScores(ctx, result)
	}
	return err
}

// readFlags checks the flags, and decides which machines train.
func (cmd *trainCommand) readFlags(c *cobra.Command, arg string) (err error) {
	if arg == "" {
		return usage("train: the argument is empty (want DATA or job.yaml)")
	}
	if cmd.program.events && cmd.machines.printManifests {
		return usage("--events cannot be combined with --print-manifests, which does not train")
	}
	cmd.node.NoScores = cmd.program.events
	cmd.runFlags = givenFlags(c, trainInitFlags...)
	cmd.resolve(c.Flags())
	if cmd.elsewhere, err = cmd.machines.options(c.Flags()); err != nil {
		return err
	}
	if cmd.elsewhere != nil {
		if err := cmd.machines.chooseGPUs(c.Flags(), cmd.node.Device); err != nil {
			return err
		}
		// The network flags are meant for the other machines. This one joins no cluster.
		cmd.elsewhere.Settings = host.SettingsOf(cmd.node)
		cmd.node.Network, cmd.node.Shared = runner.Network{}, new(false)
	}
	return cmd.check()
}

// jobCommand returns the parts of the command line that determine the job.
func (cmd *trainCommand) jobCommand(arg string) draft.Command {
	job := draft.Command{
		Data:     arg,
		JobFile:  cmd.init.output,
		Dir:      cmd.node.Dir,
		From:     cmd.init.from,
		Prompt:   cmd.init.prompt,
		Flags:    cmd.init.flags(),
		Settings: cmd.init.settings,
		RunFlags: cmd.runFlags,
		Loader:   cmd.loader(),
		Say:      func(text string) { cmd.stderr.messagef("%s\n", text) },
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
	write := func(name, file, override string) (string, error) {
		in := cmd.init
		in.name, in.output = name, file
		in.override = override
		return cmd.draftJob(ctx, in, arg)
	}
	file, err := cmd.jobCommand(arg).Open(ctx, write, cmd.group.Leads)
	if err != nil && locate.IsRunDir(rundir.Dir(arg)) {
		const hint = "%w\n%s is a run directory. To resume its run, give train the run's data or job file instead"
		err = fmt.Errorf(hint, err, arg)
	}
	return file, err
}

// draftJob returns the text of the first job for some data, as dlnode init writes it.
func (cmd *trainCommand) draftJob(ctx context.Context, in initCommand, data string) (string, error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	in.Main = cmd.Main
	if cmd.machines.printManifests { // standard output is only for the objects
		in.Main = new(*cmd.Main)
		in.stdout = cmd.stderr
	}
	var read dataset.Dataset
	in.opened = func(train dataset.Dataset) { read = train }
	var notes []string
	in.notify = func(text string) { notes = append(notes, text) }

	text, err := in.job(ctx, data)
	if notes != nil {
		in.stdout.lines("note: " + strings.Join(notes, ". "))
	}
	if ctx.Err() != nil {
		return "", errInterrupted
	}
	if err != nil && read != nil { // without an error, the run logs how the data was read
		printReading(in.stdout, read)
	}
	return text, err
}

// trainJob starts or resumes the run of a job file. The caller closes the result, also after an error.
func (cmd *trainCommand) trainJob(ctx context.Context, file *draft.File) (runner.Result, error) {
	if file.BaseReplaced(ctx) {
		return runner.Result{}, errBaseReplaced
	}
	if err := cmd.checkEpochReader(file.Job); err != nil && !cmd.machines.printManifests {
		return runner.Result{}, err
	}
	if file.Job.Checkpoint.EpochStates && cmd.node.Listen {
		return runner.Result{}, usage("checkpoint.epoch_states cannot be combined with --listen, " +
			"since machines that join do not wait for the reader (use --hosts)")
	}
	o, err := cmd.options()
	if err != nil {
		return runner.Result{}, err
	}
	o.Dir = file.Dir
	if cmd.group == nil { // the hosts of a shared cluster have other users, so a page must be requested there
		o.Page.Addr = cmp.Or(o.Page.Addr, loopbackPage())
	}
	request := runner.Request{
		Options: o,
		Job:     file.Job,
		JobFile: file.JobFile,
		Draft:   file,
		Group:   cmd.group,
	}
	if cmd.elsewhere != nil {
		return cmd.trainElsewhere(ctx, request)
	}
	if cmd.group == nil && cmd.node.Fork == "" {
		if err := file.MoveShorterRun(ctx); err != nil {
			return runner.Result{}, err
		}
	}
	return cmd.train(ctx, request)
}

// explainFailedStart returns the error of a run that did not start, and undoes the command's changes to the job file.
// If the job cannot resume the run, the error lists what has changed since the start of the run.
func (cmd *trainCommand) explainFailedStart(ctx context.Context, file *draft.File, r runner.Result, err error) error {
	why := failureOf(err, cmd.node.Fork != "")
	badInput := why.Invalid || codeOf(err) == codeData
	unbuilt := badInput && !r.Built && !why.Forked
	mayHaveChanged := why.Rejected || unbuilt
	if mayHaveChanged && ctx.Err() == nil {
		err = file.Explain(ctx, why)
	}
	return errors.Join(err, file.Restore())
}

var errBaseReplaced = &train.OtherTrajectoryError{Differences: []string{"the base"}}

// failureOf converts the error of a run that did not start to the form that package draft explains.
func failureOf(err error, forked bool) draft.Failure {
	why := draft.Failure{Err: err, Forked: forked, Invalid: is[*train.ConfigError](err)}
	if other, ok := errors.AsType[*train.OtherTrajectoryError](err); ok {
		why.Rejected = true
		why.BaseReplaced = other == errBaseReplaced
		why.OtherEnd, why.Differences = other.Reason, other.Differences
	}
	if other, ok := errors.AsType[*dispatch.OtherRunError](err); ok {
		why.Rejected = true
		why.OtherEnd, why.Elsewhere = other.End, other.Job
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
