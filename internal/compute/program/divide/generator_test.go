package divide

import (
	"math/rand/v2"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A generator draws functions in which the samples wander from axis to axis. All values are integers so small that
// float32 holds them exactly, so the order of sums does not matter, and a plan must give the very same numbers.
type generator struct {
	*rand.Rand
	program.Builder
	samples int
	number  program.Type // Float32 or Int32
	depth   int          // of the bodies around the function
	pool    []value
	bounds  map[value]int // on the magnitudes of the values of the pool
}

const (
	mostElements = 1500    // of a value
	smallBound   = 7       // of inputs, and of the state of a loop
	factorBound  = 30      // of a factor
	termBound    = 1000    // of a term of a long sum
	addendBound  = 1 << 22 // of a term of a short sum
)

// generate returns a function with two state tensors and two batch tensors.
func generate(seed uint64, samples int) *program.Function {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), samples: samples, bounds: map[value]int{}}
	g.number = oneOf(g, program.Float32, program.Float32, program.Int32)
	for _, dims := range [][]int{{3, 2}, {samples, 3}, {samples, 2, 3}, {samples, 3}} {
		g.add(g.Input(g.number.Of(dims...)), smallBound)
	}
	g.draw(4 + g.IntN(20))
	return must(g.Function(g.pool[len(g.pool)-1], g.any(addendBound), oneOf(g, g.pool...), oneOf(g, g.pool...)))
}

func oneOf[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) draw(count int) {
	for range count {
		oneOf(g,
			g.drawElementwise, g.drawElementwise, g.drawElementwise, g.drawReshape, g.drawTranspose, g.drawBroadcast,
			g.drawReduce, g.drawReduce, g.drawDot, g.drawDot, g.drawConvolution, g.drawConcatenate, g.drawSliceOrPad,
			g.drawAlongAxis, g.drawWindow, g.drawDynamic, g.drawIndexed, g.drawLoop, g.drawConditional, g.drawCentered,
		)()
	}
}

// add puts a value into the pool, unless it is too large.
func (g *generator) add(v value, bound int) {
	if s := g.Shape(v); s.Len() <= mostElements && s.Rank() <= 5 {
		g.pool, g.bounds[v] = append(g.pool, v), bound
	}
}

// within returns v, or its remainder if it may exceed the bound.
func (g *generator) within(v value, bound int) value {
	if known, ok := g.bounds[v]; ok && known <= bound {
		return v
	}
	v = g.Apply(program.Remainder, v, g.Full(g.Shape(v), smallBound))
	g.bounds[v] = smallBound
	return v
}

// any returns a value of the pool, mostly a recent one.
func (g *generator) any(bound int) value {
	return g.within(g.pool[len(g.pool)-1-g.IntN(1+g.IntN(len(g.pool)))], bound)
}

// withAxis returns a value that is no scalar, a copy of its dimensions, and one of its axes.
func (g *generator) withAxis(bound int) (x value, dims []int, axis int) {
	if x = g.any(bound); g.Shape(x).Rank() == 0 {
		x = g.shaped(bound, g.samples, 2)
	}
	return x, slices.Clone(g.Shape(x).Dims), g.IntN(g.Shape(x).Rank())
}

// shaped returns a value with the given dimensions: an arrangement of one in the pool, or else a new one.
func (g *generator) shaped(bound int, dims ...int) value {
	for range 6 {
		x := g.any(bound)
		if v, ok := g.arranged(x, dims); ok {
			g.bounds[v] = g.bounds[x]
			return v
		}
	}
	s := g.number.Of(dims...)
	var v value
	switch choice := g.IntN(4); {
	case choice == 0 && len(dims) > 0:
		v = g.Iota(s, g.IntN(len(dims)))
	case choice == 1:
		v = g.Full(s, float64(g.IntN(2)))
	default:
		key := g.Constant(program.TensorOf(program.Uint64.Of(3), g.Uint64(), 0, 0))
		bits := program.Uint32.Of(dims...)
		v = g.Op(program.Op{Code: program.Random, Args: []value{key}, Results: []shape{bits}, Sizes: dims})
		v = g.Convert(g.Apply(program.Remainder, v, g.Full(bits, 100)), g.number)
	}
	return g.within(v, smallBound)
}

// arranged transposes and broadcasts x to the given dimensions, or reshapes it.
func (g *generator) arranged(x value, dims []int) (_ value, ok bool) {
	from := g.Shape(x).Dims
	var order, axes []int
	for axis, dim := range dims {
		for _, source := range g.Perm(len(from)) {
			if from[source] == dim && !slices.Contains(order, source) && g.IntN(8) > 0 {
				order, axes = append(order, source), append(axes, axis)
				break
			}
		}
	}
	if len(order) == len(from) {
		return g.Broadcast(g.Transpose(x, order...), dims, axes...), true
	}
	if product(from) == product(dims) {
		return g.Reshape(x, dims...), true
	}
	return 0, false
}

