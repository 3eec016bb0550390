package gpu

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// A tensor is a flat vector, and the way to compute it. Most tensors are formulas, which give the element at any
// position. A formula is only stored if that pays. Otherwise its readers evaluate it.
type tensor struct {
	id    int
	typ   program.Type
	len   int
	args  []operand
	kind  string // for profiles
	phase int    // of its graph when it was created

	// What computes the tensor. An input has none of these.
	formula  formula
	fold     *fold
	product  *contraction
	task     *task
	control  *control
	counter  *counter
	resultOf *tensor // which has the control
	data     []byte  // of a constant in memory

	cost      int  // of the formula, in simple instructions
	isSerial  bool // the formula has a loop
	isLiteral bool // the formula is a constant or a counter, so any kernel can evaluate it

	// A patch overwrites a part of its home. Its formula gives the elements of that part.
	patch *patch

	isStored bool
	isPinned bool    // it is stored whatever that costs
	escapes  bool    // it is read outside of its group, and so it is written
	home     *tensor // whose memory it uses
	target   *tensor // that it should overwrite, if nothing reads that afterwards
	group    *group

	// Where a tensor without a home lies.
	space    space
	offset   int       // in its space; the number of its place
	replaces []*tensor // that have had its part of the arena before
}

type formula func(e *emitter, i ptx.Index) ptx.Value

type patch struct {
	len   int
	place func(e *emitter, i ptx.Index) ptx.Index
}

// A task is a kernel of its own, whose threads store what they like.
type task struct {
	threads int
	run     func(e *emitter, thread ptx.Index)
}

func (t *tensor) bytes() int { return t.len * t.typ.Size() }

func (t *tensor) as(dims ...int) view { return view{t, strided.RowMajor(dims...)} }

// root returns the tensor that owns the memory of t.
func (t *tensor) root() *tensor {
	for t.home != nil {
		t = t.home
	}
	return t
}

// span returns the number of positions that a kernel visits to compute t.
func (t *tensor) span() int {
	switch {
	case t.patch != nil:
		return t.patch.len
	case t.fold != nil:
		return t.args[0].of.len
	}
	return t.len
}

func (t *tensor) pin() *tensor {
	t.isStored, t.isPinned = true, true
	return t
}

// An operand says how a tensor reads another.
type operand struct {
	view
	use use
}

type use int

const (
	aligned  use = iota // position i reads position i
	moved               // each element is read about once
	repeated            // elements are read many times
)

// reading returns views as operands. A view that is not whole, or is broadcast, has a worse use than the given one.
func reading(u use, views ...view) (operands []operand) {
	for _, v := range views {
		switch {
		case v.Len() == 0:
		case v.IsBroadcast():
			operands = append(operands, operand{v, repeated})
		case u == aligned && !v.isWhole():
			operands = append(operands, operand{v, moved})
		default:
			operands = append(operands, operand{v, u})
		}
	}
	return operands
}

// A graph is a function or a body in terms of tensors.
type graph struct {
	*compiler
	tensors []*tensor         // in an order in which they can be computed
	known   map[string][]view // the results of what has been added, by a key of the operation and its operands
	phase   int               // no kernel computes tensors of two phases
	bundles bool              // launches take most of its time, as in the body of a loop or in an update: see fuse
}

func (c *compiler) newGraph() *graph { return &graph{compiler: c, known: map[string][]view{}} }

// newTensor returns a tensor in memory that belongs to no graph.
func (c *compiler) newTensor(typ program.Type, n int) *tensor {
	c.tensors++
	if n > program.MaxElements {
		panic(ptx.ErrRange)
	}
	return (&tensor{id: c.tensors, typ: typ, len: n}).pin()
}

// add appends a tensor. Only a formula may stay out of memory.
func (g *graph) add(t *tensor) *tensor {
	t.id, t.phase = g.newTensor(t.typ, t.len).id, g.phase
	if t.formula == nil || t.isSerial || t.patch != nil {
		t.pin()
	}
	g.tensors = append(g.tensors, t)
	return t
}

// An arrayFormula gives the element of an array at some indices.
type arrayFormula func(e *emitter, at []ptx.Index) ptx.Value

// array adds a row-major array.
func (g *graph) array(t *tensor, dims []int, f arrayFormula) view {
	t.len = product(dims)
	t.formula = func(e *emitter, i ptx.Index) ptx.Value { return f(e, e.Digits(i, dims)) }
	return g.add(t).as(dims...)
}

// remember returns the results that are known for a name and some operands. At the first call it builds them.
func (g *graph) remember(name string, args []view, build func() []view) []view {
	key := []byte(name)
	for _, v := range args {
		key = fmt.Append(key, v.of.id, v.layout)
	}
	results, ok := g.known[string(key)]
	if !ok {
		results = build()
		g.known[string(key)] = results
	}
	return results
}

// copy returns a new tensor with the elements of v, in row-major order.
func (g *graph) copy(v view) *tensor {
	f := func(e *emitter, i ptx.Index) ptx.Value { return e.nth(v, i) }
	return g.add(&tensor{typ: v.of.typ, len: v.Len(), args: reading(aligned, v), formula: f})
}

// dense returns a whole view with the elements of v.
func (g *graph) dense(v view) view {
	if v.isWhole() {
		return v.of.as(v.Dims...)
	}
	flat := v.with(v.Merged())
	return g.remember("dense", []view{flat}, func() []view { return []view{g.copy(flat).as()} })[0].of.as(v.Dims...)
}

func (g *graph) reshape(v view, dims ...int) view {
	if v.Len() == 0 {
		return g.literal(v.of.typ, 0, dims)
	}
	if l, ok := v.Reshaped(dims); ok {
		return v.with(l)
	}
	return g.dense(v).of.as(dims...)
}

// literal returns an array whose elements all have the given bits.
func (g *graph) literal(typ program.Type, bits uint64, dims []int) view {
	scalar := g.remember(fmt.Sprint("literal", typ, bits), nil, func() []view {
		f := func(e *emitter, _ ptx.Index) ptx.Value { return e.Bits(registerType(typ), bits) }
		return []view{g.add(&tensor{typ: typ, len: 1, formula: f, isLiteral: true}).as()}
	})[0]
	return scalar.with(scalar.Broadcast(slices.Clone(dims), nil))
}

// constant returns a value that all copies share.
func (g *graph) constant(t program.Tensor) view {
	size, dims := t.Type.Size(), withCopies(1, t.Dims)
	if t.Len() == 0 {
		return g.literal(t.Type, 0, dims)
	}
	if !slices.Equal(t.Data[size:], t.Data[:len(t.Data)-size]) {
		stored := g.newTensor(t.Type, t.Len())
		stored.data = t.Data
		return stored.as(dims...)
	}
	return g.literal(t.Type, firstBits(t), dims)
}

// firstBits returns the first element of a tensor, as a register holds it.
func firstBits(t program.Tensor) (bits uint64) {
	for _, b := range slices.Backward(t.Data[:t.Type.Size()]) {
		bits = bits<<8 | uint64(b)
	}
	if t.Type == program.Int8 {
		return uint64(int8(bits))
	}
	return bits
}
