package samples

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// panel holds the samples of a task on which the model of each epoch is run.
type panel struct {
	task     *train.Task
	data     dataset.Dataset
	part     string               // observe.Validation or observe.Training
	previews []observe.Prediction // previews of the shown samples, which are the same in all epochs
	shown    []int                // their indices
	counted  []int                // those in the confusion matrix
	batch    int                  // samples that are predicted together
	examples []recipe.Example     // for chats, the prompt of each preview
	askedIDs bool                 // see Recorder.addIDs
}

// newPanel chooses the samples. first is the model's first output, or nil for chats.
func newPanel(ctx context.Context, t *train.Task, first *output) (*panel, error) {
	p := &panel{task: t, data: t.Validation, part: observe.Validation, batch: batchOf(t)}
	if p.data == nil {
		p.data, p.part = t.Train, observe.Training
	}
	if first == nil {
		return p, p.choosePrompts(ctx)
	}
	if t.Plan.Shards != nil && dataset.Remote(t.Train) { // scattered samples would make each node download all shards
		p.data = dataset.Slice(p.data, 0, min(p.data.Len(), drawn))
	}
	all, err := candidates(ctx, p.data, first)
	if err != nil {
		return nil, err
	}
	p.shown = choose(all, shown)
	if n := countedOf(p.data.Len(), operationsOf(t)); n > 0 {
		if p.counted, err = readable(ctx, p.data, n); err != nil {
			return nil, err
		}
	}
	info := p.data.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	for _, i := range p.shown {
		if _, err := dataset.ReadContext(ctx, p.data, i, x, y); err != nil {
			return nil, err
		}
		s := observe.Prediction{Sample: strconv.Itoa(i)}
		s.Picture, s.Text = preview(info, x)
		p.previews = append(p.previews, s)
	}
	return p, nil
}

// ask runs the model on some samples, and calls use with the input, the output and the label of each.
func (p *panel) ask(ctx context.Context, m *train.Predictor, indices []int, use func(i int, x, out, y []float32)) error {
	info, width := p.data.Info(), m.Model.OutputLen()
	in, label := info.InputLen(), info.Target
	x, y := make([]float32, p.batch*in), make([]float32, p.batch*label)
	done := 0
	for some := range slices.Chunk(indices, p.batch) {
		for k, i := range some {
			if _, err := dataset.ReadContext(ctx, p.data, i, x[k*in:(k+1)*in], y[k*label:(k+1)*label]); err != nil {
				return fmt.Errorf("sample %d: %w", i, err)
			}
		}
		out, err := m.Predict(ctx, x[:len(some)*in])
		if err != nil {
			return err
		}
		for k := range some {
			use(done+k, x[k*in:(k+1)*in], out[k*width:(k+1)*width], y[k*label:(k+1)*label])
		}
		done += len(some)
	}
	return nil
}

// predictions returns a model's predictions for the shown samples.
func (p *panel) predictions(ctx context.Context, m *train.Predictor) (*observe.Predictions, error) {
	if isChats(p.task) {
		return p.answers(ctx, *bridge.Of(m))
	}
	outputs := outputsOf(p.task, m)
	all := &observe.Predictions{Part: p.part, Samples: slices.Clone(p.previews)}
	err := p.ask(ctx, m, p.shown, func(i int, x, out, y []float32) {
		s := &all.Samples[i]
		if o := outputs[0]; o.Kind == recipe.Entities {
			markEntities(s, o.Tagging(x, y, o.Of(out)))
			return
		}
		first := outputs[0].answer(out, y)
		s.Name, s.Label, s.Output, s.Right = first.Name, first.Label, first.Output, first.Right
		for _, o := range outputs[1:] {
			s.Others = append(s.Others, o.answer(out, y))
		}
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}
