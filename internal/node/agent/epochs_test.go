package agent

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/train/report"
)

// watched holds what Config.Epoch of a node got. sums has the epochs that came with parameters.
type watched struct {
	mu     sync.Mutex
	epochs []int
	sums   map[int]float64
}

func (w *watched) epoch(e step.EpochState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.epochs = append(w.epochs, e.Epoch.Epoch)
	if sum := sumOf(e); sum != 0 {
		if w.sums == nil {
			w.sums = map[int]float64{}
		}
		w.sums[e.Epoch.Epoch] = sum
	}
}

func sumOf(e step.EpochState) (sum float64) {
	for i, t := range e.Tensors() {
		for k, v := range t.Data {
			sum += float64(v) * float64(i+k+1)
		}
		for k, v := range t.Gradient {
			sum += float64(v) * float64(i+k+1)
		}
	}
	return sum
}

// counting returns 1 to n.
func counting(n int) (all []int) {
	for i := range n {
		all = append(all, i+1)
	}
	return all
}

func TestEveryNodeSeesEachEpochAsOneProcessDoes(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	task := smallTask(t)
	alone := &watched{}
	fit := must(step.FitStates(t.Context(), task, 1, alone.epoch))(t)
	all := counting(len(fit.History))
	f := newCluster(t, task)
	nodes := map[string]*watched{"a": {}, "b": {}}
	a, b := f.config("a", "", 2), f.config("b", "", 2)
	a.Epoch, b.Epoch = nodes["a"].epoch, nodes["b"].epoch
	f.run(t.Context(), a, b)
	for name, w := range nodes {
		if !slices.Equal(w.epochs, all) || len(w.sums) == 0 {
			t.Errorf("%s got epochs %v, want %v; %d of them with parameters", name, w.epochs, all, len(w.sums))
		}
		for epoch, sum := range w.sums {
			if sum != alone.sums[epoch] {
				t.Errorf("%s got other parameters or another gradient after epoch %d", name, epoch)
			}
		}
	}

	// A node that comes after all epochs gets their results.
	late := f.config("a", "", 0)
	w := &watched{}
	late.Epoch = w.epoch
	f.run(t.Context(), late)
	if !slices.Equal(w.epochs, all) || len(w.sums) != 0 {
		t.Errorf("a node started after the end got epochs %v, want %v; %d of them with parameters", w.epochs, all, len(w.sums))
	}
}

func TestTrainingDoesNotWaitForConfigEpoch(t *testing.T) {
	task := smallTask(t)
	f := newCluster(t, task)
	finished := make(chan struct{})
	w := &watched{}
	c := f.config("a", "", 0)
	c.Stay, c.WithoutGradient = true, true
	c.Epoch = func(e step.EpochState) {
		<-finished
		if slices.ContainsFunc(e.Tensors(), func(w report.EpochTensor) bool { return w.Gradient != nil }) {
			t.Error("there are gradients, which nobody wanted")
		}
		w.epoch(e)
	}
	ctx, stop := context.WithCancel(t.Context())
	c.Line = func(l report.Line) {
		if l.Event != nil && l.Event.Kind == "finished" {
			close(finished)
			stop()
		}
	}
	r, err := Run(ctx, c)
	if all := counting(len(r.History)); err != nil || !slices.Equal(w.epochs, all) || len(w.sums) != maxEpochCopies+1 || w.sums[len(all)] == 0 {
		t.Errorf("epochs %v, want %v; %d with parameters, want %d and the last (%v)", w.epochs, all, len(w.sums), maxEpochCopies, err)
	}
}

func TestAPanicInConfigEpochDoesNotEndTraining(t *testing.T) {
	f := newCluster(t, smallTask(t))
	w := &watched{}
	c := f.config("a", "", 0)
	c.Epoch = func(e step.EpochState) {
		w.epoch(e)
		panic("no memory for this epoch")
	}
	r, err := Run(t.Context(), c)
	if err != nil || !r.Finished || !slices.Equal(w.epochs, counting(len(r.History))) {
		t.Errorf("epochs %v of %d, finished: %t (%v)", w.epochs, len(r.History), r.Finished, err)
	}
}

func TestAnEpochEndsBeforeTheNextOneHasProgress(t *testing.T) {
	t.Parallel()
	c := newCluster(t, smallTask(t)).config("a", "", 0)
	ended := 0
	c.Line = func(l report.Line) {
		if l.Epoch != nil {
			ended = l.Epoch.Epoch
		}
		if l.Progress != nil && l.Progress.Epoch > ended+1 {
			t.Errorf("progress of epoch %d before the end of epoch %d", l.Progress.Epoch, ended+1)
		}
	}
	must(Run(t.Context(), c))(t)
	if ended < 2 {
		t.Errorf("only %d epochs ended", ended)
	}
}
