package divide

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// drawInputs returns inputs whose elements come from draw.
func drawInputs(f *program.Function, draw func() float64) []program.Tensor {
	inputs := make([]program.Tensor, len(f.Inputs))
	for i, s := range f.Inputs {
		inputs[i] = drawTensor(s, draw)
	}
	return inputs
}

func drawTensor(s shape, draw func() float64) program.Tensor {
	elements := make([]float64, s.Len())
	for i := range elements {
		elements[i] = draw()
	}
	return program.TensorFrom(s, elements...)
}

// compare runs a plan and its function. It describes the first element that differs by more than the tolerance times
// the largest magnitude in its tensor, or returns nil.
func compare(p *Plan, f *program.Function, inputs []program.Tensor, tolerance float64) error {
	got, err := p.Run(inputs[:p.States], inputs[p.States:], nil)
	if err != nil {
		return err
	}
	return compareTensors(got, must(plain.Run(f, inputs, nil)), tolerance)
}

func compareTensors(got, want []program.Tensor, tolerance float64) error {
	if len(got) != len(want) {
		return fmt.Errorf("%d outputs, want %d", len(got), len(want))
	}
	for i, w := range want {
		if !got[i].Shape.Equal(w.Shape) || !w.Type.IsFloat() && !slices.Equal(got[i].Data, w.Data) {
			return fmt.Errorf("output %d: %s", i, programtest.Diff(got[i:i+1], want[i:i+1]))
		}
		have, elements, scale := got[i].Float64s(), w.Float64s(), 0.0
		for _, x := range elements {
			if !math.IsInf(x, 0) && x == x {
				scale = max(scale, math.Abs(x))
			}
		}
		for j, x := range elements {
			if y := have[j]; x != y && (x == x || y == y) && !(math.Abs(x-y) <= tolerance*scale) {
				return fmt.Errorf("element %d of output %d (%v) is %v, want %v", j, i, w.Shape, y, x)
			}
		}
	}
	return nil
}

// inParallel runs a test for many seeds, in a few parallel subtests.
func inParallel(t *testing.T, seeds int, test func(t *testing.T, seed uint64)) {
	const groups = 4
	t.Parallel()
	for group := range groups {
		t.Run(fmt.Sprint(group), func(t *testing.T) {
			t.Parallel()
			seed := group
			defer func() { t.Log("last seed:", seed) }()
			for ; seed < seeds; seed += groups {
				test(t, uint64(seed))
			}
		})
	}
}

var someSizes = [][]int{{2, 2}, {2, 2, 1}, {1, 1, 1, 1, 1}, {4, 2}, {1, 3, 2}, {5}, {1, 1}, {1}, {3, 3}}

func sum(sizes []int) (total int) {
	for _, size := range sizes {
		total += size
	}
	return total
}

func TestPlansComputeExactlyWhatFunctionsOfSmallIntegersCompute(t *testing.T) {
	inParallel(t, longtest.Or(400, 2400), func(t *testing.T, seed uint64) {
		sizes := someSizes[seed/4%uint64(len(someSizes))]
		f := generate(seed, sum(sizes))
		random := rand.New(rand.NewPCG(seed, 1))
		inputs := drawInputs(f, func() float64 { return float64(random.IntN(9) - 3) })
		plan, err := newest(f, 2, sizes)
		if err == nil {
			err = compare(plan, f, inputs, 0)
		}
		if err != nil {
			t.Fatalf("seed %d, sizes %v: %v", seed, sizes, err)
		}
	})
}

// anyFunction returns a function of package programtest with one state tensor and three batch tensors.
func anyFunction(seed uint64, samples int, c programtest.Config) (*program.Function, []program.Tensor) {
	number := c.Types[int(seed)%len(c.Types)]
	c.Inputs = []shape{number.Of(3, 2), number.Of(samples), number.Of(samples, 3), number.Of(samples, 2, 4)}
	f := programtest.Function(seed, c)
	return f, programtest.Inputs(seed, f, c)
}

