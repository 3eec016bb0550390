package fast

import (
	"fmt"
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

func TestReductionsKeepTheOrderOfPlain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ dims, axes []int }{
		{[]int{300, 65}, []int{1}},
		{[]int{3, 1024}, []int{1}},
		{[]int{3, 5000}, []int{1}},
		{[]int{70, 130}, []int{0, 1}},
		{[]int{1000, 17}, []int{0}},
		{[]int{70, 2600}, []int{0}},
		{[]int{5, 150, 9}, []int{1}},
		{[]int{700, 4, 3}, []int{1}},
		{[]int{40, 6, 50}, []int{0, 2}},
		{[]int{20, 3, 9, 4}, []int{0, 2}},
		{[]int{200, 7, 1}, []int{0, 2}},
		{[]int{1, 9}, []int{0}},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			checkFast(t, build(t, func(b *program.Builder) (outputs []program.Value) {
				reversed := make([]int, len(c.dims))
				for i := range reversed {
					reversed[i] = len(c.dims) - 1 - i
				}
				x := floats(b, c.dims...)
				transposed := b.Transpose(floats(b, strided.Pick(c.dims, reversed)...), reversed...)
				for _, v := range list(b.Apply(program.Multiply, x, x), transposed) {
					for _, combiner := range []program.Code{program.Add, program.Maximum, program.Minimum} {
						outputs = append(outputs, b.Reduce(combiner, v, c.axes...))
					}
				}
				return outputs
			}))
		})
	}
}

func TestOneLoopSumsRowsAndColumns(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		dims := []int{150, 65}
		x := b.Apply(program.Subtract, floats(b, dims...), b.Broadcast(floats(b, 150), dims, 0))
		x = b.Apply(program.Exp, b.Apply(program.Multiply, x, b.Broadcast(floats(b, 65), dims, 1)))
		return list(b.Reduce(program.Add, x, 0), b.Reduce(program.Add, x, 1))
	}))
	if bytes := plan.Memory().Workspace; bytes > 1024 {
		t.Errorf("the workspace has %d bytes, although only the sums of three blocks need any", bytes)
	}
}

func TestEveryVectorFunctionHasTheBitsOfPlain(t *testing.T) {
	t.Parallel()
	dims := []int{3, 67}
	for form := range vectorFuncs {
		f := build(t, func(b *program.Builder) []program.Value {
			for _, operands := range [][]program.Type{
				{form.from}, {form.from, form.from}, {program.Bool, form.from, form.from},
			} {
				op := program.Op{Code: form.code, Results: []program.Shape{form.to.Of(dims...)}}
				var shapes []program.Shape
				for _, typ := range operands {
					shapes = append(shapes, typ.Of(dims...))
				}
				if _, err := program.Infer(&op, shapes); err != nil {
					continue // the operation has another number of operands
				}
				for i, shape := range shapes {
					if form.scalars.has(i) {
						op.Args = append(op.Args, b.Broadcast(b.Input(shape.Type.Of()), dims))
					} else {
						op.Args = append(op.Args, b.Input(shape))
					}
				}
				return b.Emit(op)
			}
			t.Fatalf("%+v is no operation", form)
			return nil
		})
		for seed := range uint64(6) {
			if diff := differenceFromPlain(f, programtest.Inputs(seed, f, programtest.Config{}), nil); diff != "" {
				t.Errorf("%+v, seed %d: %s", form, seed, diff)
			}
		}
	}
}

func TestSimplificationsChangeNoBit(t *testing.T) {
	t.Parallel()
	f := build(t, func(b *program.Builder) (outputs []program.Value) {
		x := floats(b, 500)
		for _, c := range []float64{0, 1, -1, 2, 3, -0.25, 0x1p125, 0x1p127, 0x1p-126, 0x1p-140} {
			for _, code := range []program.Code{program.Add, program.Multiply, program.Divide, program.Power} {
				constant := b.Full(b.Shape(x), c)
				outputs = append(outputs, b.Apply(code, x, constant), b.Apply(code, constant, x))
			}
		}
		return outputs
	})
	for seed := range uint64(8) {
		if diff := differenceFromPlain(f, programtest.Inputs(seed, f, programtest.Config{}), nil); diff != "" {
			t.Errorf("seed %d: %s", seed, diff)
		}
	}
}

func TestArithmeticWithAMaskIsOneChain(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		x, y, mask := floats(b, 4099), floats(b, 4099), b.Input(program.Bool.Of(4099))
		d := b.Apply(program.Subtract, x, y)
		v := b.Apply(program.Sqrt, b.Apply(program.Multiply, d, d))
		v = b.Apply(program.Divide, b.Full(b.Shape(x), 3), b.Apply(program.Add, v, v))
		v = b.Apply(program.Select, mask, b.Apply(program.Subtract, d, v), b.Full(b.Shape(x), 0))
		return list(b.Apply(program.Maximum, y, b.Apply(program.Negate, v)), d)
	}))
	if loops := tasksOfType[*loop](plan.steps); len(loops) != 1 || len(loops[0].code) != 1 {
		t.Error("the function is not one loop with one instruction")
	}
}

