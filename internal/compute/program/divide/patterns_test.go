package divide

import (
	"crypto/sha256"
	"encoding/hex"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// The dimensions of a network.
const (
	samples = 30
	width   = 16

	weightBytes = 4 * width * width
)

// A network builds a step with a weight w [width, width], a key for noise, and a batch x [samples, width].
type network struct {
	program.Builder
	w, key, x value
}

func newNetwork() *network {
	n := new(network)
	n.w, n.key = n.Input(program.Float32.Of(width, width)), n.Input(program.Uint64.Of(3))
	n.x = n.Input(program.Float32.Of(samples, width))
	return n
}

// dot sums along one axis of each operand.
func (n *network) dot(x value, left int, y value, right int) value {
	axes := &program.DotAxes{LeftSum: []int{left}, RightSum: []int{right}}
	return n.Op(program.Op{Code: program.Dot, Args: []value{x, y}, Dot: axes})
}

func (n *network) dense(x value) value { return n.Apply(program.Tanh, n.dot(x, 1, n.w, 0)) }

// gradient has the form of the gradient of a dense layer with the input x.
func (n *network) gradient(x value) value { return n.dot(x, 0, n.dense(x), 0) }

func (n *network) mean(x value) value {
	sum := n.Reduce(program.Add, x, 0)
	return n.Apply(program.Divide, sum, n.Full(n.Shape(sum), samples))
}

// rows repeats a vector for each sample.
func (n *network) rows(v value) value { return n.Broadcast(v, []int{samples, width}, 1) }

func (n *network) centered(x value) value { return n.Apply(program.Subtract, x, n.rows(n.mean(x))) }

func (n *network) variance(x value) value {
	return n.mean(n.Apply(program.Multiply, n.centered(x), n.centered(x)))
}

func (n *network) normalized(x value) value {
	return n.Apply(program.Multiply, n.centered(x), n.rows(n.Apply(program.Rsqrt, n.variance(x))))
}

func (n *network) noise(dims ...int) value {
	results := []shape{program.Uint32.Of(dims...)}
	bits := n.Op(program.Op{Code: program.Random, Args: []value{n.key}, Results: results, Sizes: dims})
	return n.Apply(program.Multiply, n.Convert(bits, program.Float32), n.Full(program.Float32.Of(dims...), 0x1p-32))
}

// inner returns a network for a body, whose further inputs are like some values.
func (n *network) inner(like ...value) (_ *network, inputs []value) {
	body := newNetwork()
	for _, v := range like {
		inputs = append(inputs, body.Input(n.Shape(v)))
	}
	return body, inputs
}

// loop applies a step to a state twice, and returns the last state. The step's network has the same w, key and x.
func (n *network) loop(step func(n *network, state []value) []value, state ...value) []value {
	const bound = 2
	state = append([]value{n.Scalar(program.Int32, 0)}, state...)
	condition, inputs := n.inner(state...)
	isRunning := condition.Apply(program.Less, inputs[0], condition.Scalar(program.Int32, bound))
	body, inputs := n.inner(state...)
	kept := []value{body.w, body.key, body.x, body.Apply(program.Add, inputs[0], body.Scalar(program.Int32, 1))}
	outputs := append(kept, step(body, inputs[1:])...)
	return n.Emit(program.Op{
		Code:   program.While,
		Args:   slices.Concat([]value{n.w, n.key, n.x}, state),
		Bound:  bound,
		Bodies: []*program.Function{must(condition.Function(isRunning)), must(body.Function(outputs...))},
	})[len(kept):]
}

// either returns the result of one of two branches, depending on the sign of a scalar.
func (n *network) either(scalar value, branches ...func(n *network) value) value {
	index := n.Convert(n.Apply(program.Less, scalar, n.Scalar(program.Float32, 0)), program.Int32)
	op := program.Op{Code: program.Conditional, Args: []value{index, n.w, n.key, n.x}}
	for _, branch := range branches {
		body, _ := n.inner()
		op.Bodies = append(op.Bodies, must(body.Function(branch(body))))
	}
	return n.Op(op)
}

func (n *network) zeros(dims ...int) value { return n.Full(program.Float32.Of(dims...), 0) }

// step returns the function that descends along a gradient.
func (n *network) step(gradient value) *program.Function {
	change := n.Apply(program.Multiply, gradient, n.Full(n.Shape(gradient), 0.1))
	return must(n.Function(n.Apply(program.Subtract, n.w, change), n.key))
}

func uniformInputs(seed uint64, f *program.Function) []program.Tensor {
	random := rand.New(rand.NewPCG(seed, 0))
	inputs := drawInputs(f, func() float64 { return float64(random.IntN(2001)-1000) / 1000 })
	inputs[1] = program.TensorOf(program.Uint64.Of(3), seed, 2, 3)
	return inputs
}

// A pattern is typical code, and how it must be divided.
type pattern struct {
	name     string
	gradient func(n *network) value
	rounds   int    // before the last
	obstacle string // without one, all products must be divided
}

var patterns = []pattern{
	{name: "dense layers", gradient: func(n *network) value { return n.gradient(n.dense(n.x)) }},
	{name: "a weight that is used twice", gradient: func(n *network) value {
		penalized := n.Apply(program.Add, n.gradient(n.x), n.w)
		return n.Apply(program.Add, penalized, n.Transpose(n.gradient(n.dense(n.x)), 1, 0))
	}},
	{name: "time-major rows", gradient: func(n *network) value {
		rows := n.Reshape(n.Broadcast(n.x, []int{3, samples, 2, width}, 1, 3), 3*samples*2, width)
		return n.gradient(n.Apply(program.Multiply, rows, n.noise(3*samples*2, width)))
	}},
	{name: "concatenated batches", gradient: func(n *network) value {
		both := n.dense(n.Concatenate(0, n.noise(samples, width), n.x))
		return n.gradient(n.Slice(both, 0, samples, 2*samples))
	}},
	{name: "a generator", gradient: func(n *network) value {
		return n.Apply(program.Add, n.gradient(n.x), n.gradient(n.dense(n.noise(samples, width))))
	}},
	{name: "a generator whose noise is drawn in halves", gradient: func(n *network) value {
		return n.gradient(n.dense(n.Reshape(n.noise(2, samples/2, width), samples, width)))
	}},
	{name: "a generator with batch normalization", rounds: 1, gradient: func(n *network) value {
		return n.gradient(n.normalized(n.dense(n.noise(samples, width))))
	}},
	{name: "an element of each sample", gradient: func(n *network) value {
		column := program.Int32.Of(samples, 1)
		indices := n.Concatenate(1, n.Iota(column, 0), n.Convert(n.Slice(n.x, 1, 0, 1), program.Int32))
		axes := &program.Indexing{Collapsed: []int{0, 1}, Indexed: []int{0, 1}}
		gather := program.Op{Code: program.Gather, Args: []value{n.x, indices}, Indexing: axes, Sizes: []int{1, 1}}
		return n.gradient(n.Broadcast(n.Op(gather), []int{samples, width}, 0))
	}},

	{name: "batch normalization", rounds: 1, gradient: func(n *network) value { return n.gradient(n.normalized(n.x)) }},
	{name: "two normalizations side by side", rounds: 1, gradient: func(n *network) value {
		return n.gradient(n.Apply(program.Add, n.normalized(n.x), n.normalized(n.dense(n.x))))
	}},
	{name: "two normalizations in a row", rounds: 2, gradient: func(n *network) value {
		return n.gradient(n.normalized(n.dense(n.normalized(n.x))))
	}},
	{name: "a sum with a factor that is a sum", rounds: 1, gradient: func(n *network) value {
		terms := n.Apply(program.Negate, n.Apply(program.Multiply, n.rows(n.mean(n.dense(n.x))), n.x))
		return n.gradient(n.Apply(program.Add, n.x, n.rows(n.mean(terms))))
	}},
	{name: "a softmax over the batch", rounds: 2, gradient: func(n *network) value {
		e := n.Apply(program.Exp, n.Apply(program.Subtract, n.x, n.rows(n.Reduce(program.Maximum, n.x, 0))))
		return n.gradient(n.Apply(program.Divide, e, n.rows(n.mean(e))))
	}},
	{name: "pairs of samples", rounds: 1, gradient: func(n *network) value {
		return n.gradient(n.dot(n.Apply(program.Tanh, n.dot(n.x, 1, n.x, 1)), 1, n.x, 0))
	}},
	{name: "a reversed batch", rounds: 1, gradient: func(n *network) value {
		return n.gradient(n.dense(n.Op(program.Op{Code: program.Reverse, Args: []value{n.x}, Axes: []int{0}})))
	}},

	{name: "a recurrent layer", gradient: func(n *network) value {
		return n.loop(func(n *network, state []value) []value {
			h := n.dense(n.Apply(program.Add, n.x, n.Apply(program.Multiply, state[0], state[2])))
			return []value{h, n.Apply(program.Add, state[1], n.gradient(h)), state[2]}
		}, n.zeros(samples, width), n.zeros(width, width), n.noise(samples, width))[1]
	}},
	{name: "nested loops that scale a sum", gradient: func(n *network) value {
		return n.loop(func(n *network, state []value) []value {
			return n.loop(func(n *network, state []value) []value {
				return []value{n.Apply(program.Subtract, n.gradient(n.x), n.Apply(program.Multiply, state[0], n.w))}
			}, state...)
		}, n.w)[0]
	}},
	{name: "a conditional on the state", gradient: func(n *network) value {
		return n.either(n.Reduce(program.Add, n.w, 0, 1),
			func(n *network) value { return n.gradient(n.x) }, func(n *network) value { return n.w })
	}},
	{name: "a conditional on the batch", rounds: 1, gradient: func(n *network) value {
		return n.gradient(n.either(n.Reduce(program.Add, n.x, 0, 1),
			func(n *network) value { return n.dense(n.x) }, func(n *network) value { return n.x }))
	}},

	{name: "a coupled loop", rounds: 1, obstacle: "abs in peak, inside a while", gradient: func(n *network) value {
		return n.gradient(n.loop(func(n *network, state []value) []value {
			n.Origin = "peak"
			peak := n.Apply(program.Abs, n.Reduce(program.Maximum, state[0], 0))
			n.Origin = ""
			return []value{n.dense(n.Apply(program.Multiply, state[0], n.rows(peak)))}
		}, n.x)[0])
	}},
	{name: "a sort of all elements", obstacle: "sort in ranks", gradient: func(n *network) value {
		flat := n.Reshape(n.dense(n.x), samples*width)
		sorted := n.Op(program.Op{Code: program.Sort, Args: []value{flat}, Keys: 1, Origin: "ranks"})
		return n.gradient(n.Reshape(n.Slice(sorted, 0, 0, 20*width), 20, width))
	}},
}

func TestTypicalCodeIsDividedWithFewRounds(t *testing.T) {
	t.Parallel()
	for _, p := range patterns {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			const seed = 1
			n := newNetwork()
			f := n.step(p.gradient(n))
			for _, size := range []int{1, 4, 29, 30} {
				plan := must(newest(f, 2, Sizes(samples, size)))
				if err := compare(plan, f, uniformInputs(seed, f), 1e-5); err != nil {
					t.Errorf("seed %d, microbatches of %d: %v", seed, size, err)
				}
				p.check(t, plan.Report)
			}
		})
	}
}

