// Package divide distributes a traced step over microbatches. It turns the function of the whole batch into a [Plan]:
// ordinary functions that each microbatch runs on its samples, the exchanges between them, and an update.
//
//	once per node    Prepare 0               Prepare 1                      Update ─► next state, logs
//	                     │                   ▲   │                            ▲
//	microbatch 0     Compute 0 ─┐            │ Compute 1 ─┐                   │
//	microbatch 1     Compute 0 ─┴ exchange 0 ┘ Compute 1 ─┴ last exchange: ───┘
//	                                                        the gradient
//
// A plan computes what the function computes, up to the rounding of sums. [Plan.Run] shows how to execute one.
//
// # Placement
//
// As in the partitioners of JAX and PyTorch (GSPMD, DTensor), each value has a placement. A whole value is the same
// in all microbatches. Of a divided value, each microbatch holds the elements that belong to its samples. A partial
// value is the sum, maximum or other combination of one term from each microbatch.
//
// The batch is divided, and the rules of the operations (links.go) propagate that. An operation that needs a divided or
// partial value as a whole causes an exchange. Gathering all operands is always correct, so a missing rule costs only
// time, and [Report.Obstacle] names the operation.
//
// # Passes
//
//	simplify.go   merges equal operations, so that no value is exchanged twice
//	recurrent.go  moves the products for the gradient of a recurrent layer behind its loop
//	assign.go     propagates placements forward; control.go does so through loops and conditionals
//	demand.go     propagates them backward, to noise and broadcasts
//	seed.go       finds networks that never read the batch, such as a GAN's generator
//	moments.go    rewrites sums that wait for other sums, so that batch normalization takes one round each way
//	lower.go      emits one graph of the operations of a microbatch, those of a node, and the exchanges
//	schedule.go   gives each operation its stage, and merges independent exchanges into rounds
//	assemble.go   cuts the graph into functions
//
// Each pass takes linear time. pool.go lowers a step in another way, which gives each microbatch a whole batch.
//
// # Versions
//
// The decisions of the passes determine the order of sums, so they are a part of the numerics: a plan depends only on
// the function, the sizes of the microbatches and the numerics version. A pass that is to decide otherwise keeps its
// old decision under a numerics.Rule. testdata/plans.txt records the plans of each version.
//
// Storing each plan with its run would leave more old code. Runs of version 13 have no stored plan, so all passes would
// have to stay as they are, whereas a rule keeps only the decision that has changed. A feed brings further steps while
// its run trains, which a later release would still have to divide as the earlier one did. And a plan would be a second
// stored format, which every release must read and check as a foreign file.
package divide

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// MaxSizes is the most distinct sizes of microbatches in a plan, each of which needs its own functions.
const MaxSizes = 4

// New divides a function among microbatches of the given sizes, which take the samples in order. The first states
// inputs of f are the state. The others are the batch, with the samples on axis 0. version is the numerics
// version of the run, and not 0.
//
// It fails if f is invalid, if the sizes do not fit the batch, or if the result would exceed the limits of programs.
//
// A batch of one sample has no axis to follow. Its plan gathers the sample, and computes everything in the update.
func New(f *program.Function, states int, sizes []int, version int) (*Plan, error) {
	plan, err := newPlan(f, states, sizes, version)
	if err != nil {
		return nil, fmt.Errorf("dividing a step among microbatches: %w", err)
	}
	return plan, nil
}

func newPlan(f *program.Function, states int, sizes []int, version int) (*Plan, error) {
	if version == 0 { // it would stand for the newest, also in a stored run
		return nil, errors.New("the numerics version is missing")
	}
	if err := f.Check(); err != nil {
		return nil, err
	}
	b, err := newBatch(f, states, sizes)
	if err != nil {
		return nil, err
	}
	b.numerics = version
	f = simplify(f)
	if deferred, isChanged := deferProducts(f, len(sizes)); isChanged {
		f = simplify(deferred)
	}
	a := place(f, states, b)
	if hoisted, isChanged := hoistFactors(a); isChanged {
		a = place(simplify(hoisted), states, b)
	}
	variants := make([]*lowered, len(b.distinct))
	for i, size := range b.distinct {
		variants[i] = lowerStep(a, b, size)
	}
	s := newSchedule(variants[0], b.numerics)
	plan := assemble(variants, s, b)
	plan.States, plan.BatchTensors, plan.Numerics = states, len(f.Inputs)-states, b.numerics
	plan.Report = newReport(plan, variants[0], s)
	return plan, plan.check()
}

// A batch describes how the samples are distributed.
//
// If the sizes of several microbatches have a common divisor, so many consecutive samples form a bundle, which is never
// torn apart. All passes treat a bundle as one sample. So they can follow a reshape to pairs of samples, with which
// TensorFlow draws normal noise.
type batch struct {
	bundle   int   // samples in a bundle
	samples  int   // in bundles
	sizes    []int // of each microbatch, in bundles
	distinct []int // the sizes, descending and without repetition
	numerics int   // the version whose rules the passes follow
}

// placement returns the placement of the batch tensors.
func (b batch) placement() placement { return placement{axis: 0, inner: b.bundle} }

func newBatch(f *program.Function, states int, sizes []int) (batch, error) {
	if states < 0 || states >= len(f.Inputs) {
		const text = "%d inputs, want %d state tensors and at least one batch tensor"
		return batch{}, fmt.Errorf(text, len(f.Inputs), states)
	}
	if len(sizes) == 0 {
		return batch{}, errors.New("there is no microbatch")
	}
	samples, divisor := 0, 0
	for i, size := range sizes {
		if room := program.MaxElements - samples; size < 1 || size > room {
			return batch{}, fmt.Errorf("microbatch %d has %d samples, want 1 to %d", i, size, room)
		}
		samples, divisor = samples+size, gcd(divisor, size)
	}
	for i, input := range f.Inputs[states:] {
		if input.Rank() == 0 || input.Dims[0] != samples {
			return batch{}, fmt.Errorf("input %d is %v, want %d samples on axis 0", states+i, input, samples)
		}
	}
	if len(sizes) == 1 {
		divisor = 1
	}

	b := batch{bundle: divisor, samples: samples / divisor}
	for _, size := range sizes {
		b.sizes = append(b.sizes, size/divisor)
	}
	b.distinct = slices.Compact(slices.Sorted(slices.Values(b.sizes)))
	slices.Reverse(b.distinct)
	if len(b.distinct) > MaxSizes {
		return batch{}, fmt.Errorf("microbatches of %d distinct sizes, the limit is %d", len(b.distinct), MaxSizes)
	}
	return b, nil
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// Sizes returns the sizes of the microbatches of a batch. All but the last have the given size, which is positive.
func Sizes(samples, size int) []int {
	sizes := slices.Repeat([]int{size}, samples/size)
	if rest := samples % size; rest > 0 {
		sizes = append(sizes, rest)
	}
	return sizes
}
