package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// searchSource is the source of a search: a run of its first trial that never trains, and the trials on this computer.
type searchSource struct {
	*local
	cfg  tuner.Config
	spec tuner.Spec
}

func openSearch(ctx context.Context, cfg tuner.Config, log *slog.Logger) (*searchSource, error) {
	bound, err := recordedParts(rundir.Dir(cfg.Dir))
	if err != nil {
		return nil, err
	}
	cfg.Data.Env.Parts = bound
	spec, first, err := cfg.Dir.Describe(ctx, cfg.Search, cfg.Data)
	if err != nil {
		return nil, err
	}
	if spec.Origin.Parts != nil { // the table may have grown since the search started
		cfg.Data.Env.Parts = spec.Origin.Parts
	}
	dir := string(rundir.Search(cfg.Dir).Inputs())
	if err := files.RemoveAll(dir); err != nil { // a command that was killed has left it
		return nil, err
	}
	first.Checkpoint.Dir = rundir.CheckpointsName // as in every trial
	request := runner.Request{Job: first, JobFile: cfg.Dir.Search()}
	request.Dir, request.Loader = dir, cfg.Data
	l, err := openLocal(ctx, request, nil, log)
	return &searchSource{l, cfg, spec}, err
}

func (s *searchSource) plan() plan { return plan{source: s, allPorts: true} }

func (s *searchSource) answer(ctx context.Context, r pipe.Request) ([]byte, error) {
	if strings.HasPrefix(r.Name, host.CallTrials) {
		return host.AnswerTrials(s.cfg.Dir, r)
	}
	return s.local.answer(ctx, r)
}

func (s *searchSource) fingerprint() [32]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%x %s", s.task.Trajectory, s.cfg.Search.ID()))
}

// divide returns the workers of a pod, and the threads of each. A pod sees all CPUs of its machine, so it can't choose these itself.
func (s *searchSource) divide(cpus int) (workers, threads int) {
	workers = cmp.Or(s.cfg.Workers, min(cpus, s.cfg.Search.Trials))
	return workers, cmp.Or(s.cfg.Threads, max(1, cpus/workers))
}

// needs plans for a trial of the largest size on each worker, and for the process that starts the trials.
func (s *searchSource) needs(k Kubernetes) (memory, storage int64) {
	const (
		tunerBytes = 64 << 20
		mostPaused = 27 // trials in a group of successive halving
	)
	t, search := s.largest(), s.cfg.Search
	workers, threads := s.divide(k.CPUs)
	node := memoryOf(s.task, threads, 1) + max(0, t.Resident(threads, 2)-s.task.Resident(threads, 2))
	stored := workers + search.Best
	if search.Stop != "none" {
		stored += mostPaused
	}
	checkpoints := int64(min(stored, search.Trials) * (cmp.Or(t.Job.Checkpoint.Keep, 20) + 2))
	memory = int64(workers)*node + tunerBytes + agent.DataBytes(s.task) + t.StateBytes()
	return memory, storageOf(s.task, 1) + checkpoints*t.StateBytes()
}

// largest returns the task that needs the most memory among the probes of the search.
func (s *searchSource) largest() *step.Task {
	largest, inputs := s.task, &run.Inputs{Job: string(s.task.Job.Canonical())}
	for _, j := range s.cfg.Search.Probes() {
		if inputs.Adopt(j) != nil {
			break // the machines report that they can't read the job
		}
		t, err := step.WithoutState(j, s.task.AllData, s.task.Test, nil)
		if err == nil && t.LeastResident(2) > largest.LeastResident(2) { // a trial that can't be built needs nothing
			largest = t
		}
	}
	return largest
}
