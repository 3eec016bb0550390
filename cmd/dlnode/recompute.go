package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/runlog"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/job"
)

// This file has what replay and audit share: opening a run, and recomputing a part of it.

const runHelp = "RUN is the run directory of a launch or of a node."

// recomputeFlags are the flags of both.
type recomputeFlags struct {
	checkpoints, run, jobFile, fork string
	threads                         int
	json                            bool
	data                            dataFlags
}

func (f *recomputeFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.jobFile, "job", "", jobUsage)
	fl.StringVar(&f.fork, "fork", "", "checkpoint `directory` that the run was started from with --fork")
	fl.IntVar(&f.threads, "threads", 0, "`number` of compute threads (default the number of CPUs)")
	fl.BoolVar(&f.json, "json", false, "print a JSON object")
	f.data.add(c, "")
}

func (f *recomputeFlags) validate() error {
	switch {
	case f.threads < 0:
		return usage("--threads: %d is not allowed (want at least 1, or 0 for the number of CPUs)", f.threads)
	case f.data.source == fromPeers:
		return usage("--data: peers is not allowed for this command (want a directory or URL)")
	}
	return nil
}

// recompute is a run that is open for recomputing.
type recompute struct {
	m           *Main
	f           recomputeFlags
	log         *runlog.Log
	checkpoints *locate.Checkpoints
	task        *step.Task
}

// openRecompute opens the journals, checkpoints, job and data of a run, and checks that they belong
// together.
func (m *Main) openRecompute(ctx context.Context, f recomputeFlags) (*recompute, error) {
	if err := f.validate(); err != nil {
		return nil, err
	}
	found, err := m.findRunCheckpoints(f.checkpoints)
	if err != nil {
		return nil, err
	}
	r := &recompute{m: m, f: f, checkpoints: found}
	if r.log, err = m.openLog(f.runDir(), runlog.Open); err != nil {
		return nil, err
	}
	snap, at, err := m.loadCheckpoint(f.checkpoints)
	if err != nil {
		return nil, err
	}
	j, err := jobOf(snap, at, f.jobFile)
	if err != nil {
		return nil, err
	}
	return r, r.openTask(ctx, j, snap, at)
}

// runDir returns the run directory with the journals: --run, or that around the checkpoints.
func (f *recomputeFlags) runDir() string {
	if f.run != "" {
		return f.run
	}
	dir := f.checkpoints
	for range 4 { // of RUN/checkpoints/FINGERPRINT/VERSION
		if runlog.Exists(dir) {
			return dir
		}
		dir = filepath.Join(dir, "..")
	}
	return f.checkpoints
}

func (r *recompute) openTask(ctx context.Context, j *job.Job, snap *checkpoint.Snapshot, at string) error {
	from, err := startup.ForkStart(r.checkpoints.Store, snap.Trajectory)
	if r.f.fork != "" {
		from, _, err = r.m.loadCheckpoint(r.f.fork)
	}
	if err == nil {
		env := r.f.data.env(r.m.dataEnv(), r.log.Dir)
		env.Offline = mayHaveLostPath(j) && env.Packed == ""
		r.task, err = r.m.loader(env, uploads{}).Task(ctx, j, from)
	}
	if err != nil {
		return restoreError(ctx, err, j, at)
	}
	if err := checkPreprocessing(r.task, snap, at); err != nil {
		return err
	}
	if snap.Trajectory != r.task.Trajectory {
		return exit(codeForeign, fmt.Errorf("%s belongs to the run with fingerprint %x, but its job with the local data has fingerprint %x: "+
			"the data, the numerics version or the initial state (--fork) differ", at, snap.Trajectory[:8], r.task.Trajectory[:8]))
	}
	if here := fmt.Sprintf("%x", r.task.Trajectory[:]); r.log.Fingerprint != "" && r.log.Fingerprint != here {
		return exit(codeForeign, fmt.Errorf("the journals in %s belong to the run with fingerprint %.16s, but the checkpoints have fingerprint %.16s: specify the run directory with --run",
			r.log.Dir, r.log.Fingerprint, here))
	}
	return nil
}

// openLog reads the journals of a run, and prints which lines can't be used.
func (m *Main) openLog(dir string, open func(dir string) (*runlog.Log, error)) (*runlog.Log, error) {
	l, err := open(dir)
	if errors.Is(err, journal.ErrSeveralRuns) {
		return nil, exit(codeForeign, err)
	}
	if err != nil {
		return nil, exit(codeData, suggestRun(err))
	}
	m.reportFlaws(l.Flaws)
	if l.Torn > 0 {
		m.notef("%s: skipped %s left incomplete by a killed node", dir, ui.Plural(l.Torn, "journal line"))
	}
	if l.Old > 0 {
		m.notef("%s: %s without checksums, written by an older dlnode release", dir, ui.Plural(l.Old, "journal line"))
	}
	return l, nil
}

// maxFlaws is the maximum number of corrupt journal lines that are printed.
const maxFlaws = 8

// reportFlaws prints which journal lines were changed after they were written.
func (m *Main) reportFlaws(flaws []journal.Flaw) {
	for _, f := range flaws[:min(maxFlaws, len(flaws))] {
		m.notef("%v", f)
	}
	if n := len(flaws) - maxFlaws; n > 0 {
		m.notef("and %s more like these", ui.Plural(n, "line"))
	}
}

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
	for _, e := range slices.Backward(r.checkpoints.Entries) {
		if e.Err == nil && e.Manifest.Step >= step {
			continue
		}
		snap, err := r.checkpoints.Store.Load(e.Path)
		if err == nil {
			return base{e.Path, snap.Step, snap}, nil
		}
		if r.checkpoints.Single {
			return base{}, exit(codeData, err)
		}
		r.m.reportSkipped(e.Path, err)
	}
	if r.checkpoints.Single {
		return base{}, usage("%s is from step %d, which is not before step %d: specify an older checkpoint, or the run directory",
			r.f.checkpoints, r.checkpoints.Entries[0].Manifest.Step, step)
	}
	return base{}, nil
}

// replay recomputes the run from a base up to a step, or up to the first difference. On a terminal
// it shows its progress, with note behind it.
func (r *recompute) replay(ctx context.Context, b base, to uint64, note string) (*runlog.Replay, *runlog.Difference, error) {
	run, err := step.NewRecomputer(r.task, b.snap, r.f.threads)
	if err != nil {
		return nil, nil, exit(codeData, err)
	}
	defer run.Close()
	p := &runlog.Replay{Log: r.log, Run: run, Checkpoints: map[uint64][32]byte{}}
	for _, e := range r.checkpoints.Entries {
		if e.Err == nil && e.Path != b.path {
			p.Checkpoints[e.Transition] = e.Manifest.Digest()
		}
	}
	meter := r.m.newMeter()
	defer meter.end()
	if meter.terminal {
		p.Progress = func(step uint64) {
			meter.show(dataset.Progress{Doing: "recomputing", File: fmt.Sprintf("steps %d to %d%s", b.step+1, to, note), Done: int64(step - b.step), Total: int64(to - b.step)})
		}
	}
	diff, err := p.To(ctx, to)
	return p, diff, dataError(ctx, err)
}

// stepRange describes the steps that can be compared.
func stepRange(steps []uint64) string {
	if len(steps) == 0 {
		return "no steps"
	}
	return fmt.Sprintf("steps %d to %d", steps[0], steps[len(steps)-1])
}
