package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/train"
)

// StepConfig configures the measurement of a job's steps with one number of nodes.
type StepConfig struct {
	Fleet fleet.Config // the nodes to start, without Watch; the job must have enough steps
	Warm  uint64       // steps before the measured ones
	Time  time.Duration
	Ask   func(ctx context.Context, addr string) (*train.Status, error) // returns a node's status
}

// StepRow has the phases of a step in milliseconds, as reported by the nodes: means over steps and nodes.
type StepRow struct {
	Nodes   int     `json:"nodes"`
	Threads int     `json:"threads"` // of each node
	Pinned  bool    `json:"pinned"`  // each node had CPUs of its own
	Steps   uint64  `json:"steps"`   // that ended during the measurement
	Samples float64 `json:"samples_per_s"`
	Step    float64 `json:"step_ms"`
	Compute float64 `json:"compute_ms"` // includes Data and Round; Compute, Reduce and Update add up to Step
	Data    float64 `json:"data_ms"`    // waiting for samples, summed over threads
	Round   float64 `json:"round_ms"`   // rounding gradients, summed over threads
	Reduce  float64 `json:"reduce_ms"`  // the all-reduce, with waiting for the slowest node
	Update  float64 `json:"update_ms"`  // the update and all else between two steps
	CPU     float64 `json:"cpu_ms"`     // of the process; 0 if not known
	Allocs  float64 `json:"allocs"`     // heap objects
	Sent    float64 `json:"sent_bytes"` // bytes of payload that a node sends in a step
}

// errStopped ends the nodes after the measurement.
var errStopped = errors.New("measured")

// snapshot has the status of all nodes at about the same time.
type snapshot struct {
	at  time.Time
	all []*train.Status // by name of the node
}

// advancedSince reports whether every node has completed a step since an earlier snapshot.
func (s *snapshot) advancedSince(earlier *snapshot) bool {
	for i, node := range s.all {
		if node.Progress.Step <= earlier.all[i].Progress.Step {
			return false
		}
	}
	return true
}

// Steps starts nodes, waits until they are warm, measures their steps, and ends them.
func Steps(ctx context.Context, cfg StepConfig) (StepRow, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	news := make(chan train.Progress, 1)
	cfg.Fleet.Watch = func(_ *fleet.Fleet, p train.Progress) {
		select {
		case <-news: // drop the older one
		default:
		}
		news <- p // has room, since nothing else sends
	}
	ended := make(chan error, 1)
	go func() {
		o, err := fleet.Run(ctx, cfg.Fleet)
		if err == nil && o.Finished {
			err = fmt.Errorf("the job ended after %d steps, before the measurement was complete", o.Result.Step)
		}
		ended <- err
	}()
	var first *snapshot
	for {
		select {
		case err := <-ended:
			return StepRow{}, cmp.Or(err, errors.New("interrupted")) // by the user, if there is no error
		case p := <-news:
			if p.World != cfg.Fleet.Nodes || p.Step < cfg.Warm || first != nil && time.Since(first.at) < cfg.Time {
				continue
			}
		}
		s, err := takeSnapshot(ctx, cfg)
		if err == nil && first == nil {
			first = s
			continue
		}
		if err == nil && !s.advancedSince(first) { // a step may take longer than cfg.Time
			continue
		}
		stop(errStopped)
		if err := cmp.Or(err, <-ended); err != nil {
			return StepRow{}, err
		}
		return stepRow(cfg, first, s)
	}
}

// takeSnapshot returns the status of all nodes.
func takeSnapshot(ctx context.Context, cfg StepConfig) (*snapshot, error) {
	r, err := fleet.ReadRoster(cfg.Fleet.Dir)
	if err != nil {
		return nil, err
	}
	s := &snapshot{at: time.Now()}
	for _, n := range r.Nodes {
		status, err := cfg.Ask(ctx, n.GRPC)
		if err != nil {
			return nil, fmt.Errorf("reading the status of %s: %w", n.Node, err)
		}
		s.all = append(s.all, status)
	}
	if len(s.all) != cfg.Fleet.Nodes {
		return nil, fmt.Errorf("only %d of %d nodes are running", len(s.all), cfg.Fleet.Nodes)
	}
	return s, nil
}