func TestComparisonsWithConstantsAreLinksWithTheBitsOfPlain(t *testing.T) {
	t.Parallel()
	bounds := []float64{0, math.Copysign(0, -1), 0.5, -1, math.Inf(1), math.Inf(-1), math.NaN()}
	f := build(t, func(b *program.Builder) (outputs []program.Value) {
		x, y := floats(b, 700), floats(b, 700)
		zero, sum := b.Full(b.Shape(x), 0), b.Apply(program.Add, x, y)
		for _, bound := range bounds {
			c := b.Full(b.Shape(x), bound)
			within := b.Apply(program.And, b.Apply(program.Greater, x, c), b.Apply(program.Less, sum, zero))
			outputs = append(outputs,
				b.Apply(program.Maximum, b.Apply(program.Negate, x), c),
				b.Apply(program.Minimum, c, b.Apply(program.Negate, y)),
				b.Apply(program.Select, within, b.Apply(program.Multiply, y, c), zero),
				b.Apply(program.Select, b.Apply(program.LessEqual, sum, c), zero, sum))
		}
		return outputs
	})
	for seed := range uint64(8) {
		if diff := differenceFromPlain(f, programtest.Inputs(seed, f, programtest.Config{}), nil); diff != "" {
			t.Errorf("seed %d: %s", seed, diff)
		}
	}
	for _, l := range tasksOfType[*loop](Compile(f, Options{}).steps) {
		if len(l.code) != 1 {
			t.Errorf("a loop has %d instructions, want one chain", len(l.code))
		}
	}
}

func TestTheBackwardPassOfANormalizationIsOneChainInItsOutput(t *testing.T) {
	t.Parallel()
	for _, channels := range []int{3, 24, 200, 1000} {
		dims := []int{20_000/channels + 1, channels}
		plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
			ofChannel := func() program.Value { return b.Broadcast(floats(b, channels), dims, 1) }
			deviations := b.Apply(program.Subtract, floats(b, dims...), ofChannel())
			zero := b.Full(b.Shape(deviations), 0)
			y := b.Apply(program.Maximum, b.Apply(program.Multiply, deviations, ofChannel()), zero)
			above := floats(b, dims[0], 5)
			ofWeights := matmul(b, b.Transpose(y, 1, 0), above)
			gradient := matmul(b, above, floats(b, 5, channels))
			gradient = b.Apply(program.Select, b.Apply(program.LessEqual, y, zero), zero, gradient)
			overlap := b.Apply(program.Multiply, gradient, deviations)
			return list(ofWeights, gradient, b.Reduce(program.Add, gradient, 0), b.Reduce(program.Add, overlap, 0))
		}))
		chains := 0
		for _, l := range tasksOfType[*loop](plan.steps) {
			for _, in := range l.code {
				if in.apply != nil && l.len == product(dims) || in.load != nil && in.dst.cyclic == 0 {
					t.Errorf("%d channels: an instruction needs a whole tile", channels)
				}
				chains += min(len(in.chain), 1)
			}
		}
		if tensors := plan.Memory().Workspace / (4 * product(dims)); chains != 1 || tensors != 1 {
			t.Errorf("%d channels: %d chains and %d temporaries, want 1 of each", channels, chains, tensors)
		}
	}
}

func TestCommonAndUnusedValuesAreNotComputed(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		x, y := floats(b, 8, 8), floats(b, 8, 8)
		matmul(b, y, y)
		first, second := matmul(b, b.Apply(program.Add, x, y), y), matmul(b, b.Apply(program.Add, y, x), y)
		return list(first, second)
	}))
	if n := len(tasksOfType[*matrixProduct](plan.steps)); n != 1 {
		t.Errorf("the plan has %d products, want 1", n)
	}
}

func TestRepeatedPatternsAreLoadedByRows(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		dims := []int{3, 400, 4, 2}
		return list(b.Apply(program.Subtract, floats(b, dims...), b.Broadcast(floats(b, 3, 4), dims, 0, 2)))
	}))
	loops := tasksOfType[*loop](plan.steps)
	if load := loops[len(loops)-1].code[0].load.matrix; load.rows != 400 || load.cols != 8 {
		t.Errorf("the loop loads blocks of %+v", load)
	}
}

func TestPartsOfRandomTensorsSpanTiles(t *testing.T) {
	t.Parallel()
	checkFast(t, build(t, func(b *program.Builder) (outputs []program.Value) {
		args := list(b.Input(program.Uint64.Of(3)))
		for range 3 {
			args = append(args, b.Input(program.Int32.Of()))
		}
		for _, shape := range []program.Shape{program.Uint32.Of(7, 9, 111), program.Uint64.Of(30, 100, 1)} {
			op := program.Op{Code: program.Random, Args: args, Sizes: []int{30, 101, 111}}
			op.Results = []program.Shape{shape}
			outputs = append(outputs, b.Op(op))
		}
		return outputs
	}))
}
