package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// trainCommand is dlnode train: dlnode init, followed by dlnode run.
type trainCommand struct {
	*Main
	init initCommand
	node runCommand
}

// The flags that train shares with init and with run.
var (
	trainInitFlags = []string{"from", "target", "encoding", "machines", "output"}
	trainNodeFlags = []string{"dir", "threads", "fork", "http", "tensorboard", "listen", "expect", "expect-for", "bind", "grpc", "advertise", "secret-file"}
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
			"join the run at any time.",
		Example: "  dlnode train chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct\n  dlnode train houses.csv --target price\n  dlnode train houses.yaml --listen",
		RunE:    func(c *cobra.Command, args []string) error { return cmd.run(c, args[0]) },
	}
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
	fl.Lookup("http").Usage = "`host:port` of the live page, or off (default a free port that only this machine can reach)"
	return c
}

func (cmd *trainCommand) run(c *cobra.Command, arg string) error {
	n, err := cmd.newNode(c)
	if err != nil {
		return err
	}
	if n.jobFile, err = cmd.jobFileFor(c, arg); err != nil {
		return cmd.unlessInterrupted(err)
	}
	if n.job, err = loadJob(n.jobFile); err != nil {
		return err
	}
	n.dir = cmp.Or(n.dir, defaultRunDir(n.job, n.jobFile))

	ctx, stop := untilInterrupted(c.Context())
	defer stop()
	err = n.train(ctx)
	if is[*train.OtherTrajectoryError](err) {
		err = explainOtherRun(c, n, err)
	}
	return cmd.unlessInterrupted(n.end.exit(err))
}

// newNode returns the node that the flags describe, without its job.
func (cmd *trainCommand) newNode(c *cobra.Command) (*node, error) {
	n := &node{runCommand: cmd.node}
	n.resolve(c.Flags())
	switch n.http.addr {
	case "":
		n.http.addr = loopbackPage()
	case "off":
		n.http.addr = ""
	}
	if err := n.check(); err != nil {
		return nil, err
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
		err := cmd.writeJob(c.Context(), arg)
		return cmd.init.output, err
	}
	if i := slices.IndexFunc(trainInitFlags, c.Flags().Changed); i >= 0 {
		return "", usage("--%s applies only to data, but %s is a job file (edit the file instead)", trainInitFlags[i], arg)
	}
	return arg, nil
}

// defaultRunDir returns the run directory of a job, which is named after the job or else after its file.
func defaultRunDir(j *job.Job, file string) string {
	if slices.Contains(j.Given(), "name") {
		return filepath.Join(runsDir, j.Name)
	}
	return filepath.Join(runsDir, runName(file))
}

// explainOtherRun adds the ways to continue to the error for a run directory that holds another run.
func explainOtherRun(c *cobra.Command, n *node, err error) error {
	words := append([]string{"train"}, givenFlags(c, append(trainInitFlags, "dir", "fork")...)...)
	again := slices.Concat([]string{"dlnode"}, words, []string{"--dir", unusedPath(filepath.Clean(n.dir), ""), n.jobFile})
	if startsFrom(n.job, n.dir) {
		return exit(codeForeign, fmt.Errorf("the job starts from the weights in %s, so it needs another run directory:\n  %s", n.dir, shellText(again)))
	}
	err = fmt.Errorf("the job or its data have changed since the run started: %w\nTo start again, and keep the earlier run:\n  %s", err, shellText(again))
	return withForkCommand(err, words, n.dir, n.dir, n.jobFile)
}

// unlessInterrupted returns err, unless it reports a request to stop during startup. That is no failure, as it is none during training.
func (cmd *trainCommand) unlessInterrupted(err error) error {
	if !errors.Is(err, errInterrupted) {
		return err
	}
	cmd.stderr.messagef("interrupted during startup; to resume:\n  %s\n", shellText(append([]string{"dlnode"}, cmd.args...)))
	return nil
}

// startsFrom reports whether a job takes its initial weights from a directory.
func startsFrom(j *job.Job, dir string) bool {
	source, _ := os.Stat(cmp.Or(cmp.Or(j.Pretrained, &job.Pretrained{}).From, cmp.Or(j.Weights, &job.Weights{}).From))
	run, _ := os.Stat(dir)
	return os.SameFile(source, run) // false if either is missing
}

// unusedJobFile returns a name for a job file such that neither the file nor its run directory exists.
func unusedJobFile(name string) string {
	for i := 2; ; i++ {
		next := startup.Numbered(name, i)
		_, noFile := os.Stat(next + ".yaml")
		if _, noRun := os.Stat(filepath.Join(runsDir, next)); noFile != nil && noRun != nil {
			return next + ".yaml"
		}
	}
}

// writeJob writes the job for some data, unless an earlier command with the same data and flags has written it. The last line of the
// file records these.
func (cmd *trainCommand) writeJob(ctx context.Context, data string) error {
	in := &cmd.init
	if in.output != "" && !isJobFile(in.output) {
		return usage("--output: %q is not allowed (want a file name that ends in .yaml)", in.output)
	}
	in.name = runName(cmp.Or(in.output, data))
	in.output = cmp.Or(in.output, in.name+".yaml")
	mark := "# Written by: " + shellText(slices.Concat([]string{"dlnode", "train", filepath.Clean(data)}, in.flags()))
	existing, err := os.ReadFile(in.output)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case slices.Contains(strings.FieldsFunc(string(existing), func(r rune) bool { return r == '\n' || r == '\r' }), mark):
		cmd.stderr.messagef("using %s, which this command wrote earlier\n", in.output)
		return nil
	default:
		return usage("%s already exists, and was not written for this data with these flags\nTo train that job: %s\nTo write a new job, add: --output %s",
			in.output, shellText([]string{"dlnode", "train", in.output}), shellText([]string{unusedJobFile(in.name)}))
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	in.override = shellText(slices.Concat([]string{"dlnode", "init", data}, in.flags(), []string{"--output", in.output})) +
		" && " + shellText([]string{"dlnode", "train", in.output})
	text, err := in.job(ctx, data)
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err == nil {
		err = writeNew(in.output, []byte(text+"\n"+mark+"\n"))
	}
	if err == nil {
		cmd.stderr.messagef("wrote %s, which you can edit\n", in.output)
	}
	return err
}
