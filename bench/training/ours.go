package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"sync/atomic"
	"time"

	"github.com/google/pprof/profile"
	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// train1 runs dlnode's turn: a node, or train.Fit, which is stopped after the last window.
func train1(t *turn) (*report, error) {
	n := named(t.Net)
	if n == nil {
		return nil, fmt.Errorf("no net is called %q", t.Net)
	}
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	started := time.Now()
	x, y := n.random(t.Samples)
	w := &watch{turn: t, stop: func() { stop(errFull) }, report: report{
		Version: runtime.Version() + " " + kernel.Name(), Data: time.Since(started).Seconds(),
	}}
	task, err := n.task(t, w, x, y)
	if err != nil {
		return nil, err
	}
	switch {
	case t.Fit:
		_, err = train.Fit(ctx, task, t.Threads, nil)
	case t.alone():
		err = trainAlone(ctx, task, t.Threads)
	default:
		err = trainTogether(ctx, task, t)
	}
	if !errors.Is(err, errFull) {
		return nil, cmp.Or(err, errors.New("training ended before the last window"))
	}
	if w.profile.Len() > 0 {
		if err := w.account(); err != nil {
			return nil, err
		}
	}
	w.report.Peak, err = peakMemory()
	return &w.report, err
}

// trainAlone trains as the only node of a run, with its journal and its checksums, until ctx ends.
func trainAlone(ctx context.Context, task *train.Task, threads int) error {
	dir, err := os.MkdirTemp("", "bench-training-")
	if err != nil {
		return err
	}
	_, err = train.Run(ctx, train.Config{
		Task: task, Gossip: cluster.Config{Name: "node"}, Dir: dir, Checkpoints: filepath.Join(dir, "checkpoints"), Threads: threads, ReserveProc: true,
	})
	return cmp.Or(os.RemoveAll(dir), err, context.Cause(ctx))
}

var errFull = errors.New("the last window is complete")

// random returns random samples. Their mean is 0: with a mean of 1/2 most units of a
// ReLU layer would be dead after a hundred steps. They are in huge pages, as those of the peers and
// those that dlnode reads from files.
func (n *net) random(samples int) (x, y []float32) {
	seed := uint64(1)
	draw := func(below int) float32 {
		seed = seed*6364136223846793005 + 1442695040888963407
		if below == 0 {
			return float32(seed>>40)/(1<<23) - 1
		}
		return float32((seed >> 32) * uint64(below) >> 32)
	}
	x, y = pages.Float32s(samples*n.info.InputLen()), make([]float32, samples*n.info.Target)
	for i := range x {
		x[i] = draw(n.below)
	}
	for i := 0; i < samples && n.length != nil; i++ {
		text := x[i*bertLength:][:bertLength]
		for j := range text {
			text[j] = max(text[j], 1)
		}
		clear(text[n.length(i):])
	}
	for i := range y {
		y[i] = draw(n.info.Classes)
	}
	return x, y
}

// task returns the job of the net; w observes the samples that it reads.
func (n *net) task(t *turn, w *watch, x, y []float32) (*train.Task, error) {
	memory, err := dataset.NewMemory(n.info, nil, x, y)
	if err != nil {
		return nil, err
	}
	w.Dataset = memory
	j := job.Default()
	j.Model, j.Loss = n.layers(), n.loss
	j.Batch = job.Batch{Global: t.Batch, Microbatch: t.Micro}
	j.Checkpoint.EverySteps = 0 // the peers write none either
	j.Epochs = math.MaxInt32    // w stops training
	if n.recipe != nil {
		n.recipe(j)
	}
	return train.NewTask(j, w, nil)
}

