package runlog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// small returns a task with four updates.
func small(t *testing.T) *step.Task {
	t.Helper()
	spec := &dataset.Synthetic{Samples: 64, TestSamples: 8, Features: 5, Classes: 3, Seed: 5}
	data, test, err := spec.Generate()
	if err != nil {
		t.Fatal(err)
	}
	j := job.Default()
	j.Seed, j.Loss, j.Data = 7, "sparse_categorical_crossentropy", spec
	j.Model = []job.Section{nn.NewDense(8, "relu"), nn.NewDense(3, "softmax")}
	j.Optimizer, _ = optim.NewSpec("adam")
	j.Batch, j.Epochs = job.Batch{Global: 32, Microbatch: 8}, 2
	task, err := step.NewTask(j, data, test)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func recomputer(t *testing.T, task *step.Task) *step.Solo {
	t.Helper()
	r, err := step.NewRecomputer(task, nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// recorded returns the journals of two nodes that have trained a task: a has computed the first
// microbatch of each step, b the others.
func recorded(t *testing.T, task *step.Task) *Log {
	t.Helper()
	l := &Log{steps: map[uint64][]*journal.Record{}}
	for run := recomputer(t, task); !run.Done(); run.Commit() {
		got, err := run.Compute(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		for i, node := range []string{"a", "b"} {
			r := &journal.Record{
				Node: node, T: "step", Kind: string(got.Kind), Transition: got.Transition, Step: got.Step, Generation: 1, World: 2, Samples: got.Samples,
				Watch: got.Watch, Gradient: got.Gradient, Lo: i, Hi: 1 + i*(got.Microbatches-1),
			}
			if got.Kind == step.Update {
				units, _ := journal.UnitsOf(r, got.Microbatches)
				if r.Own, err = step.PartOf(context.Background(), run, units); err != nil {
					t.Fatal(err)
				}
			} else {
				r.Lo, r.Hi = 0, 0
			}
			l.steps[got.Transition] = append(l.steps[got.Transition], r)
		}
	}
	return l
}

func TestTheFirstDifferenceIsNamed(t *testing.T) {
	task := small(t)
	tests := []struct {
		name   string
		change func(s map[uint64][]*journal.Record)
		step   uint64   // where it differs, 0 if nowhere
		lines  []string // parts of the description
	}{
		{"nothing", func(map[uint64][]*journal.Record) {}, 0, nil},
		{"a missing journal", func(s map[uint64][]*journal.Record) {
			for at := range s {
				s[at] = s[at][:1]
			}
		}, 0, nil},
		{"a missing record", func(s map[uint64][]*journal.Record) { delete(s, 2) }, 0, nil},
		{"a journal without digests", func(s map[uint64][]*journal.Record) {
			for at := range s {
				s[at][0].Gradient, s[at][0].Own = "", ""
				s[at] = s[at][:1]
			}
		}, 0, nil},
		{"a gradient", func(s map[uint64][]*journal.Record) {
			s[2][0].Gradient, s[2][1].Gradient, s[2][1].Own = "a1", "a1", "b1"
		}, 2,
			[]string{"step 2 (state version 2) differs", "recorded a1 by a, b; recomputed ", "a, microbatches [0, 1): correct, ", "b, microbatches [1, 4): WRONG, recorded b1, recomputed "}},
		{"the gradient of one node", func(s map[uint64][]*journal.Record) { s[2][1].Gradient = "a1" }, 2, []string{"recorded a1 by b", "a, microbatches [0, 1): correct, "}},
		{"a part alone", func(s map[uint64][]*journal.Record) { s[3][0].Own = "b1" }, 3, []string{"a, microbatches [0, 1): WRONG, recorded b1, recomputed "}},
		{"a part, with one journal missing", func(s map[uint64][]*journal.Record) { s[3] = s[3][1:]; s[3][0].Gradient = "a1" }, 3,
			[]string{"microbatches [0, 1) are not recorded in any journal", "b, microbatches [1, 4): correct, "}},
		{"microbatches that don't exist", func(s map[uint64][]*journal.Record) { s[3][0].Hi, s[3][0].Own = 9, "1" }, 3, []string{"a, microbatches [0, 9): invalid, the step has only 4"}},
		{"samples", func(s map[uint64][]*journal.Record) { s[1][0].Samples++; s[1][1].Samples++ }, 1, []string{"samples       recorded 33 by a, b; recomputed 32"}},
		{"the first state", func(s map[uint64][]*journal.Record) { s[1][0].Watch, s[1][1].Watch = "a1", "a1" }, 1, []string{"state before  recorded a1 by a, b; recomputed "}},
		{"a state after a correct gradient", func(s map[uint64][]*journal.Record) { s[3][0].Watch, s[3][1].Watch = "a1", "a1" }, 2,
			[]string{"the state after step 2 differs, but its gradient does not", "state after   recorded a1 by a, b; recomputed "}},
		{"a state of one node", func(s map[uint64][]*journal.Record) { s[3][1].Watch = "a1" }, 2, []string{"recorded a1 by b"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := recorded(t, task)
			tt.change(l.steps)
			p := &Replay{Log: l, Run: recomputer(t, task)}
			diff, err := p.To(context.Background(), 4)
			if err != nil {
				t.Fatal(err)
			}
			if tt.step == 0 {
				if diff != nil || p.Last.Step != 4 {
					t.Errorf("differs: %+v; the last step is %d", diff, p.Last.Step)
				}
				return
			}
			if diff == nil || diff.Step != tt.step {
				t.Fatalf("%+v, want a difference at step %d", diff, tt.step)
			}
			for text := strings.Join(diff.Lines, "\n"); len(tt.lines) > 0; tt.lines = tt.lines[1:] {
				if !strings.Contains(text, tt.lines[0]) {
					t.Errorf("no %q in\n%s", tt.lines[0], text)
				}
			}
		})
	}
}

func TestCheckpointsAreCompared(t *testing.T) {
	task := small(t)
	r := recomputer(t, task)
	known := map[uint64]func() [32]byte{}
	for range 2 {
		if _, err := r.Compute(context.Background()); err != nil {
			t.Fatal(err)
		}
		r.Commit()
		digest := r.Digest()
		known[r.Transition()] = func() [32]byte { return digest }
	}
	p := &Replay{Log: recorded(t, task), Run: recomputer(t, task), Checkpoints: known}
	if diff, err := p.To(context.Background(), 4); diff != nil || err != nil || !slices.Equal(p.Identical, []uint64{1, 2}) {
		t.Errorf("met %v, want 1 and 2; %+v, %v", p.Identical, diff, err)
	}
	known[2] = known[1]
	p = &Replay{Log: p.Log, Run: recomputer(t, task), Checkpoints: known}
	diff, err := p.To(context.Background(), 4)
	if err != nil || diff == nil || diff.Step != 2 || !strings.Contains(diff.Lines[0], fmt.Sprintf("differs from its checkpoint: SHA-256 %x", known[1]())) {
		t.Errorf("%+v, %v", diff, err)
	}
}