func TestPlansKeepTheBitsOfIntegers(t *testing.T) {
	c := programtest.Config{Types: []program.Type{program.Int32, program.Uint8, program.Int64, program.Bool}}
	c.Codes = slices.DeleteFunc(program.Codes(), func(code program.Code) bool { return code == program.Convolution })
	inParallel(t, longtest.Or(300, 1500), func(t *testing.T, seed uint64) {
		sizes := someSizes[seed/4%uint64(len(someSizes))]
		f, inputs := anyFunction(seed, sum(sizes), c)
		plan, err := newest(f, 1, sizes)
		if err == nil {
			err = compare(plan, f, inputs, 1e-5)
		}
		if err != nil {
			t.Fatalf("seed %d, sizes %v: %v", seed, sizes, err)
		}
	})
}

// The other operations are left out because they amplify the rounding of sums without bound.
func TestPlansAgreeWithFunctionsOfFloats(t *testing.T) {
	c := programtest.Config{Types: []program.Type{program.Float64}, Tame: true, Codes: []program.Code{
		program.Add, program.Subtract, program.Multiply, program.Maximum, program.Tanh, program.Reshape,
		program.Broadcast, program.Transpose, program.Reverse, program.Slice, program.Concatenate, program.Pad,
		program.Reduce, program.ReduceWindow, program.Cumulative, program.Dot, program.Convolution, program.Scatter,
	}}
	inParallel(t, longtest.Or(300, 1500), func(t *testing.T, seed uint64) {
		sizes := someSizes[seed/4%uint64(len(someSizes))]
		f, inputs := anyFunction(seed, sum(sizes), c)
		plan, err := newest(f, 1, sizes)
		if err == nil {
			err = compare(plan, f, inputs, 1e-6)
		}
		if err != nil {
			t.Fatalf("seed %d, sizes %v: %v", seed, sizes, err)
		}
	})
}

func TestAPlanDependsOnlyOnItsArgumentsAndLeavesThemAlone(t *testing.T) {
	inParallel(t, 60, func(t *testing.T, seed uint64) {
		f, sizes := generate(seed, 5), []int{2, 2, 1}
		first := must(newest(f, 2, sizes))
		if !reflect.DeepEqual(f, generate(seed, 5)) {
			t.Fatalf("seed %d: the function was modified", seed)
		}
		if !reflect.DeepEqual(first, must(newest(f, 2, sizes))) {
			t.Fatalf("seed %d: two plans differ", seed)
		}
	})
}

func TestSlotsAreWrittenOnceAndHaveTheirShapes(t *testing.T) {
	inParallel(t, 200, func(t *testing.T, seed uint64) {
		plan := must(newest(generate(seed, 5), 2, []int{2, 2, 1}))
		for variant := range plan.Local {
			if err := checkSlots(plan, variant); err != nil {
				t.Fatalf("seed %d, variant %d: %v", seed, variant, err)
			}
		}
	})
}

// checkSlots follows the slots of one variant through a plan.
func checkSlots(p *Plan, variant int) (err error) {
	isWritten := map[Slot]bool{}
	write := func(slot Slot) {
		if isWritten[slot] {
			err = fmt.Errorf("%+v is written twice", slot)
		}
		isWritten[slot] = true
	}
	match := func(slots []Slot, shapes []shape, mayBeLocal bool) {
		for i, slot := range slots {
			all := map[bool][]shape{false: p.Shared, true: p.Local[variant]}[slot.IsLocal]
			if !isWritten[slot] || slot.IsLocal && !mayBeLocal || !all[slot.Index].Equal(shapes[i]) {
				err = fmt.Errorf("%+v is not available as %v", slot, shapes[i])
			}
		}
	}
	call := func(c Call, isLocal bool) {
		match(c.Args, c.Function.Inputs, isLocal)
		for _, slot := range c.Results {
			write(Slot{isLocal, slot.Index})
		}
		match(c.Results, c.Function.OutputShapes(), isLocal)
	}
	for i := range p.States {
		write(Slot{false, i})
	}
	for i := range p.BatchTensors + 1 {
		write(Slot{true, i})
	}
	for _, stage := range p.Stages {
		call(stage.Prepare, false)
		call(stage.Compute[variant], true)
		for _, sum := range stage.Exchange.Sums {
			match([]Slot{{true, sum.Part}}, []shape{program.Float32.Of(p.Shared[sum.Whole].Dims...)}, true)
		}
		for _, transfer := range slices.Concat(stage.Exchange.Sums, stage.Exchange.Gathers) {
			write(Slot{false, transfer.Whole})
		}
	}
	call(p.Update, false)
	return err
}