func (p pattern) check(t *testing.T, r Report) {
	t.Helper()
	if len(r.Rounds)-1 != p.rounds {
		t.Errorf("the rounds are %v, want %d and the last", r.Rounds, p.rounds)
	}
	if p.obstacle != "" {
		if r.Obstacle == nil || r.Obstacle.String() != p.obstacle || r.ProductShare() > 0.6 {
			t.Errorf("the obstacle is %v, with a share of %v; want %s", r.Obstacle, r.ProductShare(), p.obstacle)
		}
		return
	}
	if last := r.Rounds[len(r.Rounds)-1]; last != (Round{SumBytes: weightBytes}) {
		t.Errorf("the last round is %+v, want only one gradient of %d bytes", last, weightBytes)
	}
	if r.ProductShare() != 1 {
		t.Errorf("%v of the products are divided, want all", r.ProductShare())
	}
}

// Stored runs must continue with the same bits. If this test fails, the change needs a new version of the numerics.
func TestTheOrderOfSumsIsPinned(t *testing.T) {
	t.Parallel()
	const seed, want = 1, "1323288618c0e37e"
	hash := sha256.New()
	for _, p := range patterns {
		n := newNetwork()
		f := n.step(p.gradient(n))
		inputs := uniformInputs(seed, f)
		hash.Write(must(must(New(f, 2, Sizes(samples, 4), firstVersion)).Run(inputs[:2], inputs[2:], nil))[0].Data)
	}
	if got := hex.EncodeToString(hash.Sum(nil)[:8]); got != want {
		t.Errorf("seed %d: the results have the hash %s, want %s", seed, got, want)
	}
}

