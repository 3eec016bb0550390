package fast

import (
	"errors"
	"math"
	"runtime"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// network returns a function with the costly operations of several kinds of layers.
func network(t *testing.T) *program.Function {
	return build(t, func(b *program.Builder) (outputs []program.Value) {
		for _, l := range []testLayer{directLayers["3D, strided"], directLayers["depthwise"], winogradLayers["2D"]} {
			outputs = append(outputs, l.passes(b, program.Float32)...)
		}
		sequence := recurrence(t, b, floats(b, 5, 70, 16), floats(b, 16, 16))
		return append(outputs, b.Reduce(program.Add, b.Apply(program.Multiply, sequence, sequence), 0, 1))
	})
}

// stopAfter returns a function that returns false so many times, and true from then on.
func stopAfter(polls int) func() bool {
	return func() bool {
		polls--
		return polls < 0
	}
}

// allocatedBy returns the bytes that a call allocates. No other test may run meanwhile.
func allocatedBy(do func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestOnlyTheFirstRunAllocatesAndNoMoreThanAnnounced(t *testing.T) {
	functions := []*program.Function{network(t)}
	for _, l := range []testLayer{
		directLayers["small images"], directLayers["groups"], directLayers["depthwise, doubled"], winogradLayers["3D"],
		{[]int{1, 200, 200, 8}, 8, 1, 3, 1, 1, 1, 1}, {[]int{1, 40, 40, 128}, 128, 1, 3, 1, 1, 1, 1},
	} {
		functions = append(functions, l.function(t, program.Float32))
	}
	for seed := range uint64(40) {
		functions = append(functions, programtest.Function(seed, programtest.Config{Ops: 30}))
	}
	for i, f := range functions {
		plan := Compile(f, Options{})
		w, inputs, outputs := NewWorkspace(plan), noise(f), spoiledTensors(plan.outputs)
		for _, team := range []kernel.Team{nil, make(backwardTeam, 2)} {
			run := func() {
				if err := w.Run(plan, inputs, outputs, team, nil); err != nil {
					t.Fatal(err)
				}
			}
			threads := 1
			if team != nil {
				threads = team.Threads(0)
			}
			if bytes, most := allocatedBy(run), threads*plan.Memory().Thread; bytes > most {
				t.Errorf("function %d has allocated %d bytes, and announced %d", i, bytes, most)
			}
			if n := testing.AllocsPerRun(2, run); n > 0 {
				t.Errorf("function %d allocates %v times in a run", i, n)
			}
		}
	}
}

func TestDeepNetworksReuseTheirMemory(t *testing.T) {
	t.Parallel()
	const rows, width = 16, 16
	for _, layers := range []int{10, 2 * maxPacked} {
		plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
			x, w := floats(b, rows, width), floats(b, width, width)
			for range layers {
				x = b.Apply(program.Tanh, matmul(b, x, w))
			}
			return list(x)
		}))
		most := 2 * 4 * rows * width * min(2, ceilDiv(layers, maxPacked)) // two tensors for each way of packing
		if bytes := plan.Memory().Workspace; bytes > most {
			t.Errorf("%d layers need %d bytes, want at most %d", layers, bytes, most)
		}
	}
}

func TestCheapValuesAreComputedAgain(t *testing.T) {
	t.Parallel()
	dims := []int{64, 16}
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		x := b.Apply(program.Add, floats(b, dims...), b.Broadcast(floats(b, 16), dims, 1))
		centered := b.Apply(program.Subtract, x, b.Broadcast(b.Reduce(program.Add, x, 0), dims, 1))
		variance := b.Reduce(program.Add, b.Apply(program.Multiply, centered, centered), 0)
		return list(b.Apply(program.Divide, centered, b.Broadcast(variance, dims, 1)))
	}))
	if bytes := plan.Memory().Workspace; bytes > 2*4*16 {
		t.Errorf("the workspace has %d bytes, although only two vectors need any", bytes)
	}
}

func TestOneWorkspaceServesSeveralPlans(t *testing.T) {
	t.Parallel()
	functions := []*program.Function{programtest.Function(1, programtest.Config{Ops: 30}), network(t)}
	plans := []*Plan{Compile(functions[0], Options{}), Compile(functions[1], Options{})}
	w := NewWorkspace(plans...)
	for _, i := range []int{0, 1, 0} {
		outputs := spoiledTensors(plans[i].outputs)
		if err := w.Run(plans[i], noise(functions[i]), outputs, nil, nil); err != nil {
			t.Fatal(err)
		}
		if diff := programtest.Diff(outputs, mustRunPlain(t, functions[i])); diff != "" {
			t.Errorf("plan %d: %s", i, diff)
		}
	}
}

