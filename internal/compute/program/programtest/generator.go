package programtest

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// maxRank is the greatest rank of an operand that is drawn freely.
const maxRank = 5

// A generator builds one function. It prefers recent results as operands, so that operations form chains.
type generator struct {
	*dice
	Config
	b      program.Builder
	depth  int             // the bodies around the function
	pool   []program.Value // inputs and results, oldest first
	isUsed map[program.Value]bool
}

func newGenerator(d *dice, c Config, depth int) *generator {
	g := &generator{dice: d, Config: c, depth: depth, isUsed: map[program.Value]bool{}}
	for _, s := range c.Inputs {
		g.pool = append(g.pool, g.b.Input(s))
	}
	return g
}

func (g *generator) drawOps() {
	for range g.Ops {
		g.draw(oneOf(g.dice, g.Codes...))
	}
}

func (g *generator) outputs() (outputs []program.Value) {
	for _, v := range g.pool {
		if !g.isUsed[v] || g.oneIn(8) {
			outputs = append(outputs, v)
		}
	}
	if len(outputs) > 0 && g.oneIn(8) {
		outputs = append(outputs, oneOf(g.dice, outputs...))
	}
	return outputs
}

func (g *generator) finish(outputs []program.Value) *program.Function {
	f, err := g.b.Function(outputs...)
	if err != nil {
		panic("programtest: " + err.Error())
	}
	return f
}

// emit adds an operation with the given operands, and returns its first result if it has one.
func (g *generator) emit(op program.Op, args ...program.Value) (first program.Value) {
	op.Args = args
	results := g.b.Emit(op)
	if err := g.b.Err(); err != nil {
		panic("programtest: " + err.Error())
	}
	for _, v := range args {
		g.isUsed[v] = true
	}
	g.pool = append(g.pool, results...)
	if len(results) > 0 {
		first = results[0]
	}
	return first
}

// declare returns an operation that declares its result.
func declare(code program.Code, result program.Shape) program.Op {
	return program.Op{Code: code, Results: []program.Shape{result}}
}

// A class is a set of element types.
type class func(program.Type) bool

func anyType(program.Type) bool  { return true }
func number(t program.Type) bool { return t != program.Bool }
func bits(t program.Type) bool   { return !t.IsFloat() }

// typeIn draws a type of a class, one of the configured ones if possible. Half of the time it prefers float32.
func (g *generator) typeIn(c class) program.Type {
	isOutside := func(t program.Type) bool { return !c(t) }
	types := slices.DeleteFunc(slices.Clone(g.Types), isOutside)
	if len(types) == 0 {
		types = slices.DeleteFunc(program.Types(), isOutside)
	}
	if slices.Contains(types, program.Float32) && g.oneIn(2) {
		return program.Float32
	}
	return oneOf(g.dice, types...)
}

// dim draws a dimension of at most limit, which is at least 1.
func (g *generator) dim(limit int) int {
	if !g.Tame && g.oneIn(50) {
		return 0
	}
	return g.between(1, max(1, min(limit, g.MaxDim)))
}

// dims draws dimensions with at most room elements.
func (g *generator) dims(rank, room int) []int {
	dims := make([]int, rank)
	for _, axis := range g.permutation(rank) {
		dims[axis] = g.dim(room)
		room /= max(dims[axis], 1)
	}
	return dims
}

// room returns by what factor a tensor of these dimensions may grow.
func (g *generator) room(dims []int) int {
	room := g.MaxLen
	for _, dim := range dims {
		room /= max(dim, 1)
	}
	return room
}

// part draws dimensions that fit in the given ones.
func (g *generator) part(whole []int) []int {
	dims := slices.Clone(whole)
	for axis, dim := range whole {
		if dim > 0 && g.oneIn(2) {
			dims[axis] = g.dim(dim)
		}
	}
	return dims
}

// recent returns a value of the pool whose shape fits, with a preference for the latest.
func (g *generator) recent(fits func(program.Shape) bool) (program.Value, bool) {
	for _, v := range slices.Backward(g.pool) {
		if fits(g.b.Shape(v)) && !g.oneIn(3) {
			return v, true
		}
	}
	return 0, false
}

// operand returns a value of a class with at least leastRank axes, and its shape.
func (g *generator) operand(c class, leastRank int) (program.Value, program.Shape) {
	return g.operandThat(c, leastRank, false)
}

// operandThat is operand, and if asked returns a value that is not empty.
func (g *generator) operandThat(c class, leastRank int, hasElements bool) (program.Value, program.Shape) {
	v, ok := g.recent(func(s program.Shape) bool {
		isWanted := s.Len() > 0 || !hasElements && g.oneIn(3)
		return c(s.Type) && s.Rank() >= leastRank && s.Rank() <= maxRank && g.room(s.Dims) > 0 && isWanted
	})
	if !ok {
		dims := g.dims(g.between(leastRank, maxRank-1), g.MaxLen)
		for axis := range dims {
			if hasElements {
				dims[axis] = max(dims[axis], 1)
			}
		}
		v = g.fresh(g.typeIn(c).Of(dims...))
	}
	return v, g.b.Shape(v)
}

// value returns a value of a shape. Often it is the broadcast or transpose of another, as in real programs.
func (g *generator) value(s program.Shape) program.Value {
	if v, ok := g.recent(s.Equal); ok && !g.oneIn(3) {
		return v
	}
	if v, ok := g.recent(func(other program.Shape) bool { return slices.Equal(other.Dims, s.Dims) }); ok && g.oneIn(4) {
		return g.emit(declare(program.Convert, s), v)
	}
	if s.Rank() > 0 && g.oneIn(3) {
		op := declare(program.Broadcast, s)
		op.Axes = g.subset(s.Rank(), g.between(0, s.Rank()-1))
		return g.emit(op, g.value(s.Type.Of(pick(s.Dims, op.Axes)...)))
	}
	if s.Rank() > 1 && g.oneIn(5) {
		axes := g.permutation(s.Rank())
		return g.emit(program.Op{Code: program.Transpose, Axes: axes}, g.fresh(s.Type.Of(place(s.Dims, axes)...)))
	}
	return g.fresh(s)
}

// fresh returns a new input, or a constant.
func (g *generator) fresh(s program.Shape) program.Value {
	if g.Inputs != nil || s.Len() <= 8 && g.oneIn(3) {
		return g.constant(s)
	}
	v := g.b.Input(s)
	g.pool = append(g.pool, v)
	return v
}

func (g *generator) constant(s program.Shape) program.Value {
	op := declare(program.Constant, s)
	op.Data = g.tensor(s, g.Tame).Data
	return g.emit(op)
}

// starts returns n integer scalars.
func (g *generator) starts(n int) []program.Value {
	starts := make([]program.Value, n)
	for i := range starts {
		starts[i] = g.value(g.typeIn(program.Type.IsInteger).Of())
	}
	return starts
}

// pick returns list[indices[i]] for each i.
func pick[T any, I ~int](list []T, indices []I) []T {
	picked := make([]T, len(indices))
	for i, index := range indices {
		picked[i] = list[index]
	}
	return picked
}

// place undoes pick for a permutation: it puts list[i] at the index permutation[i].
func place(list, permutation []int) []int {
	placed := make([]int, len(list))
	for i, index := range permutation {
		placed[index] = list[i]
	}
	return placed
}
