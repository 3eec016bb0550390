package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/job"
)

// JobData is the data of a run's job, as it is now.
type JobData struct {
	Task   *step.Task     // the caller closes its datasets
	Dir    string         // from which the relative paths of its job start
	Ledger *ledger.Ledger // of the run
	Notes  []dataset.Note // whether the data has changed
}

// OpenJobData finds the data of a run in one of the places that its job may refer to. Unless jobFile is "", it replaces
// the job file that started the run. If the data has changed, it is read with the run's preprocessing. That fails
// unless the run has a ledger, and some of its records remain.
func (l Loader) OpenJobData(ctx context.Context, run *Run, jobFile string) (data *JobData, err error) {
	err = l.withPlaces(run, jobFile, func(l Loader, places []place) (err error) {
		data, err = l.jobDataIn(ctx, run, places)
		return err
	})
	return data, err
}

// withPlaces calls open with the places where the data of a run may be.
func (l Loader) withPlaces(run *Run, jobFile string, open func(Loader, []place) error) error {
	if j, dir := run.copiedData(); j != nil && jobFile == "" {
		l.copied = dir
		return open(l, []place{{j, "."}})
	}
	places, err := run.places(jobFile, l.LoadJob)
	if err != nil {
		return err
	}
	j := places[0].Job
	if l.Env.KeepBytes > 0 && l.Env.KeepDir == "" {
		l.Env.KeepDir = run.cacheOfRows(j)
	}
	ambiguous := mayHaveLostPath(j) && l.Env.Packed == ""
	l.Env.Offline = l.Env.Offline || ambiguous
	if err = open(l, places); ambiguous && errors.Is(err, dataset.ErrOffline) {
		return Invalid("%s does not store whether it was trained on the published %s or on local files: "+
			"specify the job file with --job, or download the dataset with: %s",
			run.Path, j.Data.Kind(), advice.Dlnode("data get", j.Data.Kind()))
	}
	return err
}

// mayHaveLostPath reports whether j was restored without its file, and names a published dataset that a local path can replace.
// That dataset is then not downloaded, since the run may have been trained on other files.
func mayHaveLostPath(j *job.Job) bool {
	return dataset.Describe(j.Data).PathOptional && j.Given() == nil
}

func (l Loader) jobDataIn(ctx context.Context, run *Run, places []place) (*JobData, error) {
	known, err := run.Ledger()
	if err != nil {
		l.notify("warning: %v", err)
	}
	start, verifiable, err := startOf(run)
	if err != nil {
		return nil, err
	}
	own := &JobData{Ledger: known}
	t, failure := l.first(places, func(l Loader, j *job.Job) (*step.Task, error) {
		own.Dir = l.Env.Dir
		return l.unchanged(ctx, run, j, start, verifiable)
	})
	isBound := step.DataUseOf(run.Snapshot).Parts != nil // other parts would not show which rows were trained on
	if failure != nil && known != nil && !isBound {
		return l.changed(ctx, run, places, known)
	}
	if failure != nil {
		return nil, failure
	}
	own.Task = t
	if !verifiable && t.Trajectory != run.Snapshot.Trajectory {
		own.warn("the data may have changed since training, which %s is too old to tell; if so, the scores include trained records", run.Path)
	}
	if own.Dir != places[0].Dir && known != nil && l.Env.Packed == "" {
		own.Notes = append(own.Notes, dataset.Note{Text: "the data of the run was found unchanged in " + own.Dir})
	}
	now, err := ledger.Of(ctx, t)
	if err != nil {
		closeData(t)
		return nil, DataError{Err: err}
	}
	if known == nil {
		now.Partial = descendsFromRun(run.Snapshot)
		own.Ledger = now
	} else if now.Schemes[0] == known.Schemes[0] && !slices.Equal(now.HeldOut, known.HeldOut) {
		own.warn("the test set has changed since training")
	}
	return own, nil
}

func (d *JobData) warn(format string, args ...any) {
	d.Notes = append(d.Notes, dataset.Note{Warning: true, Text: fmt.Sprintf(format, args...)})
}