func (g *generator) dim() int { return oneOf(g, 1, 2, 2, 3, g.samples) }

func (g *generator) drawElementwise() {
	switch g.IntN(5) {
	case 0:
		x := g.any(factorBound)
		y := g.shaped(factorBound, g.Shape(x).Dims...)
		g.add(g.Apply(program.Multiply, y, x), g.bounds[x]*g.bounds[y])
	case 1:
		x := g.any(addendBound)
		g.add(g.Apply(oneOf(g, program.Negate, program.Abs), x), g.bounds[x])
	case 2:
		x := g.any(addendBound)
		y, z := g.shaped(addendBound, g.Shape(x).Dims...), g.shaped(smallBound, g.Shape(x).Dims...)
		g.add(g.Apply(program.Select, g.Apply(program.Less, z, g.Full(g.Shape(z), 2)), x, y), g.bounds[x]+g.bounds[y])
	default:
		x := g.any(addendBound)
		y := g.shaped(addendBound, g.Shape(x).Dims...)
		g.add(g.Apply(oneOf(g, program.Add, program.Subtract, program.Maximum), x, y), g.bounds[x]+g.bounds[y])
	}
}

// drawReshape merges two axes, or splits one.
func (g *generator) drawReshape() {
	x, dims, axis := g.withAxis(addendBound)
	if factor := oneOf(g, 2, 3, g.samples); dims[axis]%factor == 0 && g.IntN(2) == 0 {
		dims = slices.Replace(dims, axis, axis+1, factor, dims[axis]/factor)
	} else if axis > 0 {
		dims = slices.Replace(dims, axis-1, axis+1, dims[axis-1]*dims[axis])
	}
	g.add(g.Reshape(x, dims...), g.bounds[x])
}

func (g *generator) drawTranspose() {
	x := g.any(addendBound)
	g.add(g.Transpose(x, g.Perm(g.Shape(x).Rank())...), g.bounds[x])
}

func (g *generator) drawBroadcast() {
	x := g.any(addendBound)
	axis := g.IntN(g.Shape(x).Rank() + 1)
	dims := slices.Insert(slices.Clone(g.Shape(x).Dims), axis, g.dim())
	g.add(g.Broadcast(x, dims, program.OtherAxes(len(dims), []int{axis})...), g.bounds[x])
}

func (g *generator) combiner() program.Code {
	return oneOf(g, program.Add, program.Add, program.Maximum)
}

func (g *generator) drawReduce() {
	x, dims, axis := g.withAxis(termBound)
	axes := slices.Compact(slices.Sorted(slices.Values([]int{axis, g.IntN(len(dims))})))
	g.add(g.Reduce(g.combiner(), x, axes...), g.bounds[x]*product(pick(dims, axes)))
}

// drawCentered draws a sum whose terms depend on another sum, and broadcasts it to a further use.
func (g *generator) drawCentered() {
	x, dims, axis := g.withAxis(smallBound)
	kept := program.OtherAxes(len(dims), []int{axis})
	first := g.Broadcast(g.within(g.Reduce(program.Add, x, axis), smallBound), dims, kept...)
	terms := g.Apply(oneOf(g, program.Multiply, program.Subtract), oneOf(g, x, g.Apply(program.Negate, x)), first)
	terms = g.Apply(oneOf(g, program.Add, program.Multiply), oneOf(g, first, x), terms)
	second := g.Broadcast(g.Reduce(program.Add, terms, axis), dims, kept...)
	g.add(g.Apply(program.Add, x, second), 400*dims[axis])
}

func (g *generator) drawDot() {
	x, dims, _ := g.withAxis(factorBound)
	axes := g.Perm(len(dims))
	sums := g.IntN(min(len(dims), 2) + 1)
	batches := g.IntN(min(len(dims)-sums, 1) + 1)
	d := &program.DotAxes{LeftSum: axes[:sums], LeftBatch: axes[sums:][:batches]}
	d.RightSum, d.RightBatch = sequence(0, sums), sequence(sums, batches)
	y := g.shaped(factorBound, append(pick(dims, axes[:sums+batches]), g.dim())...)
	bound := g.bounds[x] * g.bounds[y] * product(pick(dims, d.LeftSum))
	g.add(g.Op(program.Op{Code: program.Dot, Args: []value{x, y}, Dot: d}), bound)
}

