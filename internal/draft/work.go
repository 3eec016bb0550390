package draft

import (
	"context"
	"errors"
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// measuredForMachines returns the text of a job for files, with the batch and sync sections for the machines. It builds the model,
// without weights.
func (r Request) measuredForMachines(ctx context.Context, text string, samples int) (string, error) {
	if r.Machines == 1 {
		return text, nil
	}
	text, err := r.Settings.Apply(text)
	if err != nil {
		return "", err
	}
	j, err := job.Parse("the new job", []byte(text))
	if err != nil {
		return "", err
	}
	train, test, err := task.OpenData(ctx, j, r.Env)
	if err != nil {
		return "", err
	}
	work := Work{Samples: samples}
	t, err := task.New(j, train, test)
	if err == nil {
		err = measureWork(ctx, t, &work)
	}
	if err := errors.Join(err, dataset.Close(train, test)); err != nil {
		return "", err
	}
	return ForMachines(text, work, r.Machines)
}

// measureWork sets the costs of a task. If its model skips padding, it counts the tokens of some samples.
func measureWork(ctx context.Context, t *task.Task, w *Work) error {
	const counted = 512
	m := t.Trained
	w.Params = m.NumParams()
	for _, layer := range m.Summary() {
		w.FLOPs += float64(layer.FLOPs)
	}
	if t.Job.Lora != nil { // the backward pass has no gradients of the frozen weights
		w.FLOPs *= 2
	} else {
		w.FLOPs *= 3
	}
	if !m.SkipsPadding() {
		return nil
	}
	x, y := make([]float32, m.InputLen()), make([]float32, m.TargetLen())
	n, sum, squares := min(counted, t.Train.Len()), 0.0, 0.0
	for i := range n {
		if _, err := dataset.ReadContext(ctx, t.Train, i*t.Train.Len()/n, x, y); err != nil {
			return err
		}
		tokens := float64(max(1, m.Tokens(x)))
		sum += tokens
		squares += float64(tokens * tokens)
	}
	mean := sum / float64(n)
	w.FLOPs *= mean / float64(len(x))
	w.Spread = math.Sqrt(max(0, squares/float64(n)-float64(mean*mean))) / mean
	return nil
}
