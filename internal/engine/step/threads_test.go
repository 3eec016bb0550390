package step

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// wideJobs have one microbatch a step, and layers that are large enough for other code: gradients in bands, small images that are
// computed together, several cache lines of channels.
var wideJobs = map[string]string{
	"bands": `data: {synthetic: {samples: 12, test_samples: 1, features: 500, classes: 3}}
model: [{dense: {units: 300, activation: relu}}, layer_normalization, {dense: {units: 3, activation: softmax}}]
batch: {global: 12, microbatch: 12}
`,
	"images": `data: {synthetic: {samples: 10, test_samples: 1, features: 192, classes: 3}}
model:
  - reshape: {target_shape: [8, 8, 3]}
  - conv2d: {filters: 40, kernel_size: 3, padding: same, activation: relu}
  - max_pooling2d
  - batch_normalization
  - activation: {kind: gelu}
  - depthwise_conv2d: {kernel_size: 3, padding: same, depth_multiplier: 2}
  - batch_normalization
  - activation: {kind: relu}
  - conv2d: {filters: 96, kernel_size: 3, padding: same}
  - batch_normalization
  - conv2d: {filters: 80, kernel_size: 3, activation: relu}
  - max_pooling2d
  - flatten
  - dense: {units: 3, activation: softmax}
batch: {global: 10, microbatch: 10}
`,
	"sequences": `data: {synthetic: {samples: 20, test_samples: 1, features: 15, classes: 3, vocabulary: 11}}
model:
  - embedding: {input_dim: 11, output_dim: 72, mask_zero: true}
  - transformer_decoder: {intermediate_dim: 40, num_heads: 6, num_key_value_heads: 3, rotary: 100, dropout: 0.1}
  - gru: {units: 20, return_sequences: true, dropout: 0.2, recurrent_dropout: 0.1}
  - lstm: {units: 20, dropout: 0.2, recurrent_dropout: 0.1}
  - dense: {units: 3, activation: softmax}
batch: {global: 20, microbatch: 20}
`,
	"cells": `data: {synthetic: {samples: 20, test_samples: 1, features: 15, classes: 3, vocabulary: 11}}
definitions: keras
numerics: 11
model:
  - embedding: {input_dim: 11, output_dim: 18, mask_zero: true}
  - gru: {units: 20, activation: swish, return_sequences: true, dropout: 0.2, recurrent_dropout: 0.1}
  - lstm: {units: 20, activation: relu, return_sequences: true, dropout: 0.2, recurrent_dropout: 0.1}
  - simple_rnn: {units: 20, dropout: 0.2, recurrent_dropout: 0.1}
  - dense: {units: 3, activation: softmax}
batch: {global: 20, microbatch: 20}
`,
	"sync": `data: {synthetic: {samples: 24, test_samples: 1, features: 500, classes: 3}}
model: [{dense: {units: 150, activation: relu}}, {dense: {units: 3, activation: softmax}}]
batch: {global: 12, microbatch: 6}
sync: {virtual_workers: 2, local_steps: 2}
`,
}

// crowd is a kernel.Team that divides all work among three threads, none of which is the caller's. With a real team, the caller
// often has done small parts before another thread is there.
type crowd struct{ scratches sync.Pool }

func (*crowd) Threads(kernel.Cost) int { return 3 }

func (c *crowd) Run(_ *kernel.Scratch, _, parts int, do func(s *kernel.Scratch, part int)) {
	backwards(parts, func(i int) {
		s := c.scratches.Get().(*kernel.Scratch)
		defer c.scratches.Put(s)
		do(s, i)
	})
}

// Every loop is divided here, however small it is, as if each thread had a CPU.
func TestThreadsThatShareMicrobatchesChangeNoBit(t *testing.T) {
	files := testJobs()
	for name, text := range wideJobs {
		if !testing.Short() { // an emulator takes minutes
			files = append(files, testjobs.File{Name: name, Text: []byte(text + "loss: sparse_categorical_crossentropy\nepochs: 2\n")})
		}
	}
	helpers := &crowd{sync.Pool{New: func() any { return new(kernel.Scratch) }}}
	for i, f := range files {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			task := testTask(t, f)
			fit := func(threads int, others kernel.Team) [32]byte {
				e := NewEngine(task, min(threads, task.Plan.MaxMicrobatches()))
				r := soloOn(newPool(e, team.Config{Threads: threads, CPUs: threads, LeastCost: 1, NoSpin: threads > 2}), task.Start())
				defer r.Close()
				for _, w := range e.workers {
					w.current.shareAfter, w.prefetch.buffer.shareAfter = 0, 0
					if threads == 3 {
						w.prefetch.minCost, w.prefetch.hasCPU = 0, true
					}
				}
				w := e.workers[0]
				if others != nil {
					w.ws.ShareWith(others)
					w.scratch.ShareWith(others)
				}
				fitted := must(r.fit(t.Context(), nil))(t)
				return fitted.State
			}
			states := [][32]byte{fit(1, nil), fit(3, nil), fit(1, helpers)}
			if longtest.Enabled() {
				states = append(states, fit(2, nil), fit([]int{8, 64}[i%2], nil))
			}
			if len(slices.Compact(slices.Clone(states))) != 1 {
				t.Errorf("with 1 and 3 threads, with all parts on other threads, and with 2 and many threads, the states are %x", states)
			}
		})
	}
}

func TestThreadsThatShareLoadingReportTheFirstBrokenSample(t *testing.T) {
	task := layerTask(t, []job.Section{nn.NewFlatten(), nn.NewDense(3, "softmax")})
	threads := team.New(team.Config{Threads: 3, CPUs: 3, NoSpin: true})
	defer threads.Close()
	s, mb := newSamples(task), microbatch{kind: Update, step: 0, index: 0}
	s.shareAfter = 0
	s.helpers.Store(threads.Submitter(0))
	s.plan(mb)
	s.data = brokenSamples{s.data, s.indices[2:]}
	for range 20 {
		if err := s.load(mb); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("sample %d: ", s.indices[2])) {
			t.Fatalf("samples %v are broken, and the error is %v", s.indices[2:], err)
		}
	}
}

// brokenSamples is a dataset some of whose samples can't be read.
type brokenSamples struct {
	dataset.Dataset
	broken []int
}

func (b brokenSamples) Read(i int, x, y []float32) (uint64, error) {
	if slices.Contains(b.broken, i) {
		return 0, errors.New("corrupt")
	}
	return b.Dataset.Read(i, x, y)
}
