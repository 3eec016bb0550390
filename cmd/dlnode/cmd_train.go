package main

import (
	"cmp"
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// trainCommand is dlnode train: dlnode init, followed by dlnode run.
type trainCommand struct {
	*Main
	init initCommand
	node runCommand

	command   *cobra.Command
	data      string // the argument, unless it is a job file
	jobText   string // of the job that is trained
	jobBefore []byte // the job file before this command changed its settings; nil if it has not
}

// The flags that train shares with init and with run.
var (
	trainInitFlags = slices.Concat([]string{"from", "task", "target", "prompt", "encoding", "machines", "link", "output"}, settingFlags)
	trainNodeFlags = []string{"dir", "threads", "fork", "http", "tensorboard", "listen", "expect", "expect-for", "bind", "grpc", "advertise", "secret-file", "shared", "left-code"}
)

func newTrainCommand(m *Main) *cobra.Command {
	cmd := &trainCommand{Main: m, init: initCommand{Main: m}, node: runCommand{Main: m, solo: true}}
	c := &cobra.Command{
		Use:        "train DATA|job.yaml",
		SuggestFor: []string{"fit", "start", "finetune"},
		Short:      "Train or fine-tune a model on your data",
		Long: "Train a model on all cores of this machine. DATA is anything that 'dlnode init' accepts, such as chats,\n" +
			"a table or a folder of images. The job for it is written to NAME.yaml, where you can edit it, and the run\n" +
			"is saved in runs/NAME. With --from, the job fine-tunes a published model.\n\n" +
			"Ctrl-C saves a checkpoint, and the same command resumes from there. With --listen, other machines can\n" +
			"join the run at any time. At the end, the saved model and its base are scored on held-out records.\n\n" +
			"The tasks of Slurm's srun train as one cluster. So do all commands with --shared and the same run directory.\n\n" +
			"Flags such as --epochs are written into the job, so the run resumes without them. Another value changes\n" +
			"the job, unless you have edited that field. If the job, the data or the base model have changed, train\n" +
			"lists the changes and the commands that continue.",
		Example: "  dlnode train chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct\n  dlnode train houses.csv --target price\n  dlnode train houses.yaml --listen",
		RunE:    func(c *cobra.Command, args []string) error { return cmd.exit(cmd.run(c, args[0])) },
	}
	cmd.command = c
	all, fl := &cobra.Command{}, c.Flags() // the flags that train omits keep their defaults
	cmd.init.add(all)
	cmd.node.add(all)
	for _, name := range slices.Concat(trainInitFlags, trainNodeFlags) {
		fl.AddFlag(all.Flags().Lookup(name))
	}
	output := fl.Lookup("output")
	cmd.init.output, output.DefValue, output.Usage = "", "", "job `file` to write for DATA, which also names the run (default NAME.yaml, after the data)"
	fl.Lookup("dir").Usage = "run `directory`; if it contains an earlier run, that run is resumed (default runs/NAME)"
	fl.Lookup("expect-for").Usage = "timeout of --expect"
	fl.Lookup("http").Usage = "`host:port` of the live page, or off (default a free port that only this machine can reach; off with --shared)"
	return c
}

func (cmd *trainCommand) run(c *cobra.Command, arg string) (err error) {
	if !isJobFile(arg) {
		cmd.data = arg
	}
	flags := &cmd.node
	flags.resolve(c.Flags())
	if err := flags.check(); err != nil {
		return err
	}
	flags.followAllocation()
	if dir, file := cmd.places(arg); flags.shares(dir) {
		ctx, stop := cmd.untilStopped(c.Context(), false)
		defer stop()
		defer func() { flags.group.leave(err) }()
		if err := flags.share(ctx, dir, file); err != nil {
			return err
		}
		c.SetContext(ctx)
		cmd.Main, cmd.init.Main = flags.Main, flags.Main
	}
	return cmd.train(c, arg)
}

func (cmd *trainCommand) train(c *cobra.Command, arg string) error {
	n, err := cmd.newNode()
	if err != nil {
		return err
	}
	if n.jobFile, err = cmd.jobFileFor(c, arg); err != nil {
		return err
	}
	if n.job, err = loadJob(n.jobFile); err != nil {
		return err
	}
	n.dir = cmp.Or(n.dir, defaultRunDir(n.job, n.jobFile))
	text, err := os.ReadFile(n.jobFile)
	if err != nil {
		return err
	}
	cmd.jobText = string(text)
	cmd.init.prompt = promptOf(n.job) // a successor to the job may not be able to infer it
	if by := comment(cmd.jobText, writtenBy); by != "" {
		n.successor = cmd.newJobCommand(by, n.jobFile)
	}

	defer n.keepPage()()
	ctx, stop := cmd.untilStopped(c.Context(), false)
	defer stop()
	var saved *run.Saved
	n.started = func(t *step.Task) {
		saved = run.SavedBy(t, rundir.Dir(n.runDir), n.cfg.Checkpoints)
		if grown := cmd.outgrown(n.jobFile, t.AllData.Len()); grown != "" {
			n.out.log.Warn(grown)
		}
	}
	if p := n.job.Pretrained; p != nil && cmd.matchBase(ctx, n.job, n.jobFile, p.From) == locate.Replaced {
		err = errBaseReplaced
	} else {
		err = n.train(ctx)
	}
	if err != nil && saved == nil {
		err = cmd.explain(ctx, n, err)
		if cmd.jobBefore != nil { // so that the earlier command still resumes
			cmd.stderr.messagef("restoring %s\n", n.jobFile)
			err = errors.Join(err, rewriteJob(n.jobFile, cmd.jobText, string(cmd.jobBefore)))
		}
	}
	if err != nil || !n.result.Finished || !n.group.leads() {
		return err
	}
	n.Main.printFinalScores(ctx, saved, n.result.ModelSHA256, n.threads) // n is no longer used, so its memory can be freed
	return nil
}

// newNode returns the node that the flags describe, without its job.
func (cmd *trainCommand) newNode() (*node, error) {
	n := &node{runCommand: cmd.node}
	if n.http.addr == "" && n.group == nil { // the hosts of a cluster have other users
		n.http.addr = loopbackPage()
	}
	reachable := n.listen || n.bind != ""
	if n.expect > 1 && !reachable {
		return nil, usage("--expect needs --listen, so that the other machines can join")
	}
	return n, nil
}

// jobFileFor returns the job file for the command's argument. For data, it writes that file if necessary.
func (cmd *trainCommand) jobFileFor(c *cobra.Command, arg string) (string, error) {
	if !isJobFile(arg) {
		err := cmd.writeJob(c.Context())
		return cmd.init.output, err
	}
	if i := slices.IndexFunc(trainInitFlags, c.Flags().Changed); i >= 0 {
		return "", usage("--%s applies only to data, but %s is a job file (edit the file instead)", trainInitFlags[i], arg)
	}
	return arg, nil
}

// exit gives a request to stop the code of --left-code. During startup it is no failure, as it is none during training.
func (cmd *trainCommand) exit(err error) error {
	if errors.Is(err, errInterrupted) {
		cmd.node.stderr.messagef("interrupted during startup; to resume:\n  %s\n", cmd.node.resumeCommand())
		err = errLeft
	}
	return cmd.node.end.exit(err)
}
