package cores

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/inbox"
)

// stopwatch times the phases of a task's first step, on real threads and on machines.
type stopwatch struct {
	Config
	task     *step.Task
	handover time.Duration
	runs     []*step.Solo // with one thread and with two; each has computed the step
}

func (s *stopwatch) close() {
	for _, run := range s.runs {
		run.Close()
	}
}

// open adds a run.
func (s *stopwatch) open(ctx context.Context, threads int) error {
	run, err := step.NewRecomputer(s.task, nil, threads)
	if err != nil {
		return err
	}
	s.runs = append(s.runs, run)
	if s.Checkpoints != "" {
		store, layout := inbox.NewStore(s.Checkpoints), s.task.FeedLayout()
		step.SetFeed(run, func(n uint64) (*batches.Batch, error) { return store.Batch(n, layout) })
	}
	first, err := run.Compute(ctx)
	if s.Machines > 0 {
		s.Units = (first.Microbatches + s.Machines - 1) / s.Machines
	}
	if err == nil && s.Units > first.Microbatches {
		return fmt.Errorf("-units %d: a step of the job has only %d", s.Units, first.Microbatches)
	}
	return err
}

// measure times all microbatches first, since the updates change the state.
func (s *stopwatch) measure(ctx context.Context) (r Result, err error) {
	for _, threads := range []int{1, 2} {
		if err := s.open(ctx, threads); err != nil {
			return r, err
		}
	}
	r.Handover = s.handover
	for _, cores := range slices.Compact(slices.Sorted(slices.Values(append([]int{2}, s.Cores...)))) {
		r.Rows = append(r.Rows, Row{Cores: cores})
	}
	rehearse := func(run *step.Solo) error { return step.Rehearse(ctx, run, s.Units) }
	if err := s.addReal(&r, rehearse, s.Duration); err != nil {
		return r, err
	}
	if err := s.addMicrobatches(ctx, r.Rows); err != nil {
		return r, err
	}
	if err := s.addReal(&r, update, 0); err != nil {
		return r, err
	}
	return r, s.addUpdate(r.Rows)
}

func update(run *step.Solo) error {
	run.Watch()
	run.Commit()
	return nil
}

// addReal adds the shortest times of a phase on one and on two real threads, which take turns.
func (s *stopwatch) addReal(r *Result, phase func(*step.Solo) error, least time.Duration) error {
	var times [2][]time.Duration
	for start := time.Now(); len(times[0]) < s.Rounds || time.Since(start) < least; {
		for i, run := range s.runs {
			began := time.Now()
			if err := phase(run); err != nil {
				return err
			}
			times[i] = append(times[i], time.Since(began))
		}
	}
	r.OneThread += slices.Min(times[0])
	r.TwoThreads += slices.Min(times[1])
	return nil
}

// addMicrobatches sets the time of the slowest thread in each row. Threads have equal shares of the units, and of the
// cores that are left.
func (s *stopwatch) addMicrobatches(ctx context.Context, rows []Row) error {
	var trials []trial
	var rowOf []*Row // of each trial
	add := func(row *Row, cores, lo, hi int) {
		rowOf = append(rowOf, row)
		trials = append(trials, trial{cores, func(run *step.Solo) error {
			_, err := run.Part(ctx, lo, hi)
			return err
		}})
	}
	add(nil, 1, 0, s.Units)
	for i := range rows {
		threads := min(s.Units, rows[i].Cores)
		for k := range threads {
			add(&rows[i], rows[i].Cores/threads, k*s.Units/threads, (k+1)*s.Units/threads)
		}
	}
	phases, err := s.phases(trials, s.Duration)
	if err != nil {
		return err
	}
	for i := 1; i < len(phases); i++ {
		p, row := phases[i], rowOf[i]
		// Short pieces escape more interruptions, which must not count as a speedup.
		row.Alone = min(row.Alone+p.Work, phases[0].Work)
		if p.OnCores > row.Compute.OnCores {
			row.Compute = p
		}
	}
	return nil
}

func (s *stopwatch) addUpdate(rows []Row) error {
	trials := []trial{{1, update}}
	for _, row := range rows {
		trials = append(trials, trial{row.Cores, update})
	}
	phases, err := s.phases(trials, 0)
	if err != nil {
		return err
	}
	for i, p := range phases[1:] {
		rows[i].Alone += min(p.Work, phases[0].Work)
		rows[i].Update = p
	}
	return nil
}

// A trial is a phase on a machine with some cores.
type trial struct {
	cores int
	phase func(*step.Solo) error
}

// phases times some trials, in turns, for at least some time.
func (s *stopwatch) phases(trials []trial, least time.Duration) (phases []Phase, err error) {
	run, machines := s.runs[0], make([]*machine, len(trials))
	defer step.ShareWith(run, nil)
	for i, t := range trials {
		machines[i] = newMachine(t.cores)
		defer machines[i].close()
	}
	for round, start := 0, time.Now(); round <= s.Rounds || time.Since(start) < least; round++ {
		for i, m := range machines {
			if round == 0 && trials[i].cores == 1 { // a team shares small loops only after a large one
				continue
			}
			step.ShareWith(run, m)
			if err := m.repeat(func() error { return trials[i].phase(run) }, round > 0); err != nil {
				return nil, err
			}
		}
	}
	for _, m := range machines {
		phases = append(phases, m.best.phase(s.handover))
	}
	return phases, nil
}