// count returns how many operations of a function have some code.
func count(f *program.Function, code program.Code) (n int) {
	for _, op := range f.Ops {
		if op.Code == code {
			n++
		}
	}
	return n
}

func TestEachOperationRunsWhereItIsCheapest(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	noise := n.Reshape(n.noise(samples/2, 2, width), samples, width) // as TensorFlow draws it
	h := n.dot(n.Apply(program.Maximum, n.x, noise), 1, n.Transpose(n.w, 1, 0), 0)
	plan := must(newest(n.step(n.Apply(program.Sin, n.dot(h, 0, h, 0))), 2, Sizes(samples, 4)))

	stage := plan.Stages[0]
	functions := []*program.Function{stage.Prepare.Function, stage.Compute[0].Function, plan.Update.Function}
	for code, want := range map[program.Code][]int{
		program.Transpose:    {1, 0, 0},
		program.Random:       {0, 1, 0},
		program.DynamicSlice: {0, 0, 0},
		program.Dot:          {0, 2, 0},
		program.Sin:          {0, 0, 1},
		program.Subtract:     {0, 0, 1},
	} {
		for i, f := range functions {
			if count(f, code) != want[i] {
				t.Errorf("%s: %d in function %d, want %v in Prepare, Compute and Update", code, count(f, code), i, want)
			}
		}
	}
}