// stepRow returns what happened between two snapshots. Nodes report means since their start, so sums can be subtracted.
//
// Snapshots are taken at any time within a step, and what a step has done by then counts for neither the first snapshot nor
// the last. So the time of a step is the one that nodes report, and the time between the snapshots is divided by it.
func stepRow(cfg StepConfig, a, b *snapshot) (StepRow, error) {
	row := StepRow{Nodes: cfg.Fleet.Nodes, Threads: cfg.Fleet.Threads, Pinned: cfg.Fleet.Pinned()}
	n := float64(len(b.all))
	for i := range b.all {
		was, is := a.all[i], b.all[i]
		if was.Incarnation != is.Incarnation || is.Counters.Views != was.Counters.Views {
			return row, errors.New("the membership changed during the measurement")
		}
		from, to := float64(was.Progress.Step), float64(is.Progress.Step)
		mean := func(phase func(*train.PhaseMillis) float64) float64 {
			return (phase(&is.Phases)*to - phase(&was.Phases)*from) / (to - from) / n
		}
		row.Compute += mean(func(p *train.PhaseMillis) float64 { return p.Compute })
		row.Data += mean(func(p *train.PhaseMillis) float64 { return p.Data })
		row.Round += mean(func(p *train.PhaseMillis) float64 { return p.Round })
		row.Reduce += mean(func(p *train.PhaseMillis) float64 { return p.Reduce })
		row.Update += mean(func(p *train.PhaseMillis) float64 { return p.Update })
	}
	row.Step = row.Compute + row.Reduce + row.Update
	steps := b.at.Sub(a.at).Seconds() * 1e3 / row.Step // a part of the first and of the last one included
	for i := range b.all {
		was, is := a.all[i], b.all[i]
		row.CPU += 1e3 * (is.CPUSeconds - was.CPUSeconds) / steps / n
		row.Allocs += float64(is.Allocated-was.Allocated) / steps / n
		row.Sent += float64(is.Counters.BytesOut-was.Counters.BytesOut) / steps / n
	}
	was, is := a.all[0], b.all[0]
	row.Steps = is.Progress.Step - was.Progress.Step
	row.Samples = float64(is.Progress.Samples-was.Progress.Samples) / float64(row.Steps) * 1e3 / row.Step
	return row, nil
}

// StepReport has the steps of one job with several numbers of nodes.
type StepReport struct {
	When  time.Time `json:"when"`
	Job   string    `json:"job"`
	Batch int       `json:"batch"`
	Rows  []StepRow `json:"rows"`  // for each number of nodes the median turn by samples per second
	Turns []StepRow `json:"turns"` // all turns, in order
}

// Settle sets Rows. Numbers of nodes keep the order of their first turns.
func (r *StepReport) Settle() {
	for _, t := range r.Turns {
		if !slices.ContainsFunc(r.Rows, func(row StepRow) bool { return row.Nodes == t.Nodes }) {
			turns := slices.DeleteFunc(slices.Clone(r.Turns), func(other StepRow) bool { return other.Nodes != t.Nodes })
			slices.SortFunc(turns, func(a, b StepRow) int { return cmp.Compare(a.Samples, b.Samples) })
			r.Rows = append(r.Rows, turns[len(turns)/2])
		}
	}
}

// Table returns a header and the results, formatted.
func (r *StepReport) Table() [][]any {
	t := [][]any{{"nodes", "threads", "samples/s", "speedup", "step ms", "compute", "data", "round", "reduce", "update", "cpu", "allocs", "sent"}}
	for _, row := range r.Rows {
		cells := []any{row.Nodes, row.Threads, fixed(row.Samples, 0)}
		for _, x := range []float64{ratio(row.Samples, r.Rows[0].Samples), row.Step, row.Compute, row.Data, row.Round, row.Reduce, row.Update, row.CPU} {
			cells = append(cells, fixed(x, 2))
		}
		t = append(t, append(cells, fixed(row.Allocs, 0), Size(int64(row.Sent))))
	}
	return t
}
