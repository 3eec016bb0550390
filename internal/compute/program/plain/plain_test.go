package plain_test

import (
	"bytes"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

// An application is the last operation of a random function, with operands and with memory for Apply that is dirty.
type application struct {
	op            *program.Op
	args, results []program.Tensor
	scratch       []byte
}

func newApplication(seed uint64, c programtest.Config, code program.Code) application {
	c.Ops, c.Codes = 1, []program.Code{code}
	f := programtest.Function(seed, c)
	op := f.Ops[len(f.Ops)-1]
	var operands program.Function
	for _, v := range op.Args {
		operands.Inputs = append(operands.Inputs, f.Shapes()[v])
	}
	op.Args = nil
	a := application{op: &op, args: programtest.Inputs(seed, &operands, c)}
	if code == program.While {
		clear(a.args[0].Data) // the counter
	}
	for _, s := range op.Results {
		a.results = append(a.results, dirty(s))
	}
	a.scratch = dirty(program.Uint8.Of(plain.ScratchBytes(&op, operands.Inputs))).Data
	return a
}

func dirty(s program.Shape) program.Tensor {
	return program.Tensor{Shape: s, Data: bytes.Repeat([]byte{0x55}, s.Bytes())}.Clone()
}

func clones(tensors []program.Tensor) (copies []program.Tensor) {
	for _, t := range tensors {
		copies = append(copies, t.Clone())
	}
	return copies
}

func TestApplyOverwritesItsResultsAndKeepsItsOperands(t *testing.T) {
	t.Parallel()
	for _, code := range program.Codes() {
		for seed := range uint64(30) {
			a := newApplication(seed, programtest.Config{}, code)
			before := clones(a.args)
			if err := plain.Apply(a.op, a.args, a.results, a.scratch, nil); err != nil {
				t.Fatalf("%s, seed %d: %v", code, seed, err)
			}
			for _, result := range a.results {
				result.CanonicalizeNaNs()
			}
			want := runOp(t, *a.op, before...)
			if diff := programtest.Diff(a.args, before) + programtest.Diff(a.results, want); diff != "" {
				t.Fatalf("%s, seed %d: %s", code, seed, diff)
			}
		}
	}
}

// AllocsPerRun measures the whole process, so this test is not parallel.
func TestApplyAllocatesNothing(t *testing.T) {
	for _, code := range program.Codes() {
		for seed := range uint64(10) {
			a := newApplication(seed, programtest.Config{}, code)
			apply := func() {
				if err := plain.Apply(a.op, a.args, a.results, a.scratch, func() bool { return false }); err != nil {
					t.Fatal(err)
				}
			}
			if len(a.op.Bodies) == 0 && testing.AllocsPerRun(3, apply) > 0 {
				t.Fatalf("%s, seed %d: Apply allocates", code, seed)
			}
		}
	}
}

func TestElementwiseMayOverwriteAnOperand(t *testing.T) {
	t.Parallel()
	for _, code := range slices.DeleteFunc(program.Codes(), func(c program.Code) bool { return !c.IsElementwise() }) {
		for seed := range uint64(10) {
			a := newApplication(seed, programtest.Config{}, code)
			want := runOp(t, *a.op, a.args...)
			var operands [3][]byte
			for i, arg := range a.args {
				operands[i] = arg.Data
			}
			last, dst := a.args[len(a.args)-1], a.results[0]
			if last.Type.Size() == dst.Type.Size() {
				dst.Data = last.Data
			}
			plain.Elementwise(code, last.Type, dst.Type)(dst.Data, operands[0], operands[1], operands[2])
			dst.CanonicalizeNaNs()
			if diff := programtest.Diff([]program.Tensor{dst}, want); diff != "" {
				t.Fatalf("%s, seed %d: %s", code, seed, diff)
			}
		}
	}
}

func TestElementwiseOperationsSpanChunks(t *testing.T) {
	t.Parallel()
	x := noise(1, 40_001)
	got := runOp(t, program.Op{Code: program.Less}, x, program.NewTensor(x.Shape))[0]
	for i, element := range floats(x) {
		if (got.Data[i] == 1) != (element < 0) {
			t.Fatalf("element %d: %v < 0 is %d", i, element, got.Data[i])
		}
	}
}

// Processors produce different NaNs, which this test imitates in the inputs.
func TestNoOutputDependsOnTheBitsOfANaN(t *testing.T) {
	t.Parallel()
	c := programtest.Config{Types: []program.Type{program.Float32, program.Float64, program.Uint32, program.Int64}}
	for seed := range uint64(300) {
		f := programtest.Function(seed, c)
		inputs := programtest.Inputs(seed, f, c)
		want := mustRun(t, f, inputs...)
		for _, input := range inputs {
			input.CanonicalizeNaNs()
		}
		if diff := programtest.Diff(mustRun(t, f, inputs...), want); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

func mustRun(t *testing.T, f *program.Function, inputs ...program.Tensor) []program.Tensor {
	t.Helper()
	outputs, err := plain.Run(f, inputs, nil)
	if err != nil {
		t.Fatal(err)
	}
	return outputs
}

// build returns the function whose outputs a callback defines.
func build(t *testing.T, define func(b *program.Builder) []program.Value) *program.Function {
	t.Helper()
	var b program.Builder
	f, err := b.Function(define(&b)...)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestOutputsShareNoMemory(t *testing.T) {
	t.Parallel()
	x := program.TensorFrom(program.Int8.Of(), 1)
	outputs := mustRun(t, &program.Function{Inputs: []program.Shape{x.Shape}, Outputs: []program.Value{0, 0}}, x)
	outputs[0].Data[0] = 2
	if x.Data[0] != 1 || outputs[1].Data[0] != 1 {
		t.Errorf("the input is %v and the other output %v, want 1", x.Data, outputs[1].Data)
	}
}

func TestRunRejectsInputsThatDoNotFit(t *testing.T) {
	t.Parallel()
	pair := program.Bool.Of(2)
	for want, inputs := range map[string][]program.Tensor{
		"0 inputs, want 1":                       nil,
		"input 0 is bool[1,2], want bool[2]":     {program.NewTensor(program.Bool.Of(1, 2))},
		"input 0 has 1 bytes, but bool[2] has 2": {{Shape: pair, Data: []byte{0}}},
		"a bool has the value 2":                 {{Shape: pair, Data: []byte{0, 2}}},
	} {
		_, err := plain.Run(&program.Function{Inputs: []program.Shape{pair}}, inputs, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want one with %q", err, want)
		}
	}
}

// countdown returns a function that decrements its input until it is 0.
func countdown(t *testing.T, bound int) *program.Function {
	counter := program.Int32.Of()
	with := func(code program.Code, operand float64) *program.Function {
		return build(t, func(b *program.Builder) []program.Value {
			return []program.Value{b.Apply(code, b.Input(counter), b.Scalar(program.Int32, operand))}
		})
	}
	return build(t, func(b *program.Builder) []program.Value {
		bodies := []*program.Function{with(program.NotEqual, 0), with(program.Subtract, 1)}
		args := []program.Value{b.Input(counter)}
		return b.Emit(program.Op{Code: program.While, Origin: "lstm", Args: args, Bodies: bodies, Bound: bound})
	})
}

func TestALoopMayReachButNotExceedItsBound(t *testing.T) {
	t.Parallel()
	f := countdown(t, 3)
	mustRun(t, f, program.TensorFrom(program.Int32.Of(), 3))
	_, err := plain.Run(f, []program.Tensor{program.TensorFrom(program.Int32.Of(), 4)}, nil)
	const want = "operation 0 (while in lstm): the loop exceeds its bound of 3 iterations"
	if !errors.Is(err, plain.ErrBound) || err.Error() != want {
		t.Errorf("the error is %v, want %s", err, want)
	}
}

// stopAt returns a stop function that is true only at call n.
func stopAt(n int) func() bool {
	return func() bool {
		n--
		return n == 0
	}
}

func TestALoopCanBeStopped(t *testing.T) {
	t.Parallel()
	inputs := []program.Tensor{program.TensorFrom(program.Int32.Of(), -1)}
	_, err := plain.Run(countdown(t, program.MaxBound), inputs, stopAt(3))
	if !errors.Is(err, plain.ErrStopped) {
		t.Errorf("the error is %v, want ErrStopped", err)
	}
}

// Each operation here has a million elements. If it asks a third time whether to stop, it does so within its loops.
func TestEveryLargeOperationCanBeStopped(t *testing.T) {
	t.Parallel()
	const n = 1 << 20
	shape := program.Float32.Of(n)
	x, scalar := program.NewTensor(shape), program.NewTensor(program.Float32.Of())
	start, indices := program.NewTensor(program.Int32.Of()), program.NewTensor(program.Int32.Of(n, 1))
	one, image := program.NewTensor(program.Float32.Of(1)), program.NewTensor(program.Float32.Of(1, n))
	wide := []program.Window{{Size: n, Stride: 1, Low: n - 1, Dilation: 1, InputDilation: 1}}
	rows := &program.Indexing{Collapsed: []int{0}, Indexed: []int{0}}
	matrix := []int{0, 1}
	dense := &program.ConvAxes{Input: matrix, Kernel: matrix, Output: matrix, FeatureGroups: 1, BatchGroups: 1}
	type tensors = []program.Tensor
	for _, c := range []struct {
		op   program.Op
		args tensors
	}{
		{program.Op{Code: program.Negate}, tensors{x}},
		{program.Op{Code: program.Constant, Data: x.Data}, nil},
		{program.Op{Code: program.Iota}, nil},
		{program.Op{Code: program.Random, Sizes: []int{n}, Results: []program.Shape{program.Uint32.Of(n)}},
			tensors{program.NewTensor(program.Uint64.Of(3))}},
		{program.Op{Code: program.Reshape}, tensors{x}},
		{program.Op{Code: program.Broadcast}, tensors{scalar}},
		{program.Op{Code: program.Transpose, Axes: []int{0}}, tensors{x}},
		{program.Op{Code: program.Reverse, Axes: []int{0}}, tensors{x}},
		{program.Op{Code: program.Concatenate}, tensors{x}},
		{program.Op{Code: program.Pad, Padding: []program.Padding{{Low: n}}}, tensors{one, scalar}},
		{program.Op{Code: program.DynamicUpdateSlice}, tensors{x, one, start}},
		{program.Op{Code: program.Gather, Indexing: rows, Sizes: []int{1}}, tensors{one, indices}},
		{program.Op{Code: program.Scatter, Indexing: rows, Combiner: program.Add}, tensors{one, indices, x}},
		{sumOver(0), tensors{x}},
		{program.Op{Code: program.Reduce, Combiner: program.Maximum, Axes: []int{0}}, tensors{x}},
		{program.Op{Code: program.Cumulative, Combiner: program.Add}, tensors{x}},
		{program.Op{Code: program.ReduceWindow, Combiner: program.Add, Window: wide}, tensors{one}},
		{program.Op{Code: program.SelectAndScatter, Combiner: program.Maximum, Window: wide}, tensors{one, one}},
		{program.Op{Code: program.Dot, Dot: &program.DotAxes{LeftSum: []int{0}, RightSum: []int{0}}}, tensors{x, x}},
		{program.Op{Code: program.Convolution, Convolution: dense}, tensors{image, image}},
		{program.Op{Code: program.ArgMax, Results: []program.Shape{program.Int32.Of()}}, tensors{x}},
		{program.Op{Code: program.Sort, Keys: 1}, tensors{x}},
		{program.Op{Code: program.TopK, Results: []program.Shape{one.Shape}}, tensors{x}},
	} {
		if c.op.Results == nil {
			c.op.Results = []program.Shape{shape}
		}
		f := build(t, func(b *program.Builder) []program.Value {
			for _, arg := range c.args {
				c.op.Args = append(c.op.Args, b.Input(arg.Shape))
			}
			return b.Emit(c.op)
		})
		if _, err := plain.Run(f, c.args, stopAt(3)); !errors.Is(err, plain.ErrStopped) {
			t.Errorf("%s: the error is %v, want ErrStopped", c.op.Code, err)
		}
	}
}

// The statistics are those of the whole process, so this test is not parallel.
func TestPeakBytesCoversWhatWinogradAllocates(t *testing.T) {
	ops, args := wideLayers()
	for i, op := range ops {
		f := build(t, func(b *program.Builder) []program.Value {
			op.Args = []program.Value{b.Input(args[i][0].Shape), b.Input(args[i][1].Shape)}
			return b.Emit(op)
		})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		mustRun(t, f, args[i]...)
		runtime.ReadMemStats(&after)
		if used := int(after.TotalAlloc - before.TotalAlloc); used > plain.PeakBytes(f) {
			t.Errorf("convolution %d has allocated %d bytes, but PeakBytes is %d", i, used, plain.PeakBytes(f))
		}
	}
}

func TestPeakBytesCountsWhatIsLiveAtOnce(t *testing.T) {
	t.Parallel()
	const n = 1000
	chain := build(t, func(b *program.Builder) []program.Value {
		x := b.Input(program.Uint8.Of(n))
		for range 10 {
			x = b.Apply(program.Not, x)
		}
		sorted := b.Op(program.Op{Code: program.Sort, Keys: 1, Args: []program.Value{x}})
		return []program.Value{b.Reduce(program.Add, sorted, 0)}
	})
	const want = n + n + n + 8*n // the input, and the operand, result and scratch of the sort
	if got := plain.PeakBytes(chain); got != want {
		t.Errorf("PeakBytes is %d, want %d", got, want)
	}
	nested := build(t, func(b *program.Builder) []program.Value {
		args := []program.Value{b.Input(program.Int32.Of()), b.Input(program.Uint8.Of(n))}
		return b.Emit(program.Op{Code: program.Conditional, Args: args, Bodies: []*program.Function{chain}})
	})
	if got := plain.PeakBytes(nested); got != want+4+1 {
		t.Errorf("with the chain as a body, PeakBytes is %d, want %d", got, want+4+1)
	}
}
