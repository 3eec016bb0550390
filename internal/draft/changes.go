package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// BaseReplaced reports whether the user has replaced the base of the job since its run has started. dlnode train then doesn't resume. Other
// commands only warn, since a node has to restart unattended, and its run holds all the weights that it needs.
func (f *File) BaseReplaced(ctx context.Context) bool {
	p := f.Job.Pretrained
	return p != nil && f.matchBase(ctx, f.Job, p.From) == locate.Replaced
}

// A Failure says why a run did not start.
type Failure struct {
	Err     error
	Invalid bool // the model doesn't fit the data, or an option is invalid
	Forked  bool // the command has --fork

	Rejected     bool     // the directory has another run
	BaseReplaced bool     // the reason is that the base was replaced
	OtherEnd     string   // why the run can't be resumed with the job's epochs or patience; may be empty
	Differences  []string // the differences that the node has found
	Elsewhere    []byte   // the canonical job of the run, if the run is on other machines
}

// A ChangedError says why a run can't be resumed, and how to continue.
type ChangedError struct {
	Text     string
	Remedies []Remedy
}

// A Remedy is a command that continues after a change.
type Remedy struct {
	Purpose string
	Command advice.Command
}

func (r Remedy) String() string { return advice.To(r.Purpose, r.Command) }

func (e *ChangedError) Error() string {
	text := e.Text
	for _, r := range e.Remedies {
		text += "\n" + r.String()
	}
	return text
}

// Explain returns what has changed since the run in Dir was started, or why.Err if no change accounts for the failure.
func (f *File) Explain(ctx context.Context, why Failure) error {
	if why.Rejected && startsFrom(f.Job, f.Dir) {
		return &ChangedError{Text: fmt.Sprintf("the job starts from the weights in %s, so it needs another run directory:\n  %s", f.Dir, f.againIn(""))}
	}
	if errors.Is(why.Err, supply.ErrBroken) { // it names the part, and the ways to continue
		return why.Err
	}
	hasPeriods := task.JobHasPeriods(&f.Job.Maths) // its data is meant to change
	if hasPeriods && !why.Rejected {
		return why.Err
	}
	dir, _ := run.CheckpointDir(f.Job, f.Dir)
	successor := f.Successor()
	if newest, _ := run.NewestRun(dir); newest == nil && why.Elsewhere == nil && (successor.IsZero() || !why.Invalid) {
		return why.Err
	}
	c := f.Loader.Changes(ctx, f.Job, dir, why.Elsewhere)
	if hasPeriods {
		c.Records, c.Samples = nil, 0
	}
	lines := slices.Concat(c.Base, c.Fields, c.Records, c.Classes)
	noWayOn := lines == nil || !c.Restarts && !c.Forks
	switch {
	case why.Rejected && why.OtherEnd != "":
		lines = append(lines, "the end of the run: "+why.OtherEnd)
	case why.Rejected && lines == nil && !why.Forked:
		lines = []string{"data: its records, their labels or their order"}
	case why.Rejected && lines == nil:
		lines = why.Differences
	case c.Misfits && c.Classes == nil && !successor.IsZero():
		return fmt.Errorf("%w\nIf the data has changed since %s was written, write and train a new job:\n  %s", why.Err, f.JobFile, successor)
	case !why.Rejected && c.Classes == nil && noWayOn:
		return why.Err
	}
	text := fmt.Sprintf("the run in %s can't be resumed, because this has changed since it started:\n  %s", f.Dir, strings.Join(lines, "\n  "))
	if c.Misfits && !why.Rejected {
		text += fmt.Sprintf("\nThe model in %s no longer fits the data: %v", f.JobFile, why.Err)
	}
	if growth := f.growth(c.Samples); growth != "" {
		text += "\n" + growth
	}
	remedies := f.remedies(c, why.BaseReplaced && len(lines) == 1)
	if why.Elsewhere != nil {
		remedies = append(remedies, Remedy{"The earlier run is still on its machines. To stop and fetch it", advice.Dlnode("stop", f.Dir)})
	}
	return &ChangedError{text, remedies}
}

