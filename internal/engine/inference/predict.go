// Package inference runs a trained model on preprocessed samples: it computes outputs, ranks classes, and generates text.
// Package infer adds the preprocessing of raw input.
package inference

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Predictor is a trained model, without its training data. It is safe for concurrent use.
type Predictor struct {
	Model *nn.Model

	params  []float32
	micro   int
	target  nn.Target
	outputs []recipe.Output // one for each objective of the job
	spaces  sync.Pool       // of *workspace, reused between calls
	spec    nn.Spec
	text    *dataset.Windows // nil unless the model is a language model
	window  int              // the tokens of its context

	sampleBytes int64 // of a forward pass, for each sample
}

// NewPredictor builds the model of a checkpoint for samples of the given shape. The model is frozen and shares the checkpoint's memory.
func NewPredictor(snap *checkpoint.Snapshot, input []int) (*Predictor, error) {
	return Build(snap, input, true)
}

// Build is NewPredictor if frozen is set. Otherwise the model has the parameter vector that it has in training, and a copy of the values.
func Build(snap *checkpoint.Snapshot, input []int, frozen bool) (*Predictor, error) {
	m, err := job.Restore(snap.Job)
	if err != nil {
		return nil, fmt.Errorf("the job in the checkpoint: %w", err)
	}
	pre, err := dataset.DecodePreprocessing(snap.Data)
	if err != nil {
		return nil, fmt.Errorf("the preprocessing in the checkpoint: %w", err)
	}
	info := recipe.Samples(m, pre)
	info.Input = input
	spec, err := m.NetworkFor(info)
	if err != nil {
		return nil, err
	}
	spec.Frozen, spec.HoldFrozen = frozen, frozen
	labels, err := labelsOf(spec, input, info.Sequence)
	if err != nil {
		return nil, fmt.Errorf("samples of shape %v: %w", input, err)
	}
	build := func(spec nn.Spec) (*nn.Model, error) { return nn.Build(spec, input, labels) }
	model, err := build(spec)
	if err != nil {
		return nil, fmt.Errorf("samples of shape %v: %w", input, err)
	}
	p := &Predictor{Model: model, micro: microbatchSize(model, m.Batch.Microbatch), target: labels, sampleBytes: sampleBytes(model)}
	info.Target = labels.Len
	p.outputs = recipe.Outputs(m, info, model)
	for i, objective := range m.Objectives() {
		o := &p.outputs[i]
		if o.Decision, err = objective.Decision(o.Label.ClassNames); err != nil {
			return nil, err
		}
	}
	if p.Model, p.params, err = tensors.Load(model, spec, build, snap.Model); err != nil {
		return nil, fmt.Errorf("samples of shape %v are incompatible with the model in the checkpoint: %w", input, err)
	}
	if pre != nil && pre.Preprocess != nil && pre.Preprocess.Windows != nil {
		p.setLanguage(m, spec, pre.Preprocess.Windows)
	}
	return p, nil
}

// setLanguage keeps what Generate needs to build a decoder, which shares the tensors that the model holds.
func (p *Predictor) setLanguage(m *job.Maths, spec nn.Spec, text *dataset.Windows) {
	spec.Frozen, spec.HoldFrozen, spec.HeldBy = p.Model.NumParams() == 0, len(p.Model.HeldTensors()) > 0, p.Model
	p.spec, p.text, p.window = spec, text, family.ContextOf(m, text)
}

// OfTask returns the model of a task with the given parameters of all layers, which it shares.
func OfTask(t *task.Task, params []float32) *Predictor {
	info := t.Train.Info()
	p := &Predictor{Model: t.Model, params: params, micro: t.Plan.Micro, target: nn.Target{Len: info.Target, Classes: info.Classes, Sequence: info.Sequence}}
	p.outputs, p.sampleBytes = t.Outputs(), sampleBytes(t.Model)
	if pre := info.Preprocess; pre != nil && pre.Windows != nil {
		spec, _ := t.Job.NetworkFor(info) // the task was built from it
		p.setLanguage(&t.Job.Maths, spec, pre.Windows)
	}
	return p
}

