package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// A job with periods has a run, or night, for each time that its table has grown. Where the next one begins depends on
// the parts that are there now, so it is decided when the data is opened. docs/design/periods.md has the rules.

// findNights sets the checkpoints of a job's nights, with the furthest first. A bucket may have later ones than the
// directory.
func (l Loader) findNights(ctx context.Context, j *job.Job, o *Origin) (err error) {
	o.nights, err = l.listNights(o.sameIn, o.same, o.failed)
	if err == nil && l.Remote != nil && o.sameIn == o.store {
		if err := l.addUploadedNights(ctx, j, o); err != nil {
			l.notify("warning: the run continues from its own directory, since the bucket cannot be read: %v", err)
		}
	}
	if err == nil && o.nights == nil {
		const text = "no intact checkpoint in %s (to train from scratch, use another --dir or checkpoint.dir)"
		err = StateError{fmt.Errorf(text, o.sameIn.Dir())}
	}
	nights.SortFurthestFirst(o.nights)
	return err
}

// addUploadedNights adds the checkpoints in the bucket, unless that fails.
func (l Loader) addUploadedNights(ctx context.Context, j *job.Job, o *Origin) error {
	remote, failed, err := l.Remote(ctx)
	if err != nil {
		return cmp.Or(failed(), err)
	}
	_, same, err := l.runsOf(ctx, j, remote)
	if err != nil {
		return cmp.Or(failed(), err)
	}
	uploaded, err := l.listNights(remote, same, failed)
	if err == nil {
		o.nights, o.failed = append(o.nights, uploaded...), failed
	}
	return err
}

// listNights returns the checkpoints of some runs. It does not take the failure of a bucket for corruption.
func (l Loader) listNights(
	in *checkpoint.Store, runs []checkpoint.Run, failed func() error,
) ([]nights.Checkpoint, error) {
	all, err := nights.List(in, runs, func(path string, err error) {
		if failed() == nil {
			l.ReportCorrupt(path, err)
		}
	})
	return all, cmp.Or(failed(), err)
}

// HasNights reports whether the job has periods and checkpoints. Unless Parts is set, [Loader.Prepare] then decides
// where the run begins.
func (o Origin) HasNights() bool { return o.nights != nil }

// InterruptedNights returns the fingerprints of the job's nights, unless one has finished. There can be several, since
// a node that restarts after new parts have arrived plans another night.
func (o Origin) InterruptedNights() (runs [][32]byte) {
	for _, c := range o.nights {
		if c.Finished {
			return nil
		}
		if run := [32]byte(c.Manifest.Trajectory); !slices.Contains(runs, run) {
			runs = append(runs, run)
		}
	}
	return runs
}

// ofNight sets From and Parts for a job that has nights. If the parts are given, it only finds their initial state.
func (l Loader) ofNight(ctx context.Context, j *job.Job, o Origin) (_ Origin, notes []dataset.Note, err error) {
	if o.From != nil || l.Env.Peers != nil { // other nodes have decided
		return o, nil, nil
	}
	log, err := trait.Of(j.Data).Periods(task.DataEnv(j, l.Env))
	if err != nil {
		return o, nil, DataError{Err: j.Blame("data", err)}
	}
	if o.Parts != nil {
		o.From, err = startWithParts(log, o.nights, o.Parts)
		return o, nil, cmp.Or(o.failed(), err)
	}
	latest := slices.MaxFunc(o.nights, func(a, b nights.Checkpoint) int { return a.Night.Compare(b.Night) }).Night
	for left := slices.Clone(o.nights); len(left) > 0; {
		past := supply.Past{Latest: latest, Keep: j.Checkpoint.Keep}
		for _, c := range left {
			past.Starts = append(past.Starts, c.Start())
		}
		night, err := log.Continue(ctx, past)
		if errors.As(err, new(*supply.MissingStartError)) {
			return o, nil, StateError{err}
		}
		if err != nil {
			return o, nil, DataError{Err: j.Blame("data", adviseFork(err, j, left[0]))}
		}
		o.Parts = night.Bound
		if night.From < 0 {
			return o, night.Notes, nil
		}
		from := left[night.From]
		o.From, err = l.startAfter(from, night)
		if failed := o.failed(); failed != nil {
			return o, nil, failed
		}
		if !errors.As(err, new(*checkpoint.Damage)) || files.MayBeIntact(err) {
			return o, append(night.Notes, describeNight(from, night)), err
		}
		l.ReportCorrupt(from.Path, err)
		left = slices.Delete(left, night.From, night.From+1)
	}
	return o, nil, StateError{fmt.Errorf("no intact checkpoint in %s", o.sameIn.Dir())}
}

