package draft

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
)

// A larger microbatch shares a prefix among more samples, but needs more memory and leaves work for fewer threads and
// nodes.
const (
	maxSharingMicrobatch = 32
	worthSharing         = 1.25 // the speedup for which it grows
	worthIdling          = 2    // the same in a long run, which could use eight machines instead
)

// measuredForMachines returns the text of a job for files, with the batch and sync sections that suit its samples and
// the machines. It builds the model, without weights.
func (r Request) measuredForMachines(ctx context.Context, f firstJob) (string, error) {
	mayShare := f.Info.Padded && f.Info.Sequence
	if r.Machines == 1 && !mayShare {
		return f.String(), nil
	}
	_, j, err := r.withSettings(f.String())
	if err != nil {
		return "", err
	}
	train, test, err := task.OpenData(ctx, j, r.Env)
	if err != nil {
		return "", err
	}
	t, err := task.New(j, train, test)
	if err == nil {
		err = r.fitBatch(ctx, &f, t)
	}
	return f.String(), errors.Join(err, dataset.Close(train, test))
}

// fitBatch sets the batch of f for one machine, and from it the layout for several. t is the task of f.
func (r Request) fitBatch(ctx context.Context, f *firstJob, t *task.Task) error {
	j := withoutValidation(t)
	if t.Trained.SharesPrefixes() {
		size, err := sharingMicrobatch(ctx, t)
		if err != nil {
			return err
		}
		if f.Shared = size > j.Batch.Microbatch; f.Shared {
			j.Batch.Microbatch = size
			if j.Optimizer.Kind() == recipe.WhitenedMuon && r.Settings[BatchSize] == "" {
				j.Batch.Global = recipe.LargeBatch(j.Batch.Global, size, t.Train.Len(), j.Epochs)
			}
			f.Batch = j.Batch
		}
	}
	if r.Machines == 1 {
		if m := &f.Plan.Method; f.HasLabels && m.UseStepsForLabels() {
			f.Batch.Global = m.Batch
			if !f.Shared {
				f.Batch.Microbatch = m.Micro
			}
		}
		return nil
	}
	w, err := measureWork(ctx, t, j.Batch.Microbatch)
	if err != nil {
		return err
	}
	if f.Table != nil { // the run keeps its samples, and not its steps
		j.Epochs, j.StepsPerEpoch = f.Table.passes, 0
		w.FewestSteps = fewestStepsInRun / f.Table.passes
	}
	r.layOut(f, j, w)
	r.Notify(newForecast(j, w, *f.Layout).String())
	if text := f.Layout.fleets(); text != "" {
		r.Notify(text)
	}
	return nil
}

// sharingMicrobatch returns the smallest microbatch, from that of the job on, that computes not many more tokens than
// the best one.
func sharingMicrobatch(ctx context.Context, t *task.Task) (int, error) {
	b := t.Job.Batch
	largest := b.Global
	if t.Job.Optimizer.Kind() == recipe.WhitenedMuon { // its batch is larger so that more machines have work
		largest /= recipe.LargeStep
	}
	sizes := []int{b.Microbatch}
	for parts := b.Microbatches() / 2; parts > 0; parts /= 2 {
		if size := (b.Global + parts - 1) / parts; size <= min(maxSharingMicrobatch, largest) {
			sizes = append(sizes, size)
		}
	}
	var tokens []float64
	for _, size := range sizes {
		mean, _, err := countTokens(ctx, t, size)
		if err != nil {
			return 0, err
		}
		tokens = append(tokens, mean)
	}
	isLong := t.Train.Len()*t.Job.Epochs >= recipe.LongRun && b.Microbatches() >= recipe.DealtUnits
	if isLong && tokens[0] < worthIdling*slices.Min(tokens) {
		return b.Microbatch, nil
	}
	enough := worthSharing * slices.Min(tokens)
	return sizes[slices.IndexFunc(tokens, func(n float64) bool { return n <= enough })], nil
}
