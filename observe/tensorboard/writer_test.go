package tensorboard

import (
	"bytes"
	"errors"
	"image"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// node is a run directory whose processes are killed.
type node struct {
	t       *testing.T
	dir     string
	journal *journal.Writer
	events  *Writer
}

// begin starts a process.
func (n *node) begin() {
	n.t.Helper()
	var err error
	if n.journal, err = journal.Open(n.dir); err != nil {
		n.t.Fatal(err)
	}
	n.events = New(Config{Dir: n.dir, Name: "small", Settings: map[string]any{"epochs": 4.0, "loss": "mse", "nesterov": true}, Pictures: func(train.EpochState) ([]Picture, error) {
		return []Picture{{Validation: true, Tag: "square", Image: image.NewGray(image.Rect(0, 0, 4, 3))}}, nil
	}})
	n.look()
}

// steps writes steps to the journal. Their losses depend on the step, and on how often the run was rolled back.
func (n *node) steps(from, to int, rollbacks float64) {
	for i := from; i <= to; i++ {
		loss := report.Number(lossOf(i, rollbacks))
		n.journal.Write(journal.Record{T: "step", Time: time.Now(), Kind: "update", Step: uint64(i), Loss: &loss})
	}
}

func lossOf(step int, rollbacks float64) float64 { return rollbacks + 1/float64(step) }

// look makes the writer read the journal.
func (n *node) look() {
	n.t.Helper()
	written := make(chan struct{})
	n.journal.Then(func() { close(written) })
	<-written
	n.events.Line(train.Line{Ready: &train.Ready{}})
	if n.events.err != nil {
		n.t.Fatal(n.events.err)
	}
}

// kill ends the process. It leaves a part of a record at the end of the newest event file.
func (n *node) kill() {
	n.t.Helper()
	if err := n.journal.Close(); err != nil {
		n.t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(n.dir, rundir.TrainEventsName, filePrefix+"*"))
	if err != nil || len(files) == 0 {
		n.t.Fatalf("there are no event files (%v)", err)
	}
	slices.Sort(files)
	f, err := os.OpenFile(files[len(files)-1], os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(appendRecord(nil, make([]byte, 50))[:20]); err != nil {
		n.t.Fatal(err)
	}
}

// read returns the steps and values of each tag in the event files of a directory, in their order.
func read(t *testing.T, dir string) (steps map[string][]int64, values map[string][]float32) {
	t.Helper()
	steps, values = map[string][]int64{}, map[string][]float32{}
	files, err := filepath.Glob(filepath.Join(dir, filePrefix+"*"))
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(files)
	for _, f := range files {
		if err := readEvents(f, func(e event, _ []byte) error {
			if e.tag != "" {
				steps[e.tag], values[e.tag] = append(steps[e.tag], e.step), append(values[e.tag], e.scalar)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return steps, values
}

// has fails unless the files have the loss of each step up to last exactly once. Steps after changed were recomputed.
func (n *node) has(changed, last int) {
	n.t.Helper()
	steps, values := read(n.t, filepath.Join(n.dir, rundir.TrainEventsName))
	if len(steps[batchLoss]) != last {
		n.t.Fatalf("%d losses, want %d: %v", len(steps[batchLoss]), last, steps[batchLoss])
	}
	for i, got := range values[batchLoss] {
		rollbacks := 0.0
		if i+1 > changed {
			rollbacks = 1
		}
		if want := float32(lossOf(i+1, rollbacks)); steps[batchLoss][i] != int64(i+1) || got != want {
			n.t.Fatalf("value %d is %v of step %d, want %v", i+1, got, steps[batchLoss][i], want)
		}
	}
}

func TestEachLossIsThereOnceAfterKillsAndRollbacks(t *testing.T) {
	t.Parallel()
	n := &node{t: t, dir: t.TempDir()}
	n.begin()
	n.steps(1, 100, 0)
	n.look()
	n.has(1000, 100)
	n.steps(101, 120, 0) // are not in the event files yet
	n.kill()

	n.begin() // all nodes have died and resume from a checkpoint
	n.steps(91, 130, 0)
	n.look()
	n.has(1000, 130)
	n.kill()

	n.begin() // the others continued without this node
	n.steps(151, 160, 0)
	n.look()
	n.has(1000, 130) // 131 comes first
	var losses []report.Number
	for i := 131; i <= 150; i++ {
		losses = append(losses, report.Number(lossOf(i, 0)))
	}
	n.journal.Write(journal.Record{T: "missed", Step: 131, Losses: losses, Times: slices.Repeat([]int64{1}, len(losses))})
	n.look()
	n.has(1000, 160)

	n.journal.Write(journal.Record{T: "event", Kind: "recall", Step: 140}) // a gradient was wrong
	n.steps(141, 170, 1)
	n.look()
	n.has(140, 170)
	n.kill()

	n.begin()
	n.steps(171, 180, 1)
	if err := n.journal.Close(); err != nil {
		t.Fatal(err)
	}
	n.events.Close(true)
	n.has(140, 180)
	if steps, _ := read(t, n.dir); len(steps[startTag]) != 1 || len(steps[endTag]) != 1 {
		t.Errorf("the hyperparameters are there %d times, the end %d times", len(steps[startTag]), len(steps[endTag]))
	}
}

// A loss that no node has any more must not hold up the others. If one comes back that has it, it gets its place.
func TestAnUnknownLossIsLeftOut(t *testing.T) {
	t.Parallel()
	n := &node{t: t, dir: t.TempDir()}
	n.begin()
	n.steps(3, 4, 0)
	n.journal.Write(journal.Record{T: "missed", Step: 2})
	n.look()
	if steps, _ := read(t, filepath.Join(n.dir, rundir.TrainEventsName)); !slices.Equal(steps[batchLoss], []int64{3, 4}) {
		t.Errorf("steps %v, want 3 and 4", steps[batchLoss])
	}
	n.journal.Write(journal.Record{T: "missed", Step: 1, Losses: []report.Number{1, 0.5}, Times: []int64{1, 2}})
	n.look()
	n.has(1000, 4)
	n.kill()
}

func TestAnInterruptedRewriteLeavesNothingTwice(t *testing.T) {
	t.Parallel()
	n := &node{t: t, dir: t.TempDir()}
	n.begin()
	n.steps(1, 10, 0)
	n.look()
	n.kill()
	files, err := filepath.Glob(filepath.Join(n.dir, rundir.TrainEventsName, filePrefix+"*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%v (%v)", files, err)
	}
	old, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	n.begin()
	n.journal.Write(journal.Record{T: "event", Kind: "recall", Step: 5})
	n.steps(6, 12, 1)
	n.look()
	n.kill()
	if err := os.WriteFile(files[0], old, 0o644); err != nil { // as if the process had died before it removed the file
		t.Fatal(err)
	}
	n.begin()
	n.look()
	n.has(5, 12)
	n.kill()
}

// smallTask has four epochs of four steps.
func smallTask(t *testing.T) *train.Task {
	t.Helper()
	j, data, test, err := testjobs.Small()
	if err != nil {
		t.Fatal(err)
	}
	j.Batch, j.Epochs, j.Validation = job.Batch{Global: 40, Microbatch: 8}, 4, &job.Validation{Split: 0.2}
	task, err := train.NewTask(j, data, test)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func TestEachEpochIsThereOnce(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	n := &node{t: t, dir: t.TempDir()}
	n.begin()
	var epochs []train.EpochState
	if _, err := train.FitStates(t.Context(), task, 1, func(e train.EpochState) {
		epochs = append(epochs, e)
		n.events.Epoch(e)
		if e.Epoch.Epoch == 2 {
			n.kill()
			n.begin()
			n.events.Epoch(epochs[0])
			n.events.Epoch(epochs[1])
		}
	}); err != nil {
		t.Fatal(err)
	}
	check := func(last float32) {
		t.Helper()
		trained, values := read(t, filepath.Join(n.dir, rundir.TrainEventsName))
		validated, _ := read(t, filepath.Join(n.dir, rundir.ValidationEventsName))
		all, chosen := []int64{1, 2, 3, 4}, []int64{1, 3, 4} // an epoch has four steps
		for tag, want := range map[string][]int64{
			epochLoss: all, "epoch_accuracy": all, epochLearningRate: all, "dense/kernel/histogram": chosen, "dense/kernel/gradient/histogram": chosen,
		} {
			if !slices.Equal(trained[tag], want) {
				t.Errorf("train, %s: epochs %v, want %v", tag, trained[tag], want)
			}
		}
		for tag, want := range map[string][]int64{epochLoss: all, "square": chosen, "evaluation_loss_vs_iterations": {4, 8, 12, 16}} {
			if !slices.Equal(validated[tag], want) {
				t.Errorf("validation, %s: %v, want %v", tag, validated[tag], want)
			}
		}
		if got := values[epochLoss][3]; got != last {
			t.Errorf("the last loss is %v, want %v", got, last)
		}
	}
	last := epochs[3]
	check(float32(last.Train[0]))

	last.Train = slices.Clone(last.Train) // after a rollback
	last.Train[0]++
	n.events.Epoch(last)
	check(float32(last.Train[0]))
	n.kill()
}

func TestHistogramsCountFiniteValues(t *testing.T) {
	t.Parallel()
	inf := float32(math.Inf(1))
	for _, tt := range []struct {
		values     []float32
		min, max   float64
		first, all float64
	}{
		{[]float32{-1, 0, 0.5, 1, inf, -inf, float32(math.NaN())}, -1, 1, 1, 4},
		{[]float32{3, 3}, 3, 3, 2, 2},
		{[]float32{inf}, 0, 0, 0, 0},
		{nil, 0, 0, 0, 0},
	} {
		h := histogram("h", tt.values).Histo
		counts := h.Bucket
		sum := 0.0
		for _, c := range counts {
			sum += c
		}
		hasCounts := len(counts) == buckets && counts[0] == tt.first && sum == tt.all
		if h.Min != tt.min || h.Max != tt.max || h.Num != tt.all || !hasCounts {
			t.Errorf("the histogram of %v is %v", tt.values, h)
		}
	}
}

func TestNothingIsMissingAfterTheDiskHasFailed(t *testing.T) {
	t.Parallel()
	n := &node{t: t, dir: t.TempDir()}
	n.begin()
	n.steps(1, 4, 0)
	n.look()
	file := n.events.train.file
	readOnly, err := os.Open(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	n.events.train.file = readOnly
	n.steps(5, 16, 0)
	if _, err := train.FitStates(t.Context(), smallTask(t), 1, n.events.Epoch); err != nil || n.events.err == nil {
		t.Fatalf("training: %v; writing: %v, want an error", err, n.events.err)
	}
	n.events.train.file = file
	n.look()
	n.has(1000, 16)
	steps, _ := read(t, filepath.Join(n.dir, rundir.TrainEventsName))
	if !slices.Equal(steps[epochLoss], []int64{1, 2, 3, 4}) || !slices.Equal(steps["dense/kernel/histogram"], []int64{1, 3, 4}) {
		t.Errorf("losses of the epochs %v and histograms of %v, want all", steps[epochLoss], steps["dense/kernel/histogram"])
	}
	n.kill()
}

func TestARecordWithAnyCorruptByteEndsTheFile(t *testing.T) {
	for at := range headBytes + len("event") + tailBytes {
		record := appendRecord(nil, []byte("event"))
		record[at] ^= 1
		if data, err := readRecord(bytes.NewReader(record), new([]byte)); !errors.Is(err, io.EOF) {
			t.Errorf("byte %d: got %q (%v), want the end of the file", at, data, err)
		}
	}
}
