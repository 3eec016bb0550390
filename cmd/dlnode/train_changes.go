package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// explain replaces the error of a run that did not start with what has changed, and with the commands that continue. It returns err if
// no change accounts for it.
func (cmd *trainCommand) explain(ctx context.Context, n *node, err error) error {
	other, rejected := errors.AsType[*train.OtherTrajectoryError](err)
	unbuilt := n.task == nil && n.fork == "" && (is[*train.ConfigError](err) || codeOf(err) == codeData)
	if !rejected && !unbuilt || ctx.Err() != nil {
		return err
	}
	again := cmd.again(n, "--dir", rundir.Dir(n.dir).Beside(""))
	if rejected && startsFrom(n.job, n.dir) {
		return exit(codeForeign, fmt.Errorf("the job starts from the weights in %s, so it needs another run directory:\n  %s", n.dir, again))
	}
	dir, _ := run.CheckpointDir(n.job, n.dir)
	run, _ := run.NewestRun(dir)
	by := comment(cmd.jobText, writtenBy)
	if run == nil && (by == "" || !is[*train.ConfigError](err)) {
		return err
	}
	c := cmd.loader().Changes(ctx, n.job, dir)
	lines := slices.Concat(c.Base, c.Fields, c.Records, c.Classes)
	switch {
	case rejected && other.Reason != "":
		lines = append(lines, "the end of the run: "+other.Reason)
	case rejected && lines == nil && n.fork == "":
		lines = []string{"data: its records, their labels or their order"}
	case rejected && lines == nil:
		lines = other.Differences
	case c.Misfits && c.Classes == nil && by != "":
		return fmt.Errorf("%w\nIf the data has changed since %s was written, write and train a new job:\n  %s", err, n.jobFile, cmd.newJobCommand(by, n.jobFile))
	case !rejected && c.Classes == nil && (lines == nil || !c.Restarts && !c.Forks):
		return err
	}

	text := fmt.Sprintf("the run in %s can't be resumed, because this has changed since it started:\n  %s", n.dir, strings.Join(lines, "\n  "))
	offer := func(purpose, command string) { text += "\n" + purpose + ":\n  " + command }
	if c.Misfits && !rejected {
		text += fmt.Sprintf("\nThe model in %s no longer fits the data: %v", n.jobFile, err)
	}
	if grown := cmd.outgrown(n.jobFile, c.Samples); grown != "" {
		text += "\n" + grown
		again = cmd.again(n, "--dir", rundir.Dir(n.dir).Beside("-again")) // the new job takes the next number
	} else if c.Misfits && by != "" {
		offer("To start again with a new job", cmd.newJobCommand(by, n.jobFile))
	}
	if c.Restarts {
		offer("To start again, and keep the earlier run", again)
	}
	if c.Forks {
		offer("To train the run's weights further, for all epochs of the job", cmd.again(n, "--fork", n.dir, "--dir", rundir.Dir(n.dir).Beside("-fork")))
	}
	if other == errBaseReplaced && len(lines) == 1 {
		offer("To finish the run on its earlier base", shellText([]string{"dlnode", "run", "--dir", n.dir, n.jobFile}))
	}
	return exit(codeForeign, errors.New(text))
}

// errBaseReplaced keeps train from resuming a run on a base that the user has replaced. Other commands only warn, since a node has to
// restart unattended, and its run holds all the weights that it needs.
var errBaseReplaced = &train.OtherTrajectoryError{Differences: []string{"the base"}}

// startsFrom reports whether a job takes its initial weights from a directory.
func startsFrom(j *job.Job, dir string) bool {
	source, _ := os.Stat(cmp.Or(cmp.Or(j.Pretrained, &job.Pretrained{}).From, cmp.Or(j.Weights, &job.Weights{}).From))
	run, _ := os.Stat(dir)
	return os.SameFile(source, run) // false if either is missing
}

// nodeFlags returns the flags of the command that concern neither the job nor the run directory.
func (cmd *trainCommand) nodeFlags() []string {
	return givenFlags(cmd.command, slices.Concat(trainInitFlags, []string{"dir", "fork"})...)
}

// again returns the command that trains the same job with more flags.
func (cmd *trainCommand) again(n *node, flags ...string) string {
	if cmd.jobBefore != nil { // the file is restored, so the command has to change it again
		return shellText(slices.Concat(shell.Split(cmd.author()), settingArgs(cmd.init.settings), []string{"--output", n.jobFile}, cmd.nodeFlags(), flags))
	}
	return shellText(slices.Concat([]string{"dlnode", "train"}, cmd.nodeFlags(), flags, []string{n.jobFile}))
}

// newJobCommand returns the command that writes and trains a successor to a job file. by is the command for its data.
func (cmd *trainCommand) newJobCommand(by, file string) string {
	return shellText(slices.Concat(shell.Split(by), cmd.init.fieldFlags(), cmd.nodeFlags(), []string{"--output", rundir.NextJobFile(file)}))
}

// outgrown returns a remark and a command if train wrote the job for far fewer samples, and otherwise "".
func (cmd *trainCommand) outgrown(file string, samples int) string {
	by := comment(cmd.jobText, writtenBy)
	writtenFor, outgrown := draft.Outgrown(cmd.jobText, samples)
	if by == "" || !outgrown {
		return ""
	}
	return fmt.Sprintf("%s was written for %d samples, but the data has grown to %d, which may need other epochs and another validation set.\n"+
		"To start again with a new job:\n  %s", file, writtenFor, samples, cmd.newJobCommand(by, file))
}
