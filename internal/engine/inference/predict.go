// Package inference runs a trained model on samples: predictions, the most probable classes, and generated text. It works on
// numbers; package infer adds the preprocessing of raw input.
package inference

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Predictor is a trained model, without the data set that it was trained on.
type Predictor struct {
	Model *nn.Model

	params  []float32
	micro   int
	loss    string
	target  nn.Target
	outputs []PredictedOutput
	spaces  sync.Pool // of workspaces for micro samples, between calls
	spec    nn.Spec
	text    *dataset.Windows // nil for a model that doesn't continue texts
}

// NewPredictor builds the model of a checkpoint for samples of the given shape.
func NewPredictor(snap *checkpoint.Snapshot, input []int) (*Predictor, error) {
	m, err := job.Restore(snap.Job)
	if err != nil {
		return nil, fmt.Errorf("the job in the checkpoint: %w", err)
	}
	about, err := dataset.DecodePreprocessing(snap.Data)
	if err != nil {
		return nil, fmt.Errorf("the preprocessing in the checkpoint: %w", err)
	}
	info := dataset.Info{Input: input}
	if about != nil {
		info.Inputs, info.Labels = about.Inputs, about.Labels
	}
	spec, err := m.NetworkFor(info)
	if err != nil {
		return nil, err
	}
	labels, err := labelsOf(spec, input, about != nil && about.Sequence)
	if err != nil {
		return nil, fmt.Errorf("samples of shape %v: %w", input, err)
	}
	model, err := nn.Build(spec, input, labels)
	if err != nil {
		return nil, fmt.Errorf("samples of shape %v: %w", input, err)
	}
	p := &Predictor{Model: model, micro: samplesTogether(model, m.Batch.Microbatch), loss: m.Loss, target: labels, params: make([]float32, model.NumParams())}
	p.outputs = outputsOf(model, m.Outputs, info.Labels)
	if p.spec = spec; about != nil && about.Preprocess != nil {
		p.text = about.Preprocess.Windows
	}
	if err := tensors.Copy(tensors.Of(model, "", p.params), snap.Model); err != nil {
		return nil, fmt.Errorf("samples of shape %v do not fit the model in the checkpoint: %w", input, err)
	}
	return p, nil
}

// OfTask returns the model of a task with the given parameters of all layers, which it shares. It can't generate text.
func OfTask(t *task.Task, params []float32) *Predictor {
	return &Predictor{
		Model: t.Model, params: params, micro: t.Plan.Micro, loss: t.Job.Loss,
		outputs: outputsOf(t.Model, t.Job.Outputs, t.Train.Info().Labels),
	}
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
	if err == nil && spec.Loss == "sparse_categorical_crossentropy" {
		return nn.Target{Len: 1, Classes: width}, nil
	}
	return nn.Target{Len: width}, err
}

// Predict returns the model's outputs [n, Model.OutputLen] for samples x [n, Model.InputLen]. The
// error names a sample that the model can't take, or says that x has another length.
//
// Microbatches are distributed over one goroutine per core. Each output is a function of its sample alone.
func (p *Predictor) Predict(ctx context.Context, x []float32) ([]float32, error) {
	m, params, micro := p.Model, p.params, p.micro
	if err := checkPredict(m, params, x); err != nil {
		return nil, err
	}
	in, out := m.InputLen(), m.OutputLen()
	n := len(x) / in
	y := make([]float32, n*out)
	workers := min(runtime.GOMAXPROCS(0), (n+micro-1)/micro)
	g, ctx := errgroup.WithContext(ctx)
	for rank := range workers {
		g.Go(func() error {
			var w *nn.Workspace
			if n >= micro {
				w, _ = p.spaces.Get().(*nn.Workspace)
			}
			if w == nil {
				w = m.NewPredictionWorkspace(min(micro, n))
			}
			w.Cancelled = func() bool { return ctx.Err() != nil }
			for lo := rank * micro; lo < n; lo += workers * micro {
				hi := min(lo+micro, n)
				got := w.Forward(params, &nn.Batch{N: hi - lo, X: x[lo*in : hi*in]}, nn.Key{}, false)
				if w.Aborted() {
					return context.Cause(ctx)
				}
				copy(y[lo*out:hi*out], got)
			}
			if n >= micro {
				p.spaces.Put(w)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return y, nil
}

// Choice is a class and its probability.
type Choice struct {
	Class       int
	Probability float32
}

// Choices returns the k most probable classes of a sample, the most probable first. out is the
// model's output for the sample. The result is nil if the model isn't a classifier, has several outputs (see Outputs), or has a class
// for each step (see Steps).
func (p *Predictor) Choices(out []float32, k int) []Choice {
	if p.target.Sequence {
		return nil
	}
	return choices(p.loss, out, k)
}

func choices(loss string, out []float32, k int) []Choice {
	all := probabilities(loss, out)
	// NaN compares less than any number, so it comes last.
	slices.SortStableFunc(all, func(a, b Choice) int { return cmp.Compare(b.Probability, a.Probability) })
	return all[:min(k, len(all))]
}

// probabilities returns all classes in order. out is what a model with a loss has returned.
func probabilities(loss string, out []float32) (all []Choice) {
	switch loss {
	case "sparse_categorical_crossentropy", "categorical_crossentropy":
		for i, v := range out {
			all = append(all, Choice{i, v})
		}
	case "binary_crossentropy":
		if len(out) == 1 { // several outputs are independent labels
			all = []Choice{{0, 1 - out[0]}, {1, out[0]}}
		}
	}
	return all
}

// checkPredict returns an error if a model can't be applied to x with these parameters.
func checkPredict(m *nn.Model, params, x []float32) error {
	if len(params) != m.NumParams() {
		return fmt.Errorf("predict: there are %d parameters, want the model's %d", len(params), m.NumParams())
	}
	in := m.InputLen()
	if len(x)%in != 0 {
		return fmt.Errorf("predict: there are %d numbers, want a multiple of the %d that a sample has", len(x), in)
	}
	for i := range len(x) / in {
		if err := m.CheckInput(x[i*in : (i+1)*in]); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
	}
	return nil
}

// samplesTogether returns how many samples to predict together: at most a microbatch, and fewer if training would take more than
// 128 MB for them. Outputs that don't stay in the cache, and new memory, cost more than a network gains from many large images at once.
func samplesTogether(m *nn.Model, micro int) int {
	sample := int64(1)
	for _, r := range m.Summary() {
		sample += r.Memory
	}
	return int(max(1, min(int64(micro), 128<<20/sample)))
}
