package training

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// turn describes the work of one process. Builds of other commits read it too, so its JSON and that of report must not change.
type turn struct {
	Net       string   `json:"net"`
	Batch     int      `json:"batch"`
	Threads   int      `json:"threads"`
	Micro     int      `json:"micro,omitempty"`    // microbatch, for dlnode
	Switches  []string `json:"switches,omitempty"` // for PyTorch
	Compile   bool     `json:"compile,omitempty"`  // with torch.compile
	Samples   int      `json:"samples"`            // in memory
	WarmUp    int      `json:"warm_up"`            // steps before the first window
	Seconds   float64  `json:"seconds"`            // of all windows
	Windows   int      `json:"windows"`
	Steps     int      `json:"steps,omitempty"`     // of each window; 0: as many as fill its time
	Lengths   []int    `json:"lengths,omitempty"`   // tokens of each sample; nil: there is no padding
	Fit       bool     `json:"fit,omitempty"`       // dlnode runs train.Fit instead of a node
	Precision string   `json:"precision,omitempty"` // of dlnode
	Pauses    bool     `json:"pauses,omitempty"`    // the process stops before each window; see alternate
	Profile   string   `json:"profile,omitempty"`   // file for a CPU profile of the windows
}

// report is what a process prints at the end of its turn.
type report struct {
	Version string    `json:"version"`
	First   float64   `json:"first"` // end of the first step, in seconds since 1970; alternate makes it relative to the start
	Data    float64   `json:"data"`  // seconds spent making random samples
	Rates   []float64 `json:"rates"` // samples a second, for each window
	Busy    float64   `json:"busy"`  // CPUs used, mean over the windows
	Peak    int64     `json:"peak"`  // largest resident memory, in bytes

	Spent [parts]float64 `json:"spent"` // shares of the threads' time in the windows, of dlnode alone

	err error // why the process has printed no report
}

// TurnFlag and the JSON of a turn are the arguments with which this program calls RunTurn.
const TurnFlag = "-child"

// RunTurn runs a turn of dlnode and prints its report.
func RunTurn(ctx context.Context, text string) error {
	var t turn
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return fmt.Errorf("%s: %w", TurnFlag, err)
	}
	r, err := t.run(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

// run trains as a node, or with train.Fit, until the last window is complete.
func (t *turn) run(ctx context.Context) (*report, error) {
	n := named(t.Net)
	if n == nil {
		return nil, fmt.Errorf("no net is called %q", t.Net)
	}
	ctx, stop := context.WithCancelCause(ctx)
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
	w.training = true
	if t.Fit {
		_, err = train.Fit(ctx, task, t.Threads, nil)
	} else {
		err = trainAlone(ctx, task, t.Threads)
	}
	if !errors.Is(err, errFull) {
		return nil, cmp.Or(err, errors.New("training ended before the last window"))
	}
	if err := w.account(); err != nil {
		return nil, err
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
	j.Model, j.Loss, j.Precision = n.layers(), n.loss, t.Precision
	j.Batch = job.Batch{Global: t.Batch, Microbatch: t.Micro}
	j.Checkpoint.EverySteps = 0 // the peers write none either
	j.Epochs = math.MaxInt32    // w stops training
	if n.recipe != nil {
		n.recipe(j)
	}
	return train.NewTask(j, w, nil)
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
