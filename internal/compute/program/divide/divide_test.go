package divide

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

func TestMicrobatchesOfOneSizeShareTheirFunctions(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	plan := must(newest(n.step(n.gradient(n.x)), 2, Sizes(samples, 12)))
	if want := []Microbatch{{0, 12, 0}, {12, 12, 0}, {24, 6, 1}}; !slices.Equal(plan.Microbatches, want) {
		t.Errorf("the microbatches are %v, want %v", plan.Microbatches, want)
	}
	if got := len(plan.Stages[0].Compute); got != 2 {
		t.Errorf("%d variants, want 2", got)
	}
}

func TestABatchOfOneSampleIsSentInPlaceOfItsGradient(t *testing.T) {
	t.Parallel()
	n := new(network)
	n.w, n.key = n.Input(program.Float32.Of(width, width)), n.Input(program.Uint64.Of(3))
	f := n.step(n.gradient(n.Input(program.Float32.Of(1, width))))
	plan := must(newest(f, 2, []int{1}))
	if r := plan.Report; !slices.Equal(r.Rounds, []Round{{GatherBytes: 4 * width}}) || r.Obstacle != nil {
		t.Errorf("the report is %+v, want one gather of the sample", r)
	}
	if err := compare(plan, f, uniformInputs(1, f), 0); err != nil {
		t.Error(err)
	}
}

func TestInvalidArgumentsAreNamed(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	f := n.step(n.gradient(n.x))
	for _, c := range []struct {
		f      *program.Function
		states int
		sizes  []int
		want   string
	}{
		{nil, 2, []int{30}, "the function is missing"},
		{&program.Function{Inputs: f.Inputs, Outputs: []value{7}}, 2, []int{30}, "output 0 is value 7"},
		{f, 3, []int{30}, "at least one batch tensor"},
		{f, -1, []int{30}, "at least one batch tensor"},
		{f, 1, []int{30}, "input 1 is uint64[3], want 30 samples"},
		{f, 2, nil, "no microbatch"},
		{f, 2, []int{30, 0}, "microbatch 1 has 0 samples"},
		{f, 2, []int{program.MaxElements, 1}, "microbatch 1 has 1 samples"},
		{f, 2, []int{16, 16}, "want 32 samples"},
		{f, 2, []int{1, 2, 3, 4, 20}, "5 distinct sizes"},
	} {
		if _, err := newest(c.f, c.states, c.sizes); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%d states, sizes %v: the error is %v, want %q", c.states, c.sizes, err, c.want)
		}
	}
}

func TestAPlanBeyondTheLimitsIsAnError(t *testing.T) {
	t.Parallel()
	var b program.Builder
	x := b.Input(program.Int32.Of(4, 1<<15))
	axes := &program.DotAxes{LeftSum: []int{0}, RightSum: []int{0}}
	f := must(b.Function(b.Op(program.Op{Code: program.Dot, Args: []value{x, x}, Dot: axes})))
	if _, err := newest(f, 0, Sizes(4, 1)); err == nil || !strings.Contains(err.Error(), "elements") {
		t.Errorf("the error is %v, want one about too many elements in the terms of four microbatches", err)
	}
}

func TestRunReportsWrongInputsAndAStop(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	f := n.step(n.gradient(n.x))
	plan, inputs := must(newest(f, 2, Sizes(samples, 4))), uniformInputs(1, f)
	state, batch := inputs[:2], inputs[2:]
	for want, args := range map[string][2][]program.Tensor{
		"want 2 and 1":        {state, nil},
		"want float32[30,16]": {state, state[:1]},
		"want float32[16,16]": {{batch[0], state[1]}, batch},
	} {
		if _, err := plan.Run(args[0], args[1], nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
	if _, err := plan.Run(state, batch, func() bool { return true }); !errors.Is(err, plain.ErrStopped) {
		t.Errorf("the error is %v, want %v", err, plain.ErrStopped)
	}
}

// extremes build functions of about some number of operations, on which a careless pass takes quadratic or exponential
// time.
var extremes = map[string]func(n *network, ops int) value{
	"a chain of normalizations": func(n *network, ops int) value {
		x := n.x
		for range ops / 30 {
			x = n.normalized(x)
		}
		return x
	},
	"a chain of noise": func(n *network, ops int) value {
		x := n.noise(samples, width)
		for range ops {
			x = n.Apply(program.Add, x, x)
		}
		return n.Apply(program.Add, x, n.x)
	},
	"a chain of sums": func(n *network, ops int) value {
		x, sum := n.x, n.w
		for range ops / 5 {
			x = n.dense(x)
			sum = n.Apply(program.Add, sum, n.gradient(x))
		}
		return sum
	},
	"a wide concatenation": func(n *network, ops int) value {
		parts := []value{n.Broadcast(n.Reduce(program.Add, n.x, 1), []int{samples, samples}, 0)}
		for i := range ops / 2 {
			parts = append(parts, n.Transpose(n.Apply(program.Sin, parts[i]), 1, 0))
		}
		return n.Concatenate(0, parts...)
	},
	"a shift register": func(n *network, ops int) value {
		return n.loop(func(n *network, state []value) []value {
			return append([]value{n.x}, state[:len(state)-1]...)
		}, slices.Repeat([]value{n.zeros(samples, width)}, ops)...)[ops-1]
	},
	"deeply nested loops": func(n *network, _ int) value { return n.nested(program.MaxDepth) },
}

// nested returns loops within loops, each of which takes several visits to find its placements.
func (n *network) nested(depth int) value {
	if depth == 0 {
		return n.dense(n.x)
	}
	const length = 8
	return n.loop(func(n *network, state []value) []value {
		return append([]value{n.nested(depth - 1)}, state[:length-1]...)
	}, slices.Repeat([]value{n.zeros(samples, width)}, length)...)[length-1]
}

// The number of allocations stands for the time, which is too noisy to test. Counting them excludes parallel tests.
func TestTheEffortIsLinear(t *testing.T) {
	const mostPerValue = 400
	ops := longtest.Or(1500, 8000)
	for name, build := range extremes {
		n := newNetwork()
		f := must(n.Function(n.Reduce(program.Add, build(n, ops), 0)))
		allocations := testing.AllocsPerRun(1, func() { must(newest(f, 2, Sizes(samples, 4))) })
		if perValue := allocations / float64(countValues(f)); perValue > mostPerValue {
			t.Errorf("%s: %.0f allocations per value, want at most %d", name, perValue, mostPerValue)
		}
	}
}

func BenchmarkDividing50000Operations(b *testing.B) {
	for name, build := range extremes {
		n := newNetwork()
		f := must(n.Function(n.Reduce(program.Add, build(n, 50_000), 0)))
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				must(newest(f, 2, Sizes(samples, 4)))
			}
		})
	}
}

func TestARateThatComesWithTheBatchIsNotBlamedForTheUpdate(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	rate := n.Reshape(n.Slice(n.Reshape(n.x, samples*width), 0, 0, 1))
	gradient := n.gradient(n.x)
	f := n.step(n.Apply(program.Multiply, gradient, n.Broadcast(rate, n.Shape(gradient).Dims)))
	r := must(newest(f, 2, Sizes(samples, 4))).Report
	if o := r.Obstacle; o != nil && o.Work > r.WholeWork/10 {
		t.Errorf("%v is charged with %v of the whole work, which is %v", o, o.Work, r.WholeWork)
	}
}