// remedies returns the commands that continue after some changes. onlyBase says that the base was replaced, and nothing else.
func (f *File) remedies(c run.Changes, onlyBase bool) (all []Remedy) {
	outgrown, suffix := f.growth(c.Samples) != "", ""
	if outgrown {
		suffix = "-again" // the new job takes the next number
	}
	if outgrown || c.Misfits && !f.Successor().IsZero() {
		all = append(all, f.newJob())
	}
	if c.Restarts {
		all = append(all, Remedy{"To start again, and keep the earlier run", f.againIn(suffix)})
	}
	if c.Forks {
		purpose, at := "To train the run's weights further, for all epochs of the job", len(all)
		if task.JobHasPeriods(&f.Job.Maths) { // only a fork keeps the days that the log has lost
			purpose, at = "To continue the run with the changed job, in another directory from now on", 0
		}
		all = slices.Insert(all, at, Remedy{purpose, f.againIn("-fork", "--fork", f.Dir)})
	}
	if onlyBase {
		all = append(all, Remedy{"To finish the run on its earlier base", advice.Dlnode("run").Flag("dir", f.Dir).Arg(f.JobFile)})
	}
	return all
}

func (f *File) newJob() Remedy { return Remedy{"To start again with a new job", f.Successor()} }

// startsFrom reports whether a job takes its initial weights from a directory.
func startsFrom(j *job.Job, dir string) bool {
	source, _ := os.Stat(cmp.Or(cmp.Or(j.Pretrained, &job.Pretrained{}).From, cmp.Or(j.Weights, &job.Weights{}).From))
	own, _ := os.Stat(dir)
	return os.SameFile(source, own) // false if either is missing
}

// nodeFlags returns the flags of the command that concern neither the job nor the run directory.
func (c Command) nodeFlags() []string {
	return slices.DeleteFunc(slices.Clone(c.RunFlags), func(flag string) bool {
		return strings.HasPrefix(flag, "--dir=") || strings.HasPrefix(flag, "--fork=")
	})
}

// againIn returns the command that trains the same job with more flags, in an unused directory that is named like Dir with a suffix.
func (f *File) againIn(suffix string, flags ...string) advice.Command {
	flags = slices.Concat(f.nodeFlags(), flags, []string{"--dir", rundir.Dir(f.Dir).Beside(suffix)})
	if f.before != "" { // the file is restored, so the command has to change it again
		return stored(f.author()).With(f.Settings.Args()...).Flag("output", f.JobFile).With(flags...)
	}
	return advice.Dlnode("train").With(flags...).Arg(f.JobFile)
}

// Successor returns the command that writes and trains a new job for the same data. It is zero unless dlnode train
// has written the current job. f may be nil.
func (f *File) Successor() advice.Command {
	if f == nil || comment(f.text, writtenBy) == "" {
		return advice.Command{}
	}
	return f.newJobCommand(comment(f.text, writtenBy))
}

// newJobCommand returns the command that writes and trains a successor to the job file. by is the command that names
// the data.
func (f *File) newJobCommand(by string) advice.Command {
	command := stored(by).With(f.fieldFlags()...).With(f.keptMarkers(by)...)
	return command.With(f.nodeFlags()...).Flag("output", rundir.NextJobFile(f.JobFile))
}

// keptMarkers returns the flags for the columns whose values the user has declared real in the job file, so that its
// successor does not take them for markers again. by is as for newJobCommand.
func (f *File) keptMarkers(by string) (flags []string) {
	if f.Job == nil { // the file belongs to another command, and was not parsed
		return nil
	}
	table, ok := f.Job.Data.(*dataset.CSV)
	if !ok || strings.Contains(by, " --from ") {
		return nil
	}
	for _, v := range table.NAValues {
		if v.Value == "" && v.Column != "" && !strings.Contains(by, v.Column+"=") {
			flags = append(flags, "--na-values", v.Column+"=")
		}
	}
	return flags
}

// Outgrown returns a remark and a command if dlnode train wrote the job for far fewer samples, and otherwise "". f may be nil.
func (f *File) Outgrown(samples int) string {
	if growth := f.growth(samples); growth != "" {
		return growth + "\n" + f.newJob().String()
	}
	return ""
}

// growth returns the remark of Outgrown, without the command.
func (f *File) growth(samples int) string {
	if f.Successor().IsZero() {
		return ""
	}
	writtenFor, grown := outgrown(f.text, samples)
	if !grown {
		return ""
	}
	return fmt.Sprintf("%s was written for %d samples, but the data has grown to %d, which may need other epochs and another validation set.", f.JobFile, writtenFor, samples)
}
