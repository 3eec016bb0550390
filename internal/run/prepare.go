package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// An Origin says where the run of a job begins. Finding it reads no data, so a node can know it before its peers have
// sent the data.
type Origin struct {
	Existing
	From *checkpoint.Snapshot // the initial state; nil if the job determines it
	Fork string               // the path that From was requested by; "" if there is none

	Parts []byte // of a table that is read in place, if the run has started: see dataset.Env

	HasPeers  bool // set by a node that may get a later state from other nodes
	InProgram bool // set by a Go program, so that notes name the fields of train.Config instead of flags

	nights []nights.Checkpoint  // see HasNights
	forked *checkpoint.Snapshot // the checkpoint at Fork, if From is the start of the night after it
}

// FindOrigin returns the origin of a job whose checkpoints are in dir. fork is the path of a checkpoint or a run to
// start from, or "". If the run exists, j gets its numerics version.
func (l Loader) FindOrigin(ctx context.Context, j *job.Job, dir, fork string) (Origin, error) {
	existing, err := l.FindRun(ctx, j, dir)
	if err != nil {
		return Origin{}, err
	}
	if task.JobHasPeriods(&j.Maths) && len(existing.same) > 0 { // only the first night reads fork
		o := Origin{Existing: existing}
		err = l.findNights(ctx, j, &o)
		return o, err
	}
	o := Origin{Existing: existing, Fork: fork}
	if o.Parts, err = existing.parts(j); err != nil {
		return Origin{}, cmp.Or(existing.failed(), err)
	}
	o.From, err = l.InitialState(existing, fork)
	return o, cmp.Or(existing.failed(), err)
}

// Prepared is a run that is ready to train.
type Prepared struct {
	Existing
	Task   *step.Task
	Ledger *ledger.Ledger // nil unless the run begins now, from the weights of another run
	Notes  []dataset.Note // on the data, the weights, and other directories that have the run
}

// Prepare opens a run for training: it reads the data and the initial weights, and builds the task. It writes nothing
// to the run directory. The caller closes the result.
func (l Loader) Prepare(ctx context.Context, j *job.Job, o Origin) (_ *Prepared, err error) {
	if o.Parts == nil {
		o.Parts = l.Env.Parts
	}
	var onNight []dataset.Note
	if o.HasNights() {
		o, onNight, err = l.ofNight(ctx, j, o)
	} else if l.forksNight(j, o) {
		o, onNight, err = l.ofFork(ctx, j, o)
	}
	if err != nil {
		return nil, err
	}
	l.Env.Parts = o.Parts
	t, records, err := l.begin(ctx, j, o)
	if err != nil {
		return nil, err
	}
	if t.LacksStart() && l.Env.Peers == nil { // a node copies it from its peers
		closeData(t)
		return nil, StateError{errors.New("the run continues an earlier one, but its initial state is missing")}
	}
	notes, err := t.Notes()
	// Building the model and loading its weights cannot be canceled, so ctx may have ended meanwhile.
	if err = cmp.Or(err, context.Cause(ctx)); err != nil {
		closeData(t)
		return nil, DataError{Err: err}
	}
	notes = slices.Concat(onNight, notes, o.NearbyNotes(t))
	return &Prepared{o.Existing, t, records, notes}, nil
}

// Close closes the datasets.
func (p *Prepared) Close() { closeData(p.Task) }

// Keep stores the ledger and the initial state of a fork beside the checkpoints, so that nodes start without the run
// that this one was forked from. It does nothing if the directory holds another run, which the nodes then report.
func (p *Prepared) Keep(ctx context.Context) error {
	if !p.Accepts(p.Task) {
		return nil
	}
	if err := files.MkdirPrivate(p.store.Dir()); err != nil { // it may be outside the run directory
		return fmt.Errorf("the directory of the checkpoints: %w", err)
	}
	if err := p.Task.KeepStart(p.store); err != nil {
		return fmt.Errorf("the initial state of the fork: %w", err)
	}
	if err := KeepLedger(ctx, p.store.Dir(), p.Task, p.Ledger); err != nil {
		return DataError{Err: err}
	}
	return nil
}