// first calls open for each place, and returns the first task that it builds. If all calls fail, it returns the first
// error that is not about a missing file. A task that open returns together with an error is closed.
func (l Loader) first(places []place, open func(Loader, *job.Job) (*step.Task, error)) (_ *step.Task, failure error) {
	if l.Env.Packed != "" { // the user has named it, so it is relative to the working directory
		places = []place{{Job: places[0].Job}}
	}
	for _, p := range places {
		l.Env.Dir = p.Dir
		t, err := open(l, new(*p.Job))
		if err == nil {
			return t, nil
		}
		closeData(t)
		if failure == nil || errors.Is(failure, fs.ErrNotExist) && !errors.Is(err, fs.ErrNotExist) {
			failure = err
		}
	}
	return nil, failure
}

// startOf returns the checkpoint with whose preprocessing a run has read its data, or nil if it has fitted its own. verifiable reports
// whether a task that is built from it shows if the data is the same. An older run has only its run fingerprint for that, which also covers
// the initial state.
func startOf(run *Run) (start *checkpoint.Snapshot, verifiable bool, err error) {
	maths, err := run.Maths()
	if err != nil {
		return nil, false, err
	}
	store, snap := run.Checkpoints.Store, run.Snapshot
	versions, err := store.Versions(snap.Trajectory) // none if the checkpoint was copied out of its run
	if err != nil {
		return nil, false, StateError{err}
	}
	tracked, forked := !numerics.UntrackedData.In(maths.Numerics), slices.Contains(versions, 0)
	switch {
	case forked && !tracked:
		store.Decoder.Known = snap.Model
		start, err = ForkStart(store, snap.Trajectory)
		return start, true, err
	case forked || maths.Weights != nil || len(versions) == 0:
		return snap, tracked, nil
	}
	return nil, !numerics.ForkRestartsSteps.In(maths.Numerics), nil // such forks did not store their initial state
}

// unchanged opens the data of a job, and fails if it is not that of a run. start and verifiable are from startOf.
func (l Loader) unchanged(ctx context.Context, run *Run, j *job.Job, start *checkpoint.Snapshot, verifiable bool) (*step.Task, error) {
	data := step.DataUseOf(run.Snapshot).Fingerprint
	l.Env.Parts = step.DataUseOf(run.Snapshot).Parts
	l.stateless = data != "" // only the run fingerprint needs the state
	t, err := l.TaskWithoutWeights(ctx, j, start)
	if err != nil {
		return nil, err
	}
	t.Supply.Versions.Require(step.RowGroupsOf(run.Snapshot))
	same := t.Trajectory == run.Snapshot.Trajectory
	if data != "" {
		same = data == t.DataUse().Fingerprint
	}
	if err := run.CheckPreprocessing(t); err != nil || same || !verifiable {
		return t, err
	}
	return t, changedError(run, "the run does not list the records that it was trained on")
}

// changed does the work of OpenJobData if no place has the data unchanged since training.
func (l Loader) changed(ctx context.Context, run *Run, places []place, known *ledger.Ledger) (own *JobData, err error) {
	own = &JobData{Ledger: known}
	own.Task, err = l.first(places, func(l Loader, j *job.Job) (*step.Task, error) {
		own.Dir = l.Env.Dir
		t, err := run.OpenSplits(ctx, j, l.Env)
		if l.Opened != nil {
			l.Opened()
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, dataset.ErrOffline) || ctx.Err() != nil {
			return t, DataError{Err: cmp.Or(err, ctx.Err())}
		}
		if err != nil {
			return nil, changedError(run, "the model can't read it: "+err.Error())
		}
		now, err := ledger.Of(ctx, t)
		if err != nil {
			return t, DataError{Err: err}
		}
		added, removed, kept := known.Compare(now)
		if kept <= min(added, removed)/4 { // neither is a large part of the other
			return t, changedError(run, "few or none of the run's records can be recognized in it")
		}
		own.warn("the data has changed since training%s", changeText(added, removed))
		if own.Dir != "." {
			own.Notes = append(own.Notes, dataset.Note{Text: "its relative paths start in " + own.Dir})
		}
		return t, nil
	})
	return own, err
}

func changeText(added, removed int) string {
	if added+removed == 0 {
		return ", but has the same records: their labels, order or spelling, or a system prompt, differ"
	}
	text := fmt.Sprintf(" (records added: %d, removed: %d)", added, removed)
	if added > 0 && removed > 0 {
		text += "; a trained record whose inputs were edited counts as a new one, and makes the scores too optimistic"
	}
	return text
}

func changedError(run *Run, why string) error {
	return inference.Incompatible(fmt.Errorf("the data has changed since %s was trained, and %s\nRestore the data, or evaluate on other data with --on", run.Path, why))
}
