package evaluate

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/recipe"
)

// model implements recipe.Model for one output of a set that is loaded.
type model struct {
	*set
	samples []int // indices in data
	output  recipe.Output
	labelAt int // where the output's part begins in a label

	mistakes *mistakes  // sees each prediction; may be nil
	answers  *generator // set by evaluation.generate
	origins  *origins   // nil unless the answers are listed
}

func (m model) Len() int { return len(m.samples) }

// Samples replaces the labels of the time steps that the model masks by dataset.Padding.
func (m model) Samples(ctx context.Context, visit func(x, label []float32)) error {
	info, masked := m.data.Info(), m.task.Model.Paddings()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	label := y[m.labelAt:][:m.output.Label.Len]
	for _, i := range m.samples {
		if _, err := dataset.ReadContext(ctx, m.data, i, x, y); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		if err := m.task.CheckSample(x, y); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		if m.output.ClassSteps() == len(x) {
			width := len(label) / len(x)
			for j := range label {
				if slices.Contains(masked, int(x[j/width])) {
					label[j] = dataset.Padding
				}
			}
		}
		visit(x, label)
	}
	return ctx.Err()
}

func (m model) Predict(ctx context.Context, visit func(x, label, values []float32)) error {
	p := m.predictor()
	nx, ny, width := p.Model.InputLen(), m.output.Label.Len, p.Model.OutputLen()
	var xs, labels []float32
	batch, done := m, 0
	size := min(p.BatchSize(), 2*runtime.GOMAXPROCS(0)*m.task.Plan.Micro) // progress is reported only between batches
	m.report("scoring", "records", 0, len(m.samples))
	for batch.samples = range slices.Chunk(m.samples, size) {
		xs, labels = xs[:0], labels[:0]
		err := batch.Samples(ctx, func(x, label []float32) {
			xs = append(xs, x...)
			labels = append(labels, label...)
		})
		if err != nil {
			return err
		}
		out, err := p.Predict(ctx, xs)
		if err != nil {
			return err
		}
		for i, sample := range batch.samples {
			x, label := xs[i*nx:][:nx], labels[i*ny:][:ny]
			m.mistakes.add(sample, x, label, out[i*width:][:width])
			visit(x, label, m.output.Of(out[i*width:]))
		}
		done += len(batch.samples)
		m.report("scoring", "records", done, len(m.samples))
	}
	return nil
}

func (m model) Continues(i int) bool { return i < len(m.samples) && m.continues(m.samples[i]) }

func (m model) Training(ctx context.Context, visit func(x, label []float32)) error {
	m, err := m.onTrainingSet(ctx)
	if err != nil {
		return err
	}
	return m.Samples(ctx, visit)
}

func (m model) TrainingWeights(ctx context.Context) (confidence.Weights, error) {
	if dataset.Weights(m.task.Train) == nil {
		return nil, nil
	}
	m, err := m.onTrainingSet(ctx)
	if err != nil {
		return nil, err
	}
	return m.Weights(ctx)
}

// onTrainingSet returns the model with evenly spaced training samples. Of a remote dataset it has the first samples,
// which share a few blocks.
func (m model) onTrainingSet(ctx context.Context) (_ model, err error) {
	const minSamples, maxSamples, maxValues = 64, 100_000, 1 << 22
	all := m.task.Train
	n := min(all.Len(), maxSamples, max(minSamples, maxValues/(all.Info().InputLen()+all.Info().Target)))
	among := all.Len()
	if dataset.Remote(all) {
		among = n
	}
	m.set, m.samples = &set{task: m.task, data: all}, make([]int, n)
	for i := range n {
		m.samples[i] = i * among / n
	}
	m.samples, err = supply.Of(all).Representatives(ctx, m.samples)
	return m, err
}

func (m model) Forecasts(ctx context.Context) ([]recipe.Forecast, error) {
	all, err := m.task.Forecasts(ctx, m.data, m.samples)
	for _, f := range all {
		for i, label := range f.Labels {
			if label != nil {
				f.Labels[i] = label[m.labelAt:][:m.output.Label.Len]
			}
		}
	}
	return all, err
}

func (m model) Losses(ctx context.Context) (losses []float64, err error) {
	penalty := m.task.Model.Penalty(m.params)
	for _, i := range m.samples {
		e, err := m.task.Evaluate(ctx, m.params, dataset.Slice(m.data, i, i+1))
		if err != nil {
			return nil, err
		}
		losses = append(losses, float64(e.Scalars[0])-penalty)
		m.report("scoring", "records", len(losses), len(m.samples))
	}
	return losses, nil
}

func (m model) Weights(ctx context.Context) (confidence.Weights, error) {
	weighted := dataset.Weights(m.data)
	if weighted == nil {
		return nil, nil
	}
	all := make(confidence.Weights, len(m.samples))
	for k, i := range m.samples {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if all[k] = float64(weighted.Weight(i)); math.IsNaN(all[k]) {
			m.samples = []int{i}
			err := m.Samples(ctx, func(_, _ []float32) {}) // it names the cause
			return nil, cmp.Or(err, fmt.Errorf("sample %d: its weight could not be read", i))
		}
	}
	return all, nil
}

// Generate returns the answers that evaluation.generate has generated for the requests.
func (m model) Generate(_ context.Context, requests []recipe.Request) (answers []recipe.Completion, err error) {
	for _, r := range requests {
		answers = append(answers, m.answers.to(m.set, r))
	}
	return answers, nil
}