func TestOnlyIntermediateOutputsKeepTheirNaNs(t *testing.T) {
	t.Parallel()
	const payload = program.NaN32 + 1
	f := build(t, func(b *program.Builder) []program.Value {
		x := floats(b, 1)
		return list(x, x)
	})
	plan := Compile(f, Options{Intermediate: []int{1}})
	inputs := []program.Tensor{program.TensorOf(f.Inputs[0], math.Float32frombits(payload))}
	outputs := spoiledTensors(plan.outputs)
	if err := NewWorkspace(plan).Run(plan, inputs, outputs, nil, nil); err != nil {
		t.Fatal(err)
	}
	final, kept := cast[uint32](outputs[0].Data)[0], cast[uint32](outputs[1].Data)[0]
	if final != program.NaN32 || kept != payload {
		t.Errorf("the outputs are %#x and %#x", final, kept)
	}
}

// Each of these functions would run for a minute or more, with little memory.
func TestAStopEndsLongOperations(t *testing.T) {
	t.Parallel()
	sum := func(b *program.Builder, axis int, dims ...int) []program.Value {
		x := b.Apply(program.Add, b.Broadcast(floats(b, dims[0]), dims, 0), b.Broadcast(floats(b, dims[1]), dims, 1))
		for range 40 {
			x = b.Apply(program.Tanh, x)
		}
		return list(b.Reduce(program.Add, x, axis))
	}
	for name, outputs := range map[string]func(b *program.Builder) []program.Value{
		"rows":    func(b *program.Builder) []program.Value { return sum(b, 1, 1<<15, 1<<15) },
		"columns": func(b *program.Builder) []program.Value { return sum(b, 0, 1<<15, 1<<13) },
		"product": func(b *program.Builder) []program.Value {
			x := b.Broadcast(floats(b, 16, 1<<12), []int{1 << 14, 16, 1 << 12}, 1, 2)
			axes := program.DotAxes{LeftBatch: []int{0}, RightBatch: []int{0}, LeftSum: []int{2}, RightSum: []int{2}}
			return list(dot(b, x, x, axes))
		},
		"convolution": func(b *program.Builder) []program.Value {
			return testLayer{[]int{1, 256, 256, 4}, 4, 1, 255, 1, 1, 127, 127}.passes(b, program.Float32)[:1]
		},
		"filter gradient": func(b *program.Builder) []program.Value {
			return testLayer{[]int{1, 256, 256, 4}, 4, 1, 255, 1, 1, 127, 127}.passes(b, program.Float32)[2:]
		},
		"fallback": func(b *program.Builder) []program.Value {
			return testLayer{[]int{1, 256, 256, 1}, 1, 1, 255, 1, 1, 127, 127}.passes(b, program.Float64)[:1]
		},
		"while": func(b *program.Builder) []program.Value {
			body := func(b *program.Builder, _ program.Value, state []program.Value) []program.Value {
				return list(b.Apply(program.Tanh, state[0]))
			}
			return repeat(t, b, program.MaxBound, program.MaxBound, list(floats(b, 10000)), body)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan := Compile(build(t, outputs), Options{})
			inputs := make([]program.Tensor, len(plan.inputs))
			for i, shape := range plan.inputs {
				inputs[i] = program.NewTensor(shape)
			}
			// Without checks of their own, the steps would poll fewer times than this, and the run would succeed.
			stop := stopAfter(len(plan.steps) + 1)
			err := NewWorkspace(plan).Run(plan, inputs, spoiledTensors(plan.outputs), nil, stop)
			if !errors.Is(err, plain.ErrStopped) {
				t.Errorf("the run returned %v, want %v", err, plain.ErrStopped)
			}
		})
	}
}

// wideFunction returns a function of about so many operations: layers whose results are all alive until the end, with
// an update of the weights of each.
func wideFunction(t testing.TB, operations int) *program.Function {
	return build(t, func(b *program.Builder) (outputs []program.Value) {
		x, scale := floats(b, 8, 8), b.Broadcast(floats(b), []int{8, 8})
		var activations, weights []program.Value
		for range operations / 8 {
			w := floats(b, 8, 8)
			x = b.Apply(program.Tanh, b.Apply(program.Multiply, matmul(b, x, w), scale))
			activations, weights = append(activations, x), append(weights, w)
		}
		for i := len(weights) - 1; i >= 0; i-- {
			x = b.Apply(program.Add, b.Apply(program.Multiply, x, activations[i]), scale)
			step := b.Apply(program.Multiply, matmul(b, x, activations[i]), scale)
			outputs = append(outputs, b.Apply(program.Subtract, weights[i], step))
		}
		return append(outputs, b.Concatenate(0, activations...))
	})
}

func TestAFunctionOf50000OperationsIsCompiledAndRun(t *testing.T) {
	t.Parallel()
	checkFast(t, wideFunction(t, longtest.Or(5000, 50000)))
}

func BenchmarkCompile(b *testing.B) {
	for name, operations := range map[string]int{"5000": 5000, "50000": 50000, "400000": 400000} {
		b.Run(name, func(b *testing.B) {
			f := wideFunction(b, operations)
			for b.Loop() {
				Compile(f, Options{})
			}
		})
	}
}