func (g *generator) drawConvolution() {
	x, dims, _ := g.withAxis(smallBound)
	if len(dims) < 2 || g.number != program.Float32 {
		return
	}
	c := &program.ConvAxes{Input: g.Perm(len(dims)), Output: g.Perm(len(dims)), FeatureGroups: 1, BatchGroups: 1}
	c.Kernel = sequence(0, len(dims))
	if groups := oneOf(g, 1, 2, g.samples); dims[c.Input[0]]%groups == 0 && g.IntN(2) == 0 {
		c.BatchGroups = groups
	} else if dims[c.Input[1]]%groups == 0 {
		c.FeatureGroups = groups
	}
	kernel := []int{g.dim() * c.FeatureGroups * c.BatchGroups, dims[c.Input[1]] / c.FeatureGroups}
	op := program.Op{Code: program.Convolution, Convolution: c}
	for range dims[2:] {
		op.Window = append(op.Window, g.window())
		kernel = append(kernel, op.Window[len(op.Window)-1].Size)
	}
	op.Args = []value{x, g.shaped(smallBound, kernel...)}
	g.add(g.Op(op), smallBound*smallBound*product(kernel[1:]))
}

func (g *generator) window() program.Window {
	w := program.Window{Size: 1, Stride: 1, Dilation: 1, InputDilation: 1}
	if g.IntN(3) == 0 {
		w.Size, w.Low = 2, 1
	}
	return w
}

func (g *generator) drawWindow() {
	x, dims, _ := g.withAxis(termBound)
	op := program.Op{Code: program.ReduceWindow, Args: []value{x}, Combiner: g.combiner()}
	for range dims {
		op.Window = append(op.Window, g.window())
	}
	if g.number == program.Float32 && op.Combiner == program.Maximum && g.IntN(2) == 0 {
		op.Code, op.Args = program.SelectAndScatter, []value{x, g.shaped(termBound, dims...)}
	}
	g.add(g.Op(op), termBound<<len(dims))
}

func (g *generator) drawConcatenate() {
	x, dims, axis := g.withAxis(addendBound)
	dims[axis] = oneOf(g, dims[axis], g.dim())
	y := g.shaped(addendBound, dims...)
	g.add(g.Concatenate(axis, y, x), max(g.bounds[x], g.bounds[y]))
}

func (g *generator) drawSliceOrPad() {
	x, dims, axis := g.withAxis(addendBound)
	amount := func() int { return oneOf(g, 0, 1, g.samples, dims[axis]/2) }
	if start, limit := amount(), dims[axis]-amount(); start < limit && g.IntN(2) == 0 {
		g.add(g.Slice(x, axis, start, limit), g.bounds[x])
		return
	}
	padding := make([]program.Padding, len(dims))
	padding[axis] = program.Padding{Low: amount(), High: amount(), Interior: oneOf(g, 0, 0, 0, 1)}
	op := program.Op{Code: program.Pad, Args: []value{x, g.shaped(smallBound)}, Padding: padding}
	g.add(g.Op(op), max(g.bounds[x], smallBound))
}

func (g *generator) drawAlongAxis() {
	x, dims, axis := g.withAxis(termBound)
	index := []shape{program.Int32.Of(1)}
	op := oneOf(g,
		program.Op{Code: program.Reverse, Axes: []int{axis}},
		program.Op{Code: program.Cumulative, Axis: axis, Combiner: program.Add},
		program.Op{Code: program.ArgMax, Axis: axis, Results: index},
		program.Op{Code: program.TopK, Results: []shape{g.number.Of(1), program.Int32.Of(1)}},
		program.Op{Code: program.Sort, Axis: axis, Keys: 1, Args: []value{g.shaped(termBound, dims...)}})
	op.Args = append(op.Args, x)
	g.add(g.Convert(oneOf(g, g.Emit(op)...), g.number), termBound*mostElements)
}

func (g *generator) drawDynamic() {
	x, dims, axis := g.withAxis(addendBound)
	dims[axis] = oneOf(g, 1, dims[axis])
	starts := slices.Repeat([]value{g.Convert(g.shaped(smallBound), program.Int32)}, len(dims))
	op := program.Op{Code: program.DynamicSlice, Args: []value{x}, Results: []shape{g.number.Of(dims...)}}
	if g.IntN(2) == 0 {
		op.Code, op.Args = program.DynamicUpdateSlice, []value{x, g.shaped(addendBound, dims...)}
	}
	op.Args = append(op.Args, starts...)
	g.add(g.Op(op), addendBound)
}

