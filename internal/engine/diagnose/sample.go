package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/shard"
)

// Limits on what is read and computed.
const (
	maxSamples = 100_000 // of a split, for a baseline
	fewSamples = 1000    // for everything else
	minSamples = 64      // however large they are
	maxValues  = 1 << 23 // of all samples that are drawn from a split
	maxFLOPs   = 1e10    // of the forward passes over them
)

// SampleBytes is the most memory of the samples that Assess draws: from the training set, and from the assessed split.
const SampleBytes = 2 * 4 * maxValues

// sample is a subset of a dataset in memory. Any prefix of it is a random subset too, unless the dataset is remote.
type sample struct {
	nn.Batch
	from    dataset.Dataset
	indices []int
	weighed []float64 // the weight of each sample; nil if they have none
}

// draw reads up to n samples, always the same ones. From remote packed data it reads the first samples, which share a
// few blocks.
func draw(ctx context.Context, t *task.Task, d dataset.Dataset, n int) (*sample, error) {
	nx, ny := t.Model.InputLen(), d.Info().Target
	n = min(n, d.Len(), max(minSamples, maxValues/(nx+ny)))
	s := &sample{from: d}
	wanted := split.Permutation(0, 0, n)
	if !dataset.Remote(d) {
		wanted = shard.Plan{N: d.Len(), Global: n, Micro: n}.Samples(0, 0, nil)
	}
	var err error
	if s.indices, err = supply.Of(d).Representatives(ctx, wanted); err != nil {
		return nil, err
	}
	n = len(s.indices)
	s.Batch = nn.Batch{N: n, X: make([]float32, n*nx), Y: make([]float32, n*ny), IDs: make([]uint64, n)}
	weights := dataset.Weights(d)
	if weights != nil {
		s.weighed = make([]float64, n)
	}
	stored := split.Permutation(0, 0, n) // the order of the dataset, in which a small cache loads each block once
	slices.SortFunc(stored, func(i, k int) int { return cmp.Compare(s.indices[i], s.indices[k]) })
	for _, i := range stored {
		if s.IDs[i], err = dataset.ReadContext(ctx, d, s.indices[i], s.x(i), s.y(i)); err == nil {
			err = cmp.Or(ctx.Err(), t.CheckSample(s.x(i), s.y(i)))
		}
		if err != nil {
			return nil, fmt.Errorf("dataset %s: sample %d: %w", diag.DataName(d.Info().Name), s.indices[i], err)
		}
		if weights != nil {
			s.weighed[i] = float64(weights.Weight(s.indices[i]))
		}
	}
	return s, nil
}

func (s *sample) x(i int) []float32 { return rows(s.X, len(s.IDs), i, i+1) }
func (s *sample) y(i int) []float32 { return rows(s.Y, len(s.IDs), i, i+1) }

// batch returns samples [lo, hi) with their labels.
func (s *sample) batch(lo, hi int) *nn.Batch {
	n := len(s.IDs)
	return &nn.Batch{N: hi - lo, X: rows(s.X, n, lo, hi), Y: rows(s.Y, n, lo, hi), IDs: s.IDs[lo:hi]}
}

func (s *sample) weight(i int) float64 {
	if s.weighed == nil {
		return 1
	}
	return s.weighed[i]
}

// weights returns the weights of the samples, or nil if they have none.
func (s *sample) weights() confidence.Weights {
	if s.weighed == nil {
		return nil
	}
	return s.weighed[:s.N]
}

// rows returns rows [lo, hi) of a matrix with n rows.
func rows(matrix []float32, n, lo, hi int) []float32 {
	width := len(matrix) / n
	return matrix[lo*width : hi*width]
}

// first returns up to n of the samples. It shares their memory.
func (s *sample) first(n int) *sample {
	few := *s
	few.N = min(n, s.N)
	return &few
}

// affordable returns the number of samples that the model may be run on. A sequence counts for as many samples as it has labels.
func affordable(t *task.Task) int {
	least := minSamples
	if info := t.Train.Info(); info.Sequence {
		least = max(2, minSamples/info.Target)
	}
	return max(least, int(min(maxFLOPs/sampleFLOPs(t), maxSamples)))
}

// sampleFLOPs returns the operations of a forward pass over one sample without padding, at least 1.
func sampleFLOPs(t *task.Task) int64 {
	flops := int64(1)
	for _, layer := range t.Model.Summary() {
		flops += layer.FLOPs
	}
	return flops
}

// modelError runs the model on the samples and returns the error of an output.
func (s Subject) modelError(ctx context.Context, o output, of *sample, training bool) (float64, error) {
	answers := make([][]float32, of.N)
	if err := s.predict(ctx, of, training, func(i int, p []float32) { answers[i] = o.Predicted(o.Of(p)) }); err != nil {
		return 0, err
	}
	return o.error(of, func(i int) []float32 { return answers[i] }), nil
}

// predict runs the model on the samples, in microbatches as in training, and passes its output for each sample to use.
func (s Subject) predict(ctx context.Context, of *sample, training bool, use func(i int, p []float32)) error {
	m, micro, workspace := s.Task.Model, min(s.Task.Plan.Micro, of.N), (*nn.Model).NewPredictionWorkspace
	if training {
		workspace = (*nn.Model).NewWorkspace
	}
	w := workspace(m, micro)
	w.Cancelled = func() bool { return ctx.Err() != nil }
	for lo := 0; lo < of.N; lo += micro {
		hi := min(lo+micro, of.N)
		out := w.Forward(s.Params, &nn.Batch{N: hi - lo, X: rows(of.X, len(of.IDs), lo, hi), IDs: of.IDs[lo:hi]}, nn.Key{}, training)
		if out == nil {
			return context.Cause(ctx)
		}
		for i := lo; i < hi; i++ {
			use(i, rows(out, hi-lo, i-lo, i-lo+1))
		}
	}
	return nil
}
