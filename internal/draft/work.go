package draft

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

const countedSamples = 512 // whose tokens are counted

// Work describes what a job computes. Fields are 0 if they are unknown.
type Work struct {
	Samples       int     // in the dataset
	Params        int     // that nodes exchange, without sparse tables
	RowParams     float64 // in the distinct rows of sparse tables that a step exchanges, for each of its samples
	FewestSteps   int     // to which a larger batch may shorten a pass, if that is more than usual
	BaseParams    int     // that a joining node copies
	FLOPs         float64 // to train on an average sample, without the prefix that it shares with others
	Spread        float64 // the standard deviation of that among the samples, divided by it
	PrefixFLOPs   float64 // for that prefix, which each microbatch computes once
	BackboneFLOPs float64 // for the cached features of an average sample
	Exchanges     int     // in a step, at which all machines wait for each other; they rule out sync
	PartBits      float64 // that a microbatch contributes to the small ones
	SummedBits    float64 // that a machine sends for the large ones
	IsTable       bool    // the data is a table, and the model is not a published one
}

// trainingSamples returns the number of samples that a job does not hold out.
func (w Work) trainingSamples(j *job.Job) int {
	if w.Samples == 0 || j.Validation == nil {
		return w.Samples
	}
	return max(1, w.Samples-int(math.Ceil(j.Validation.Split*float64(w.Samples))))
}

// perSample returns the FLOPs of an average sample in a microbatch of some size.
func (w Work) perSample(microbatch int) float64 { return w.FLOPs + w.PrefixFLOPs/float64(microbatch) }

// addExchange counts an exchange that sums a vector of some length.
func (w *Work) addExchange(length int) {
	if length > step.LargeExchange {
		w.Exchanges, w.SummedBits = w.Exchanges+2, w.SummedBits+float64(2*(64+32)*float64(length))
	} else {
		w.Exchanges, w.PartBits = w.Exchanges+1, w.PartBits+float64(64*length)
	}
}

// withoutValidation returns a copy of a task's job that matches the result of measureWork, which counts only the
// training samples.
func withoutValidation(t *task.Task) *job.Job {
	j := *t.Job
	j.Validation = nil
	return &j
}

// measureWork returns the costs of a task, in microbatches of up to some size. If its model skips padding, it counts
// the tokens of some samples.
func measureWork(ctx context.Context, t *task.Task, microbatch int) (Work, error) {
	m := t.Model
	w := Work{Samples: t.Train.Len(), Params: t.Trained.NumDenseParams(), FLOPs: forwardFLOPs(t.Trained)}
	for _, length := range t.Trained.Exchanges() {
		w.addExchange(length)
	}
	_, hasColumns := t.Job.Data.(*dataset.CSV)
	w.IsTable = hasColumns && t.Job.Pretrained == nil
	if t.Job.Pretrained != nil {
		for _, layer := range m.Summary() {
			w.BaseParams += layer.Params
		}
	}
	w.BackboneFLOPs = forwardFLOPs(m) - w.FLOPs
	if t.Job.Lora != nil { // the backward pass has no gradients of the frozen weights
		w.FLOPs *= 2
	} else {
		w.FLOPs *= 3
	}
	hasLists := len(idLists(t.Train.Info())) > 0 // their padding saves no work in the other layers
	if err := w.addSparseTables(ctx, t); err != nil || !m.SkipsPadding() || hasLists {
		return w, err
	}
	tokens, deviation, err := countTokens(ctx, t, 1)
	if err != nil {
		return w, err
	}
	w.BackboneFLOPs *= tokens / float64(m.InputLen())
	if !t.Trained.SkipsPadding() {
		return w, nil
	}
	var prefix float64
	if size := min(microbatch, w.Samples); size > 1 && t.Trained.SharesPrefixes() {
		together, _, err := countTokens(ctx, t, size)
		if err != nil {
			return w, err
		}
		// All samples of a microbatch but one save the prefix.
		prefix = min(max(0, tokens-together)*float64(size)/float64(size-1), tokens-1)
	}
	perToken := w.FLOPs / float64(m.InputLen())
	w.FLOPs, w.PrefixFLOPs = perToken*(tokens-prefix), perToken*prefix
	w.Spread = deviation / (tokens - prefix)
	return w, nil
}

// lookupFLOPs is the arithmetic that takes as long as to read and update one row of a sparse table.
const lookupFLOPs = 2500

// addSparseTables adds the costs of the rows that the steps of a task use.
func (w *Work) addSparseTables(ctx context.Context, t *task.Task) error {
	tables := t.Trained.SparseTables()
	if len(tables) == 0 {
		return nil
	}
	share, err := distinctShare(ctx, t.Train, t.Job.Batch.Global)
	for _, table := range tables {
		rows := min(share*float64(table.Lookups), float64(table.Shape[0])/float64(t.Job.Batch.Global))
		w.RowParams += float64(rows * float64(table.Shape[1]))
		w.FLOPs += float64(lookupFLOPs * table.Lookups)
	}
	return err
}

// distinctShare returns the share of the IDs in a batch that are distinct. It is 1 for data without ID columns.
func distinctShare(ctx context.Context, d dataset.Dataset, batch int) (float64, error) {
	info, n := d.Info(), min(batch, d.Len())
	lo, hi, bins := info.IDs()
	if bins == 0 {
		return 1, nil
	}
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	seen := map[float32]bool{}
	wanted := make([]int, n)
	for i := range wanted {
		wanted[i] = i * (d.Len() / n)
	}
	samples, err := supply.Of(d).Representatives(ctx, wanted)
	if err != nil {
		return 0, err
	}
	for _, i := range samples {
		if _, err := dataset.ReadContext(ctx, d, i, x, y); err != nil {
			return 0, err
		}
		for _, row := range x[lo:hi] {
			seen[row] = true
		}
	}
	return float64(len(seen)) / float64(max(1, len(samples))*(hi-lo)), nil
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
