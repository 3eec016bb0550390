package step

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/nn"
)

// Drill is one rank of an all-reduce benchmark without a model. From a finished gradient to its mean, it runs the code of a training
// step: fixed-point conversion, header, all-reduce, and the checks of headers and total. It doesn't compute gradients, apply the mean or
// checksum a state.
type Drill struct {
	task    *Task
	world   int
	team    *team.Team
	attempt *Attempt
	sum     *exact.Sum
	scalars *exact.Scalars
	grads   [][]float32 // of the rank's microbatches
	mean    []float32
}

// drillTensor is the number of elements of each tensor in a drill; the last may have fewer.
const drillTensor = 1 << 18

// NewDrill returns the Drill of one of world ranks, which uses the given number of threads. Each rank has one microbatch, with a random
// gradient of the given number of elements. The mean overwrites the gradient, so from the second op on all ranks have the same gradient.
// The caller closes the Drill.
func NewDrill(rank, world, elements, threads int) *Drill {
	grad, seed := pages.Float32s(elements), uint64(rank)+1
	for i := range grad {
		seed = seed*6364136223846793005 + 1442695040888963407
		grad[i] = float32(int64(seed)>>40) * (1.0 / (1 << 23)) // in [-1, 1)
	}
	d := newDrill([][]float32{grad}, grad, world, threads)
	exact.Commit(d.attempt.GradExps, make([]int16, len(d.attempt.GradExps))) // the exponents that a step would choose
	return d
}

// NewDrillOf is like NewDrill for a rank whose microbatches have the given gradients in every op. Their elements must be between -1 and 1,
// as those of [DrillGradient] are. All ranks have the same number of microbatches.
func NewDrillOf(grads [][]float32, world, threads int) *Drill {
	return newDrill(grads, pages.Float32s(len(grads[0])), world, threads)
}

func newDrill(grads [][]float32, mean []float32, world, threads int) *Drill {
	t := &Task{trainer: &layerTrainer{stepping: gradientStep{}}, scalarNames: []string{"loss", "accuracy"}}
	for lo := 0; lo < len(mean); lo += drillTensor {
		t.windows = append(t.windows, exact.Window{Lo: lo, Hi: min(lo+drillTensor, len(mean))})
	}
	for i, name := range t.scalarNames {
		t.metrics = append(t.metrics, summedMetric{metric: nn.Metric{Name: name, Width: 1, Mean: true}, index: i - 1, lo: i, hi: i + 1})
	}
	t.trainMetrics = t.metrics
	d := &Drill{
		task: t, world: world, team: team.New(team.Config{Threads: threads}), sum: exact.NewSum(t.windows, world*len(grads)), scalars: t.newScalars(Update, world),
		grads: grads, mean: mean, attempt: &Attempt{Kind: Update, GradExps: make([]int16, len(t.windows)), ScalarExps: exact.StartExponents(len(t.metrics))},
	}
	d.scalars.Reset(d.attempt.ScalarExps)
	return d
}

// DrillGradient recomputes what a unit of work contributes to the update from the last Solo.Compute. It divides each tensor by the range
// of its grid, so a Drill rounds the result to the integers of that update.
func DrillGradient(ctx context.Context, r *Solo, unit int) ([]float32, error) {
	if _, err := PartOf(ctx, r, []int{unit}); err != nil {
		return nil, err
	}
	sum := r.pool.engine.grad
	grad := make([]float32, SumLen(r.task))
	exact.Finish(grad, sum.Acc(), 0, r.task.windows, make([]int16, len(r.task.windows)), sum.Bits(), 1)
	return grad, nil
}

// Round converts the gradients to fixed point, and sums them.
func (d *Drill) Round() {
	d.sum.Reset(d.attempt.GradExps)
	d.roundBlocks(0, d.sum.Blocks())
}

func (d *Drill) roundBlocks(from, to int) {
	d.team.ParallelFor(to-from, func(i int) {
		w := d.sum.Block(from + i)
		for _, grad := range d.grads {
			d.sum.AddBlock(from+i, grad[w.Lo:w.Hi])
		}
	})
}

// Op returns the all-reduce of the gradient. If the gradient has several buckets, the op is Open, and the caller calls Give after starting
// it. Otherwise Op calls Round.
func (d *Drill) Op(seq uint64) allreduce.Op {
	switch {
	case d.sum.Blocks() <= d.bucketLen():
		d.Round()
		return d.op(allreduce.Op{Seq: seq, Header: d.header()})
	case len(d.grads) == 1:
		d.sum.ResetShort(d.attempt.GradExps, d.mean)
	default:
		d.sum.Reset(d.attempt.GradExps)
	}
	return d.op(allreduce.Op{Seq: seq, Open: true})
}

// Give converts the gradient to fixed point from its end to its start, as the backward pass does. It calls ready after each bucket, and
// head at the end.
func (d *Drill) Give(ready func(lo, hi int), head func(header []byte)) {
	for to := d.sum.Blocks(); to > 0; {
		from := max(to-d.bucketLen(), 0)
		d.roundBlocks(from, to)
		ready(d.sum.Block(from).Lo, d.sum.Block(to-1).Hi)
		to = from
	}
	head(d.header())
}

// Bare returns the all-reduce of the converted gradient without a header, for ops that aren't judged.
func (d *Drill) Bare(seq uint64) allreduce.Op { return d.op(allreduce.Op{Seq: seq}) }

func (d *Drill) bucketLen() int { return bucketLen(d.sum.Blocks()) }

func (d *Drill) header() []byte {
	c := Contribution{Count: 1, Grad: d.sum, Scalars: d.scalars, Mean: d.mean}
	return EncodeHeader(d.task, d.attempt, c, Checksums{}, 0, uint64(time.Millisecond), 0)
}

func (d *Drill) op(op allreduce.Op) allreduce.Op {
	op.Each = d.team.ParallelFor
	prepareMean(d.task, &op, d.attempt, Sums{d.sum, d.mean}, float64(d.world*len(d.grads)))
	return op
}

// Judge returns an error unless every rank contributed, no gradient overflowed, and the total matches the ranks' checksums.
func (d *Drill) Judge(headers [][]byte, total uint64) error {
	var sum, count uint64
	seen := nothingSeen(len(d.task.windows))
	for rank, b := range headers {
		var h header
		if err := h.parse(b, len(seen), len(d.task.metricsOf(Update)), d.task.numSums(Update), 0, nil); err != nil {
			return fmt.Errorf("rank %d sent %w", rank, err)
		}
		sum += h.GradSum
		count += h.Count
		exact.MergeSeen(seen, h.GradSeen)
	}
	switch {
	case count != uint64(d.world):
		return fmt.Errorf("got %d samples from %d ranks, expected one from each", count, d.world)
	case exact.Overflow(d.attempt.GradExps, seen):
		return errors.New("a synthetic gradient overflowed its fixed-point range")
	case sum != total:
		return errors.New("gradient checksum mismatch after all-reduce: a node has faulty memory, CPU or network hardware")
	}
	return nil
}

// Mean returns the result of the last op. It is valid until the next one.
func (d *Drill) Mean() []float32 { return d.mean }

// Close stops the threads. No op may be running.
func (d *Drill) Close() { d.team.Close() }
