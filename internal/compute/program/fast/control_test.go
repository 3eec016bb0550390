package fast

import (
	"errors"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// repeat adds a While with a counter, and returns its other results. The body maps those to the next ones.
func repeat(t testing.TB, b *program.Builder, times, bound int, state []program.Value,
	body func(b *program.Builder, counter program.Value, state []program.Value) []program.Value,
) []program.Value {
	state = append(list(b.Scalar(program.Int32, 0)), state...)
	inputs := func(inner *program.Builder) (values []program.Value) {
		for _, v := range state {
			values = append(values, inner.Input(b.Shape(v)))
		}
		return values
	}
	condition := build(t, func(b *program.Builder) []program.Value {
		return list(b.Apply(program.Less, inputs(b)[0], b.Scalar(program.Int32, float64(times))))
	})
	step := build(t, func(b *program.Builder) []program.Value {
		values := inputs(b)
		next := b.Apply(program.Add, values[0], b.Scalar(program.Int32, 1))
		return append(list(next), body(b, values[0], values[1:])...)
	})
	bodies := []*program.Function{condition, step}
	return b.Emit(program.Op{Code: program.While, Args: state, Bound: bound, Bodies: bodies})[1:]
}

// recurrence adds a recurrent layer that replaces each timestep of x by its output. The body writes the sequence before
// it reads it, as TensorFlow's do.
func recurrence(t testing.TB, b *program.Builder, x, weights program.Value) program.Value {
	dims := b.Shape(x).Dims
	state := list(x, b.Full(program.Float32.Of(dims[1:]...), 0.5), weights)
	body := func(b *program.Builder, counter program.Value, state []program.Value) []program.Value {
		x, h, weights := state[0], state[1], state[2]
		zero := b.Scalar(program.Int32, 0)
		written := b.Apply(program.DynamicUpdateSlice, x, b.Reshape(h, 1, dims[1], dims[2]), counter, zero, zero)
		read := program.Op{Code: program.DynamicSlice, Args: list(x, counter, zero, zero)}
		read.Results = []program.Shape{program.Float32.Of(1, dims[1], dims[2])}
		h = matmul(b, h, b.Transpose(b.Apply(program.Tanh, weights), 1, 0))
		h = b.Apply(program.Add, h, b.Reshape(b.Op(read), dims[1:]...))
		return list(written, b.Apply(program.Tanh, h), weights)
	}
	return repeat(t, b, dims[0], dims[0], state, body)[0]
}

func TestARecurrentLayerWorksInPlaceAndPreparesItsWeightsOnce(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		return list(recurrence(t, b, floats(b, 9, 4, 16), floats(b, 16, 16)))
	}))
	l := tasksOfType[*while](plan.steps)[0]
	if update := tasksOfType[*dynamicUpdate](l.body)[0]; !update.all.isInPlace() {
		t.Error("each iteration copies the sequence")
	}
	if p := tasksOfType[*matrixProduct](l.body)[0]; p.b.alongSum {
		t.Error("each iteration transposes the weights")
	}
	for _, inner := range tasksOfType[*loop](l.body) {
		if inner.len == 16*16 {
			t.Error("each iteration computes the weights")
		}
	}
}

func TestALoopMayPermuteItsState(t *testing.T) {
	t.Parallel()
	checkFast(t, build(t, func(b *program.Builder) []program.Value {
		x := floats(b, 50, 50)
		state := list(b.Apply(program.Exp, x), x, b.Apply(program.Exp, x), floats(b, 50, 50))
		return repeat(t, b, 5, 5, state, func(
			b *program.Builder, _ program.Value, s []program.Value,
		) []program.Value {
			symmetric := b.Apply(program.Add, s[2], b.Transpose(s[2], 1, 0))
			return list(s[1], s[0], symmetric, b.Apply(program.Add, s[3], s[2]))
		})
	}))
}

func TestALoopThatExceedsItsBoundFailsEvenIfNothingReadsIt(t *testing.T) {
	t.Parallel()
	f := build(t, func(b *program.Builder) []program.Value {
		idle := func(*program.Builder, program.Value, []program.Value) []program.Value { return nil }
		repeat(t, b, 4, 3, nil, idle)
		return nil
	})
	plan := Compile(f, Options{})
	if err := NewWorkspace(plan).Run(plan, nil, nil, nil, nil); !errors.Is(err, plain.ErrBound) {
		t.Errorf("the run returned %v, want %v", err, plain.ErrBound)
	}
}