// labelsOf returns the shape of the labels that a model was trained with.
func labelsOf(spec nn.Spec, input []int, sequence bool) (nn.Target, error) {
	if len(spec.Outputs) > 0 {
		all := nn.Target{}
		for _, o := range spec.Outputs {
			all.Len += o.Target.Len
		}
		return all, nil
	}
	if sequence {
		shape, err := spec.OutputShape(input)
		if err != nil {
			return nn.Target{}, err
		}
		last := len(shape) - 1
		return nn.Target{Len: dataset.Info{Input: shape[:last]}.InputLen(), Classes: shape[last], Sequence: true}, nil
	}
	width, err := spec.OutputLen(input)
	if err == nil && nn.LossOf(spec.Loss).Labels == nn.ClassLabels {
		return nn.Target{Len: 1, Classes: width}, nil
	}
	return nn.Target{Len: width}, err
}

// Predict returns the model's outputs [n, Model.OutputLen] for samples x [n, Model.InputLen]. It fails if
// a sample is invalid for the model, or if the length of x is not a multiple of the input length.
//
// Microbatches are distributed over one goroutine per core, as far as memory allows. Each output depends only on its own sample.
func (p *Predictor) Predict(ctx context.Context, x []float32) ([]float32, error) {
	if err := checkPredict(p.Model, p.params, x); err != nil {
		return nil, err
	}
	return p.PredictValid(ctx, x, runtime.GOMAXPROCS(0))
}

// PredictValid is Predict on at most so many threads, for samples that have passed Model.CheckInput.
func (p *Predictor) PredictValid(ctx context.Context, x []float32, threads int) ([]float32, error) {
	m, params := p.Model, p.params
	in, out := m.InputLen(), m.OutputLen()
	n := len(x) / in
	y := make([]float32, n*out)
	workers, micro := p.fitPredictions(min(threads, (n+p.micro-1)/p.micro), min(p.micro, n), processMemory.spare)
	err := parallel.Workers(ctx, workers, func(ctx context.Context, rank int) error {
		w := p.workspaceFor(min(p.micro, n))
		w.Cancelled = func() bool { return ctx.Err() != nil }
		for lo := rank * micro; lo < n; lo += workers * micro {
			hi := min(lo+micro, n)
			got := w.Forward(params, &nn.Batch{N: hi - lo, X: x[lo*in : hi*in]}, nn.Key{}, false)
			if w.Aborted() {
				return context.Cause(ctx)
			}
			copy(y[lo*out:hi*out], got)
		}
		p.spaces.Put(w)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return y, nil
}

// A workspace has room for some samples.
type workspace struct {
	*nn.Workspace
	samples int
}

// workspaceFor returns a workspace for at least n samples. Building one may take far longer than predicting a sample.
func (p *Predictor) workspaceFor(n int) *workspace {
	if w, ok := p.spaces.Get().(*workspace); ok && w.samples >= n {
		return w
	}
	return &workspace{p.Model.NewPredictionWorkspace(n), n}
}

// checkPredict returns an error if params or x are invalid for a model.
func checkPredict(m *nn.Model, params, x []float32) error {
	if len(params) != m.NumParams() {
		return fmt.Errorf("predict: got %d parameters, but the model has %d", len(params), m.NumParams())
	}
	in := m.InputLen()
	if len(x)%in != 0 {
		return fmt.Errorf("predict: got %d values, which is not a multiple of the input length, %d", len(x), in)
	}
	for i := range len(x) / in {
		if err := m.CheckInput(x[i*in : (i+1)*in]); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
	}
	return nil
}

// Limits of BatchSize.
const (
	MaxBatchSamples = 1024
	maxBatchValues  = 16 << 20 // input values, 4 bytes each
)

// BatchSize returns the number of samples to pass to Predict at a time, so that memory use is bounded however many there are.
func (p *Predictor) BatchSize() int {
	return max(1, min(MaxBatchSamples, maxBatchValues/p.Model.InputLen()))
}

// microbatchSize returns the number of samples in one forward pass: at most the job's microbatch, and fewer if training on them
// would need more than 128 MB. For large images, cache misses and allocation cost more than batching saves.
func microbatchSize(m *nn.Model, micro int) int {
	sample := int64(1)
	for _, r := range m.Summary() {
		sample += r.Memory
	}
	return int(max(1, min(int64(micro), 128<<20/sample)))
}
