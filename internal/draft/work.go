package draft

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

const (
	countedSamples = 512 // whose tokens are counted

	// A larger microbatch shares a prefix among more samples, but needs more memory and leaves work for fewer threads and nodes.
	maxSharingMicrobatch = 32
	worthSharing         = 1.25 // the speedup for which it grows
	worthIdling          = 2    // the same in a long run, which could use eight machines instead
	minSharingSteps      = 50   // that a run keeps, if the batch for several machines grows with it
)

// measuredForMachines returns the text of a job for files, with the batch and sync sections that suit its samples and the machines. It
// builds the model, without weights.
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

// fitBatch sets the batch or the layout of f, whose task is t.
func (r Request) fitBatch(ctx context.Context, f *firstJob, t *task.Task) (err error) {
	j, w, together := *t.Job, Work{Samples: t.Train.Len()}, 1
	j.Validation = nil // its samples are not among those of w
	if t.Trained.SharesPrefixes() {
		if j.Batch.Microbatch, err = r.sharingMicrobatch(ctx, t, 1); err != nil {
			return err
		}
		if w.Shared = j.Batch.Microbatch > t.Job.Batch.Microbatch; w.Shared && r.Machines > 1 {
			if j.Batch.Microbatch, err = r.sharingMicrobatch(ctx, t, r.Machines); err != nil {
				return err
			}
		}
		together = r.plan(&j, w).batch.Microbatch
	}
	if f.Shared = w.Shared; f.Shared {
		f.Batch = j.Batch
	}
	if r.Machines == 1 {
		return nil
	}
	if j.Pretrained != nil {
		for _, layer := range t.Model.Summary() {
			w.BaseParams += layer.Params
		}
	}
	if err := measureWork(ctx, t, &w, together); err != nil {
		return err
	}
	if err := r.layOut(f, &j, w); err != nil {
		return err
	}
	return r.notifySpeedup(ctx, t, &j, w, *f.Layout)
}

// notifySpeedup reports what a layout gains over the job for one machine, whose larger microbatch may share more.
func (r Request) notifySpeedup(ctx context.Context, t *task.Task, j *job.Job, w Work, l layout) error {
	alone := w
	if t.Trained.SharesPrefixes() {
		size, err := r.sharingMicrobatch(ctx, t, 1)
		if err != nil {
			return err
		}
		if err := errors.Join(measureWork(ctx, t, &alone, size), measureWork(ctx, t, &w, l.batch.Microbatch)); err != nil {
			return err
		}
	}
	r.Notify(newForecast(j, w, min(alone.FLOPs, w.FLOPs), l).String())
	if text := l.fleets(); text != "" {
		r.Notify(text)
	}
	return nil
}

// sharingMicrobatch returns the smallest microbatch, from that of the job on, that computes not many more tokens than the best one.
func (r Request) sharingMicrobatch(ctx context.Context, t *task.Task, machines int) (int, error) {
	b := t.Job.Batch
	largest := b.Global // batch, with a microbatch for each machine
	if r.Settings[BatchSize] == "" {
		largest = max(largest, t.Train.Len()*t.Job.Epochs/minSharingSteps)
	}
	if t.Job.Optimizer.Kind() == recipe.WhitenedMuon { // its batch is larger so that more machines have work
		largest = min(largest, machines*b.Global/recipe.LargeStep)
	}
	sizes := []int{b.Microbatch}
	for parts := b.Microbatches() / 2; parts > 0; parts /= 2 {
		if size := (b.Global + parts - 1) / parts; size <= min(maxSharingMicrobatch, largest/machines) {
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

// measureWork sets the costs of a task. If its model skips padding, it counts the tokens of some microbatches of a size.
func measureWork(ctx context.Context, t *task.Task, w *Work, size int) error {
	m := t.Model
	w.Params, w.FLOPs = t.Trained.NumParams(), forwardFLOPs(t.Trained)
	w.BackboneFLOPs = forwardFLOPs(m) - w.FLOPs
	if t.Job.Lora != nil { // the backward pass has no gradients of the frozen weights
		w.FLOPs *= 2
	} else {
		w.FLOPs *= 3
	}
	if !m.SkipsPadding() {
		return nil
	}
	mean, deviation, err := countTokens(ctx, t, size)
	if err != nil {
		return err
	}
	computed := mean / float64(m.InputLen())
	w.BackboneFLOPs *= computed
	if t.Trained.SkipsPadding() {
		w.FLOPs *= computed
		w.Spread = deviation / mean
	}
	return nil
}

func forwardFLOPs(m *nn.Model) (sum float64) {
	for _, layer := range m.Summary() {
		sum += float64(layer.FLOPs)
	}
	return sum
}

// countTokens returns the mean and the standard deviation of the tokens that are computed for a sample, in random microbatches of a size.
func countTokens(ctx context.Context, t *task.Task, size int) (mean, deviation float64, err error) {
	m, n := t.Model, min(countedSamples, t.Train.Len())
	size = min(size, n)
	nx, ny := m.InputLen(), m.TargetLen()
	b := &nn.Batch{N: size, X: make([]float32, size*nx), Y: make([]float32, size*ny)}
	order := rand.New(rand.NewPCG(0, 0)).Perm(n)[:n-n%size] // the samples may be sorted by their prefix
	var sum, squares float64
	for samples := range slices.Chunk(order, size) {
		for k, i := range samples {
			if _, err := dataset.ReadContext(ctx, t.Train, i*t.Train.Len()/n, b.X[k*nx:][:nx], b.Y[k*ny:][:ny]); err != nil {
				return 0, 0, err
			}
		}
		tokens := float64(max(1, m.ComputedTokens(b)))
		sum += tokens
		squares += float64(tokens * tokens)
	}
	mean = sum / float64(len(order))
	variance := squares/float64(len(order)) - float64(float64(size)*mean*mean)
	return mean, math.Sqrt(max(0, variance)), nil
}
