package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/runlog"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// This file has what replay and audit share: opening a run, and recomputing a part of it.

// recompute is a run that is open for recomputing, with the flags of both commands.
type recompute struct {
	*Main
	checkpoints, dir, jobFile, fork string
	threads                         int
	json                            bool
	data                            runner.DataSource
	device                          devices.Choice

	found *locate.Checkpoints
	log   *runlog.Log
	task  *step.Task

	closeDevice func() error // nil until open has succeeded
}

func (r *recompute) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&r.jobFile, "job", "", jobUsage)
	fl.StringVar(&r.fork, "fork", "", "checkpoint `directory` that the run was started from with --fork")
	fl.IntVar(&r.threads, "threads", 0, "`number` of compute threads (default the number of physical cores)")
	addDeviceFlag(fl, &r.device, ownDeviceUsage)
	fl.BoolVar(&r.json, "json", false, "print a JSON object")
	addDataFlags(c, &r.data, "")
}

// runDir returns the run directory with the journals: --run, or that around the checkpoints.
func (r *recompute) runDir() string {
	if r.dir != "" {
		return r.dir
	}
	for _, dir := range rundir.Around(r.checkpoints) {
		if runlog.Exists(string(dir)) {
			return string(dir)
		}
	}
	return r.checkpoints
}

// open opens the checkpoints, journals, job and data of the run, and checks that they belong together.
func (r *recompute) open(ctx context.Context) error {
	if r.data.From == runner.Peers {
		return usage("--data: peers is not allowed for this command (want a directory or URL)")
	}
	if err := invalid(checkCount("--threads", r.threads, "the number of physical cores")); err != nil {
		return err
	}
	opened, err := r.openRun(r.checkpoints)
	if err != nil {
		return err
	}
	r.found = opened.Checkpoints
	r.found.Store.Decoder.Known = opened.Snapshot.Model
	fingerprint := fmt.Sprintf("%x", opened.Snapshot.Trajectory[:])
	open := func(dir string) (*runlog.Log, error) { return runlog.OpenRun(dir, fingerprint) }
	if r.log, err = r.openLog(r.runDir(), open); err != nil {
		return err
	}
	l := r.loader()
	l.Env = r.data.Env(l.Env, r.log.Dir)
	if r.task, err = l.ExactTask(ctx, opened, r.jobFile, r.fork); err != nil {
		if r.data.From == "" { // otherwise the paths of the job are not used
			err = adviseOnMovedData(err, opened, r.jobFile)
		}
		return exit(codeData, loadError(ctx, err))
	}
	here := r.task.Trajectory
	if r.log.Fingerprint != "" && r.log.Fingerprint != fmt.Sprintf("%x", here[:]) {
		return exit(codeForeign, fmt.Errorf("the journals in %s belong to the run with fingerprint %.16s, but the checkpoints have fingerprint %x: specify the run directory with --run",
			r.log.Dir, r.log.Fingerprint, here[:8]))
	}
	r.task, r.closeDevice, err = r.onDevice(ctx, r.device, r.task)
	return err
}

// close ends what open has begun, and passes on the error of the command.
func (r *recompute) close(err error) error { return cmp.Or(err, r.closeDevice()) }

// checkLog returns an error if journal lines were changed after they were written: the others may
// agree, but the run is not verified.
func (r *recompute) checkLog() error {
	if n := len(r.log.Flaws); n > 0 {
		return exit(codeData, fmt.Errorf("could not compare %s: modified after being written (see above)", ui.Plural(n, "journal line")))
	}
	return nil
}

// base is a state that a recomputation starts from: a checkpoint, or the initial state of the run.
type base struct {
	path string // of the checkpoint, "" for the initial state
	step uint64
	snap *checkpoint.Snapshot
}

func (b base) String() string {
	if b.path == "" {
		return "the initial state"
	}
	return fmt.Sprintf("the checkpoint of step %d", b.step)
}

// baseOf returns the newest intact checkpoint before a step, or the initial state if there is none.
func (r *recompute) baseOf(step uint64) (base, error) {
	for _, e := range slices.Backward(r.found.Entries) {
		if e.Err == nil && e.Manifest.Step >= step {
			continue
		}
		snap, err := r.found.Store.Load(e.Path)
		if err == nil {
			return base{e.Path, snap.Step, snap}, nil
		}
		if r.found.Single || files.MayBeIntact(err) {
			return base{}, exit(codeData, err)
		}
		r.loader().ReportCorrupt(e.Path, err)
	}
	if r.found.Single {
		return base{}, usage("%s is from step %d, which is not before step %d: specify an older checkpoint, or the run directory",
			r.checkpoints, r.found.Entries[0].Manifest.Step, step)
	}
	return base{}, nil
}

// replay recomputes the run from a base up to a step, or up to the first difference. On a terminal
// it shows its progress, with note behind it.
func (r *recompute) replay(ctx context.Context, b base, to uint64, note string) (*runlog.Replay, *runlog.Difference, error) {
	run, err := step.NewRecomputer(r.task, b.snap, r.threads)
	if err != nil {
		return nil, nil, exit(codeData, err)
	}
	defer run.Close()
	if r.task.HasFeed() {
		step.SetFeed(run, keptBatches(r.found.Store.Dir(), r.task))
	}
	p := &runlog.Replay{Log: r.log, Run: run, Checkpoints: map[uint64]func() [32]byte{}}
	for _, e := range r.found.Entries {
		if e.Err == nil && e.Path != b.path {
			p.Checkpoints[e.Transition] = e.Manifest.Digest // which may have to hash the model
		}
	}
	if r.stderr.interactive() {
		p.Progress = func(step uint64) {
			r.meter.show(dataset.Progress{Doing: "recomputing", File: fmt.Sprintf("steps %d to %d%s", b.step+1, to, note), Done: int64(step - b.step), Total: int64(to - b.step)})
		}
	}
	diff, err := p.To(ctx, to)
	return p, diff, dataError(ctx, err)
}

// keptBatches returns the batches that the feed in a directory of checkpoints still has.
func keptBatches(checkpoints string, t *step.Task) step.Feed {
	store, layout := inbox.NewStore(checkpoints), t.FeedLayout()
	return func(number uint64) (*batches.Batch, error) {
		batch, err := store.Batch(number, layout)
		if errors.Is(err, fs.ErrNotExist) {
			const text = "batch %d is not in the feed. A feed keeps only the batches after a recent checkpoint of an " +
				"unfinished run, so no other steps can be recomputed"
			err = fmt.Errorf(text, number)
		}
		return batch, err
	}
}

// stepRange describes the steps that can be compared.
func stepRange(steps []uint64) string {
	if len(steps) == 0 {
		return "no steps"
	}
	return fmt.Sprintf("steps %d to %d", steps[0], steps[len(steps)-1])
}