// drawIndexed draws a gather or scatter. Another axis may be a batch axis, or be indexed by an iota to the same effect.
func (g *generator) drawIndexed() {
	x, dims, axis := g.withAxis(termBound)
	n := &program.Indexing{Collapsed: []int{axis}, Indexed: []int{axis}}
	other, count := g.IntN(len(dims)), g.dim()
	if other != axis {
		count = dims[other]
	}
	indices := g.Convert(g.shaped(smallBound, count, 2, 1), program.Int32)
	if other != axis && g.IntN(2) == 0 {
		n.OperandBatch, n.IndexBatch = []int{other}, []int{0}
	} else if other != axis && g.IntN(2) == 0 {
		n.Collapsed, n.Indexed = []int{min(axis, other), max(axis, other)}, []int{other, axis}
		indices = g.Concatenate(2, g.Iota(g.Shape(indices), oneOf(g, 0, 0, 1)), indices)
	}
	n.WindowAxes = sequence(2, len(dims)-len(n.Collapsed)-len(n.OperandBatch))
	for _, single := range slices.Concat(n.Collapsed, n.OperandBatch) {
		dims[single] = 1
	}
	result := g.Op(program.Op{Code: program.Gather, Args: []value{x, indices}, Indexing: n, Sizes: dims})
	if g.IntN(2) == 0 {
		args := []value{x, indices, g.shaped(termBound, g.Shape(result).Dims...)}
		combiner := oneOf(g, g.combiner(), g.combiner(), program.Replace)
		result = g.Op(program.Op{Code: program.Scatter, Args: args, Indexing: n, Combiner: combiner})
	}
	g.add(result, termBound*(1+2*count))
}

// body returns a generator for a body with a first input of int32, and further ones like the operands.
func (g *generator) body(operands []value) (_ *generator, first value, inputs []value) {
	inner := &generator{Rand: g.Rand, samples: g.samples, number: g.number, depth: g.depth + 1, bounds: map[value]int{}}
	first = inner.Input(program.Int32.Of())
	for _, v := range operands {
		inputs = append(inputs, inner.Input(g.Shape(v)))
		inner.add(inputs[len(inputs)-1], smallBound)
	}
	return inner, first, inputs
}

// operands returns some small values for a body.
func (g *generator) operands() []value {
	return []value{g.any(smallBound), g.any(smallBound), g.within(g.shaped(smallBound, g.samples, 3), smallBound)}
}

// drawLoop draws a loop with a counter, an accumulator, and a state that is replaced or kept.
func (g *generator) drawLoop() {
	if g.depth == 2 {
		return
	}
	const bound = 3
	state := g.operands()
	body, counter, inputs := g.body(state)
	body.draw(1 + g.IntN(4))
	term := body.any(termBound)
	if g.IntN(2) == 0 {
		term = body.weightGradient()
	}
	outputs := []value{body.Apply(program.Add, counter, body.Scalar(program.Int32, 1))}
	for _, input := range inputs {
		outputs = append(outputs, oneOf(g, input, body.shaped(smallBound, body.Shape(input).Dims...)))
	}
	outputs = append(outputs, body.Apply(program.Add, body.Input(body.Shape(term)), term))
	total := g.shaped(smallBound, body.Shape(term).Dims...)

	condition, counter, _ := g.body(state)
	condition.Input(body.Shape(term))
	limit := condition.Scalar(program.Int32, bound)
	if g.IntN(8) == 0 {
		limit = condition.Apply(program.Minimum, limit, condition.index())
	}
	results := g.Emit(program.Op{
		Code:  program.While,
		Args:  slices.Concat([]value{g.Scalar(program.Int32, 0)}, state, []value{total}),
		Bound: bound,
		Bodies: []*program.Function{
			must(condition.Function(condition.Apply(program.Less, counter, limit))),
			must(body.Function(outputs...)),
		},
	})
	for _, v := range results {
		g.add(g.Convert(v, g.number), smallBound+bound*termBound)
	}
}

// weightGradient returns a product over the samples, as in the backward loop of a recurrent layer.
func (g *generator) weightGradient() value {
	args := []value{g.shaped(smallBound, g.samples, 6), g.shaped(smallBound, g.samples, 3)}
	axes := &program.DotAxes{LeftSum: []int{0}, RightSum: []int{0}}
	return g.Transpose(g.Op(program.Op{Code: program.Dot, Args: args, Dot: axes}), g.Perm(2)...)
}

// index returns an int32 that depends on all elements of some value.
func (g *generator) index() value {
	x := g.any(termBound)
	return g.Convert(g.within(g.Reduce(program.Add, x, sequence(0, g.Shape(x).Rank())...), smallBound), program.Int32)
}

func (g *generator) drawConditional() {
	if g.depth == 2 {
		return
	}
	operands := g.operands()
	op := program.Op{Code: program.Conditional, Args: slices.Concat([]value{g.index(), g.index()}, operands)}
	var shapes []shape
	for range 2 {
		branch, _, _ := g.body(operands)
		branch.draw(1 + g.IntN(3))
		outputs := []value{branch.any(termBound), branch.any(termBound)}
		for k, s := range shapes {
			outputs[k] = branch.shaped(termBound, s.Dims...)
		}
		op.Bodies = append(op.Bodies, must(branch.Function(outputs...)))
		shapes = op.Bodies[0].OutputShapes()
	}
	for _, v := range g.Emit(op) {
		g.add(v, termBound)
	}
}