func TestAValueIsExchangedOnceAndAsLateAsPossible(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	x := n.Apply(program.Add, n.centered(n.x), n.Apply(program.Tanh, n.centered(n.x)))
	metric := n.Reduce(program.Add, n.x, 0, 1)
	plan := must(newest(must(n.Function(n.gradient(x), n.mean(n.x), metric)), 2, Sizes(samples, 4)))
	if want := []Round{{SumBytes: 4 * width}, {SumBytes: weightBytes + 4}}; !slices.Equal(plan.Report.Rounds, want) {
		t.Errorf("the rounds are %v, want %v", plan.Report.Rounds, want)
	}
}

func TestStagesPassOnOnlyWhatTheyCannotRepeatCheaply(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	h := n.dense(n.x)
	doubled := n.Apply(program.Multiply, h, n.Full(n.Shape(h), 2)) // used before and after the exchange
	early := n.Apply(program.Exp, h)                               // used only after it
	late := n.Apply(program.Maximum, n.Apply(program.Maximum, doubled, n.rows(n.mean(doubled))), early)
	plan := must(newest(n.step(n.dot(h, 0, late, 0)), 2, Sizes(samples, 5)))
	got := plan.Stages[0].Compute[0].Function.OutputShapes()
	slices.SortFunc(got, func(a, b shape) int { return a.Len() - b.Len() })
	want := []shape{program.Float32.Of(width), program.Float32.Of(5, width)}
	if !slices.EqualFunc(got, want, shape.Equal) {
		t.Errorf("the first stage returns %v, want a sum and h: %v", got, want)
	}
}

func TestTheGradientOfARecurrentLayerIsOneProductAfterTheLoop(t *testing.T) {
	t.Parallel()
	n := newNetwork()
	gradient := n.loop(func(n *network, state []value) []value {
		return []value{n.dense(state[0]), n.Apply(program.Add, state[1], n.gradient(state[0]))}
	}, n.x, n.zeros(width, width))[1]
	f := n.step(gradient)
	for size, want := range map[int]int{2: 1, 15: 0} { // in large microbatches, the factors exceed their product
		stage := must(newest(f, 2, Sizes(samples, size))).Stages[0].Compute[0].Function
		if got := count(stage, program.Dot); got != want {
			t.Errorf("microbatches of %d: %d products outside of the loop, want %d", size, got, want)
		}
	}
}

func TestTheVarianceIsAccurateIfTheMeanIsLarge(t *testing.T) {
	t.Parallel()
	const seed, mean = 1, 1000 // Σx² - n·m² would have no correct digit
	n := newNetwork()
	square := n.Apply(program.Power, n.Apply(program.Subtract, n.rows(n.mean(n.x)), n.x), n.Full(n.Shape(n.x), 2))
	f := must(n.Function(n.variance(n.x), n.mean(square)))
	inputs := uniformInputs(seed, f)
	x := program.Elements[float32](inputs[2])
	for i := range x {
		x[i] += mean
	}
	plan := must(newest(f, 2, Sizes(samples, 4)))
	if len(plan.Stages) != 1 {
		t.Errorf("%d stages, want 1", len(plan.Stages))
	}
	if err := compare(plan, f, inputs, 2e-4); err != nil {
		t.Errorf("seed %d: %v", seed, err)
	}
}

func TestSumsOfIntegersAreExact(t *testing.T) {
	t.Parallel()
	var b program.Builder
	f := must(b.Function(b.Reduce(program.Add, b.Input(program.Int64.Of(3)), 0)))
	batch := program.TensorOf[int64](f.Inputs[0], math.MaxInt64-10, 3, 4)
	outputs := must(must(newest(f, 0, []int{1, 2})).Run(nil, []program.Tensor{batch}, nil))
	if got := program.Elements[int64](outputs[0])[0]; got != math.MaxInt64-3 {
		t.Errorf("the sum is %d, want %d", got, int64(math.MaxInt64-3))
	}
}