// watch is a data set that measures the speed of training by counting reads: a step
// reads its samples only after the step before is committed. Of several nodes, each reads
// its share of the samples; the shares are equal, because the nodes are equally fast. Samples
// that are read ahead shift all windows by the same time.
type watch struct {
	dataset.Dataset
	turn   *turn
	report report
	stop   func()

	read    atomic.Uint64 // samples
	started time.Time     // of the window
	step    uint64        // in which it began
	until   time.Time     // end of the window; zero during the first steps
	first   moment        // start of the first window, and later by all pauses

	profile bytes.Buffer // of the CPU time in all windows, if the process is alone
}

// ReadsFrom lets training treat the samples as it would without the watch: see dataset.Places.
func (w *watch) ReadsFrom() dataset.Dataset { return w.Dataset }

func (w *watch) Read(i int, x, y []float32) (uint64, error) {
	share := uint64(w.turn.share())
	if n := w.read.Add(1) - 1; n%share == 0 {
		if err := w.done(n / share); err != nil {
			return 0, err
		}
	}
	return w.Dataset.Read(i, x, y)
}

// done records that so many steps are complete. The goroutine that reads the first
// sample of a step calls it, so there is one call at a time.
func (w *watch) done(steps uint64) error {
	now := time.Now()
	switch {
	case len(w.report.Rates) == w.turn.Windows: // steps that begin before training stops
	case steps == 2: // the first step reads its samples twice: its first attempt finds the grids of the sums
		w.report.First = float64(now.UnixNano()) / 1e9
	case steps == uint64(w.turn.WarmUp):
		if w.turn.alone() {
			if err := pprof.StartCPUProfile(&w.profile); err != nil {
				return err
			}
		}
		w.first = moment{time.Now(), cpuTime()}
		return w.begin(steps)
	case w.turn.Rank > 0: // rank 0 measures; the others train until it has finished
	case steps > uint64(w.turn.WarmUp) && w.isFull(steps, now):
		w.report.Rates = append(w.report.Rates, float64((steps-w.step)*uint64(w.turn.Batch))/now.Sub(w.started).Seconds())
		if len(w.report.Rates) == w.turn.Windows {
			w.report.Busy = (cpuTime() - w.first.cpu).Seconds() / now.Sub(w.first.wall).Seconds()
			pprof.StopCPUProfile()
			w.stop()
			return nil
		}
		return w.begin(steps)
	}
	return nil
}

// isFull reports whether the current window is complete.
func (w *watch) isFull(steps uint64, now time.Time) bool {
	if w.turn.Steps > 0 {
		return steps-w.step == uint64(w.turn.Steps)
	}
	return now.After(w.until)
}

// begin begins a window.
func (w *watch) begin(steps uint64) error {
	if w.turn.Pauses {
		paused, err := pause()
		if err != nil {
			return err
		}
		w.first.wall = w.first.wall.Add(paused)
	}
	w.started, w.step = time.Now(), steps
	w.until = w.started.Add(time.Duration(w.turn.Seconds / float64(w.turn.Windows) * 1e9))
	return nil
}

// account reports where the time of the windows went, and keeps the profile if that is wanted.
func (w *watch) account() error {
	if w.turn.Profile != "" {
		if err := os.WriteFile(w.turn.Profile, w.profile.Bytes(), 0o644); err != nil {
			return err
		}
	}
	p, err := profile.ParseData(w.profile.Bytes())
	if err != nil {
		return fmt.Errorf("reading the CPU profile: %w", err)
	}
	w.report.Serial = serialShare(p)
	w.report.Spent, err = spent(p, w.report.Busy, w.turn.Threads)
	return err
}

// moment is a point in time on two clocks.
type moment struct {
	wall time.Time
	cpu  time.Duration
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(fmt.Sprintf("training: getrusage: %v", err)) // cannot fail for the own process
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// peakMemory returns the largest resident memory of this process, in bytes.
func peakMemory() (int64, error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	_, after, _ := bytes.Cut(status, []byte("VmHWM:"))
	var kib int64
	if _, err := fmt.Sscanf(string(after), "%d kB", &kib); err != nil {
		return 0, fmt.Errorf("/proc/self/status: VmHWM: %w", err)
	}
	return kib << 10, nil
}
