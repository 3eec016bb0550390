package fast

import (
	"encoding/binary"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A tensor is a flat vector of elements: a constant, an input, or a result of a node.
type tensor struct {
	id       int // ascending in the order of creation, within a plan
	typ      program.Type
	storage  program.Storage // of an input of float32 that has 16 bits: see stored.go
	len      int
	constant []byte // the elements of a constant
	node     *node  // that computes the tensor; nil for constants and inputs, and after compilation

	invariant          bool // it has the same elements in all iterations of the loop whose body is being compiled
	needsCanonicalNaNs bool // it is an output, and no task sees to that yet
	stored             bool // it must be in memory, not only in the registers of a loop

	// Where the tensor lies. During compilation, offset is relative to within, if that is set.
	placed bool
	within *tensor
	home   int // an index of Workspace.homes
	offset int // in bytes
	size   int // in bytes; set at the end of the compilation
}

func (t *tensor) bytes() int {
	if t.storage != "" {
		return 2 * t.len
	}
	return t.len * t.typ.Size()
}

// placeIn makes the tensor a part of another one.
func (t *tensor) placeIn(outer *tensor, offset int) {
	t.placed, t.within, t.offset = true, outer, offset
}

// as returns the whole tensor as a row-major array.
func (t *tensor) as(dims ...int) view { return view{t, strided.RowMajor(dims...)} }

// A view is an array whose elements lie in a tensor. Every value of a function becomes a view, so transposing,
// broadcasting, slicing and reversing cost nothing until an operation reads the result.
type view struct {
	of *tensor
	layout
}

func (v view) shape() program.Shape { return v.of.typ.Of(v.Dims...) }

// with returns another view of the same tensor.
func (v view) with(l layout) view { return view{v.of, l} }

func (v view) transposed(axes []int) view { return v.with(v.Permuted(axes)) }

// isWhole reports whether the view has all elements of its tensor, in their order.
func (v view) isWhole() bool { return v.Offset == 0 && v.Len() == v.of.len && v.IsContiguous() }

// A node computes tensors from views. It has either a task, or it becomes a part of a loop over tiles: then it is a
// fold, a source of random bits, or an element-wise operation.
type node struct {
	args    []view
	results []*tensor
	once    bool // all operands are invariant, so the first iteration of the enclosing loop computes it for all

	task    task
	reuses  []reuse // of a task
	canFail bool    // the task must run even if nothing reads its results

	code   program.Code // of an element-wise operation
	fold   *fold
	random *random
	group  *group // the loop that stores the result, if any does
}

// A reuse lets a result take the memory of an operand that nothing reads afterwards.
type reuse struct{ result, operand *tensor }

// copyCode is the element-wise operation that changes nothing. It makes a view dense.
const copyCode program.Code = "copy"

// A graph is a function in terms of nodes.
type graph struct {
	*compiler
	nodes  []*node                // in an order in which they can run
	known  map[string][]view      // the results of what has been added, by a key of the operation and its operands
	pads   map[string]padOperands // by the key of their result
	hoists bool                   // the function is the body of a loop
}

func (c *compiler) newGraph() *graph {
	return &graph{compiler: c, known: map[string][]view{}, pads: map[string]padOperands{}}
}

func (c *compiler) newTensor(typ program.Type, n int) *tensor {
	t := &tensor{id: len(c.tensors), typ: typ, len: n}
	c.tensors = append(c.tensors, t)
	return t
}

// add appends a node.
func (g *graph) add(n *node) {
	n.once = g.hoists
	for _, arg := range n.args {
		n.once = n.once && arg.of.invariant
	}
	for _, result := range n.results {
		result.node, result.invariant = n, n.once
	}
	g.nodes = append(g.nodes, n)
}

// addTask appends a node with one result.
func (g *graph) addTask(t task, result *tensor, args ...view) *node {
	n := &node{task: t, args: args, results: []*tensor{result}}
	g.add(n)
	return n
}

// mayOverwrite lets a result of a task take the memory of one of its operands, if no other operand shares that.
func (n *node) mayOverwrite(result *tensor, arg view) {
	if arg.isWhole() {
		n.reuses = append(n.reuses, reuse{result, arg.of})
	}
}

// remember returns the results that are known under a key. At the first call it builds them.
func (g *graph) remember(key []byte, build func() []view) []view {
	results, ok := g.known[string(key)]
	if !ok {
		results = build()
		g.known[string(key)] = results
	}
	return results
}

// appendViews appends bytes that identify the views.
func appendViews(key []byte, views []view) []byte {
	for _, v := range views {
		key = appendInts(key, v.of.id, v.Offset, len(v.Dims))
		key = appendInts(key, v.Dims...)
		key = appendInts(key, v.Strides...)
	}
	return key
}

func appendInts(key []byte, numbers ...int) []byte {
	for _, n := range numbers {
		key = binary.AppendVarint(key, int64(n))
	}
	return key
}

// dense returns a view with the same elements in row-major order, which is a copy only if necessary.
func (g *graph) dense(v view) view {
	if v.Len() == 0 || v.IsContiguous() {
		return v
	}
	if hasLongTransposedRows(v.Merged()) {
		return g.remember(appendViews([]byte("transposed "), []view{v}), func() []view {
			return []view{g.assemble(v.shape(), []piece{{v, strided.RowMajor(v.Dims...)}})}
		})[0]
	}
	return g.mapped(copyCode, v.of.typ, v).as(v.Dims...)
}

// hasLongTransposedRows reports whether a merged layout is a transpose of which a tile holds too few rows for the
// kernel, which takes eight at a time.
func hasLongTransposedRows(l layout) bool {
	last := len(l.Dims) - 1
	return last > 0 && l.Strides[last-1] == 1 && l.Strides[last] > 1 && 8*l.Dims[last] > tileLen
}

// reshape returns the elements of v with other dimensions.
func (g *graph) reshape(v view, dims ...int) view {
	l, ok := v.Reshaped(dims)
	if !ok {
		return g.dense(v).of.as(dims...)
	}
	return v.with(l)
}