// adviseFork adds the remedy to an error that needs a fork of the run with a checkpoint.
func adviseFork(err error, j *job.Job, from nights.Checkpoint) error {
	if !errors.Is(err, supply.ErrNeedsFork) {
		return err
	}
	const text = "%w. To continue it under the new rules, repeat the command with %s and another %s " +
		"(the job must not state numerics)"
	if urls.IsBucket(j.Checkpoint.Dir) {
		return fmt.Errorf(text, err, advice.Flag("fork", j.Checkpoint.Dir), "checkpoint.dir")
	}
	return fmt.Errorf(text, err, advice.Flag("fork", from.Store.Dir()), "--dir")
}

// forksNight reports whether a job with periods is forked from a run that has them too.
func (l Loader) forksNight(j *job.Job, o Origin) bool {
	isNight := o.Fork != "" && step.DataUseOf(o.From).Night != supply.Night{}
	return isNight && task.JobHasPeriods(&j.Maths) && l.Env.Peers == nil && !numerics.ForkRepeatsLog.In(j.Numerics)
}

// ofFork makes a fork the next night of the run that it is forked from, unless it has another log.
func (l Loader) ofFork(ctx context.Context, j *job.Job, o Origin) (Origin, []dataset.Note, error) {
	from, err := nights.Describe(nil, checkpoint.Entry{Path: o.Fork, Transition: o.From.Transition}, o.From.Meta)
	if err != nil {
		return o, nil, StateError{err}
	}
	var night *supply.NextNight
	log, err := trait.Of(j.Data).Periods(task.DataEnv(j, l.Env))
	if err == nil {
		past := supply.Past{Starts: []supply.Start{from.Start()}, Latest: from.Night, IsFork: true}
		night, err = log.Continue(ctx, past)
	}
	if errors.Is(err, supply.ErrOtherLog) {
		const text = "%s has learned other rows, or has other periods.by, so the fork learns the whole table. " +
			"Its scores are too optimistic for any rows that were already trained on"
		return o, []dataset.Note{{Warning: true, Text: fmt.Sprintf(text, o.Fork)}}, nil
	}
	if err != nil {
		return o, nil, DataError{Err: j.Blame("data", err)}
	}
	o.forked, o.Parts = o.From, night.Bound
	if o.From, err = step.NightStart(o.From, night.AtEnd); err != nil {
		return o, nil, StateError{err}
	}
	return o, append(night.Notes, describeNight(from, night)), nil
}

// startAfter returns the initial state of a night that begins from a checkpoint, or that resumes its night.
func (l Loader) startAfter(from nights.Checkpoint, night *supply.NextNight) (*checkpoint.Snapshot, error) {
	if night.Resumes {
		return startOfNight(from)
	}
	snap, err := from.Store.Load(from.Path)
	if err == nil {
		snap, err = step.NightStart(snap, night.AtEnd)
	}
	if err != nil {
		return nil, StateError{err}
	}
	return snap, nil
}

// startOfNight returns the initial state of a checkpoint's night, or nil if that has begun from scratch.
func startOfNight(c nights.Checkpoint) (*checkpoint.Snapshot, error) {
	start, err := ForkStart(c.Store, c.Manifest.Trajectory)
	if start == nil && err == nil && c.Night.First > 0 {
		const text = "%s is missing (restore it, or run the command again when the table has new parts)"
		err = StateError{fmt.Errorf(text, c.Store.Path(c.Manifest.Trajectory, 0))}
	}
	return start, err
}

// startWithParts returns the initial state of the night that is bound to some parts. It returns nil if that night
// begins from scratch, or is unknown here.
func startWithParts(log supply.Log, all []nights.Checkpoint, bound []byte) (*checkpoint.Snapshot, error) {
	wanted, err := log.Identify(bound)
	if err != nil {
		return nil, StateError{err}
	}
	for _, c := range all {
		if has, err := log.Identify(c.Parts); err == nil && has == wanted {
			return startOfNight(c)
		}
	}
	return nil, nil
}

// describeNight says where a night begins.
func describeNight(from nights.Checkpoint, night *supply.NextNight) dataset.Note {
	switch {
	case night.Resumes && from.Finished:
		return dataset.Note{Text: "the table has no new parts to learn, so the model stays as it is"}
	case night.Resumes:
		return dataset.Note{Text: "the table has no new parts, so the interrupted run resumes"}
	case night.AtEnd:
		return dataset.Note{Text: fmt.Sprintf("continuing after period %d, from %s", from.Period+1, from.Path)}
	}
	const text = "continuing from the start of period %d, which %s has"
	return dataset.Note{Text: fmt.Sprintf(text, from.Period+1, from.Path)}
}
