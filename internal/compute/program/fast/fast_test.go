package fast

import (
	"errors"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

var (
	onlyFloat32 = []program.Type{program.Float32}
	words       = []program.Type{program.Float32, program.Int32, program.Uint32}
	arithmetic  = []program.Code{
		program.Add, program.Multiply, program.Subtract, program.Divide, program.Maximum, program.Negate, program.Sqrt,
		program.Select, program.Less, program.Broadcast, program.Transpose, program.Reshape, program.Slice,
		program.Reverse, program.Reduce, program.Minimum,
	}
)

// families are the kinds of random functions. Most concentrate on one part of the compiler.
var families = map[string]programtest.Config{
	"everything":   {},
	"long":         {Ops: 60},
	"words":        {Ops: 30, MaxDim: 12, Types: words},
	"floats":       {Ops: 30, MaxDim: 9, Types: onlyFloat32, Tame: true},
	"tiles":        {Ops: 25, MaxDim: 70, MaxLen: 12000, Types: onlyFloat32, Codes: arithmetic, Tame: true},
	"wild numbers": {Ops: 25, MaxDim: 30, Types: onlyFloat32, Codes: arithmetic},
	"products": {Ops: 6, MaxDim: 10, Types: onlyFloat32, Tame: true, Codes: []program.Code{
		program.Dot, program.Dot, program.Transpose, program.Broadcast, program.Slice, program.Reverse,
	}},
	"windows": {Ops: 4, MaxDim: 8, Types: onlyFloat32, Codes: []program.Code{
		program.Convolution, program.ReduceWindow, program.SelectAndScatter, program.Transpose, program.Pad,
	}},
	"bodies": {Types: words, Codes: []program.Code{
		program.While, program.Conditional, program.DynamicUpdateSlice, program.DynamicSlice, program.Scatter,
		program.Add, program.Multiply, program.Transpose, program.Dot,
	}},
}

// checkSeeds compares the random functions of some seeds with package plain, alone and with one of the teams in turn.
func checkSeeds(t *testing.T, config programtest.Config, first, count uint64, teams ...kernel.Team) {
	t.Helper()
	for seed := first; seed < first+count; seed++ {
		f, other := programtest.Function(seed, config), teams[seed%uint64(len(teams))]
		if diff := differenceFromPlain(f, programtest.Inputs(seed, f, config), nil, other); diff != "" {
			t.Fatalf("seed %d, kernels %s: %s", seed, kernel.Name(), diff)
		}
		if diff := differenceInPlace(f, programtest.Inputs(seed, f, config), other); diff != "" {
			t.Fatalf("seed %d, kernels %s, in place: %s", seed, kernel.Name(), diff)
		}
	}
}

func TestAnOptimizerNeedsNoMemoryForTheStateThatItReplaces(t *testing.T) {
	t.Parallel()
	const length = prefetchedFrom + 1001
	f := build(t, func(b *program.Builder) []program.Value {
		weight, velocity, gradient := floats(b, length), floats(b, length), floats(b, length)
		velocity = b.Apply(program.Add, velocity, b.Apply(program.Minimum, gradient, weight))
		return list(b.Apply(program.Subtract, weight, velocity), velocity)
	})
	if diff := differenceInPlace(f, noise(f), make(backwardTeam, 3)); diff != "" {
		t.Error(diff)
	}
	plan := Compile(f, Options{Replaces: map[int]int{0: 0, 1: 1}})
	if bytes := plan.Memory().Workspace; bytes > 0 {
		t.Errorf("the workspace has %d bytes", bytes)
	}
	isPrefetch := func(l link) bool { return l.op == kernel.LinkPrefetch }
	if !slices.ContainsFunc(tasksOfType[*loop](plan.steps)[0].code[0].chain, isPrefetch) {
		t.Error("the loop does not prefetch")
	}
}

func TestTheGradientOfWideWeightsIsComputedAsItsTranspose(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		return list(matmul(b, b.Transpose(floats(b, 256, 260), 1, 0), floats(b, 256, 9)))
	}))
	if p := tasksOfType[*matrixProduct](plan.steps)[0]; p.m != 9 {
		t.Errorf("the product has %d rows, want 9", p.m)
	}
}

func TestRandomFunctionsHaveTheBitsOfPlain(t *testing.T) {
	t.Parallel()
	for name, config := range families {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			teams := []kernel.Team{make(backwardTeam, 2), make(backwardTeam, 3), make(backwardTeam, 4)}
			checkSeeds(t, config, 0, longtest.Or[uint64](50, 300), teams...)
		})
	}
}

// The variant of the kernels is global, so this test is not parallel.
func TestEveryVariantOfTheKernelsHasTheBitsOfPlain(t *testing.T) {
	original := kernel.Name()
	use := func(name string) {
		if err := kernel.Use(name); err != nil {
			t.Fatal(err)
		}
	}
	defer use(original)
	for _, name := range kernel.Variants() {
		use(name)
		for _, config := range families {
			checkSeeds(t, config, 1000, longtest.Or[uint64](5, 40), make(backwardTeam, 2))
		}
		checkFast(t, network(t))
	}
}

func TestRealThreadsHaveTheBitsOfPlain(t *testing.T) {
	t.Parallel()
	var teams []kernel.Team
	for threads := 1; threads <= 4; threads++ {
		all := team.New(team.Config{Threads: threads, CPUs: threads, LeastCost: 1, NoSpin: true})
		defer all.Close()
		teams = append(teams, all.Submitter(0))
	}
	for _, config := range families {
		checkSeeds(t, config, 2000, 8, teams...)
	}
	if diff := differenceFromPlain(network(t), noise(network(t)), teams...); diff != "" {
		t.Error(diff)
	}
}

// FuzzAttributes compiles operations with extreme dimensions and attributes, and runs those that need little memory.
func FuzzAttributes(f *testing.F) {
	for seed := range uint16(200) {
		f.Add(seed, []byte{byte(seed), byte(seed / 3)})
	}
	fuzz.Run(f, func(t *testing.T, seed uint16, edits []byte) {
		const most, polls = 256 << 10, 8
		function := programtest.Mutant(uint64(seed), edits)
		if function == nil {
			return
		}
		memory := Compile(function, Options{}).Memory()
		if memory.Workspace < 0 || memory.Thread < 0 {
			t.Fatalf("the memory has overflowed: %+v", memory)
		}
		if plain.PeakBytes(function) > most || memory.Workspace+memory.Thread > 256*most {
			return
		}
		inputs := programtest.Inputs(1, function, programtest.Config{})
		_, err := plain.Run(function, inputs, stopAfter(polls))
		if errors.Is(err, plain.ErrStopped) || errors.Is(err, plain.ErrBound) {
			return
		}
		if diff := differenceFromPlain(function, inputs, nil, make(backwardTeam, 2)); diff != "" {
			t.Fatal(diff)
		}
	})
}
