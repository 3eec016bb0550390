package device

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Graph calls functions on arrays, which it loads from places in memory and stores there. Its zero value is empty.
// Its methods panic if they are misused.
//
// Cuts divide a graph into sections. Between two of them, the host may read what has been stored, and write what has
// yet to be loaded.
type Graph struct {
	Places []Array
	Nodes  []Node
	Values []Array // the results of all nodes, in their order
}

// An Array has some copies of a tensor, one for each microbatch. In memory, they follow each other without a gap.
type Array struct {
	program.Shape
	Copies int
}

// Size returns the bytes of all copies.
func (a Array) Size() int { return a.Copies * a.Bytes() }

// A Value is an index in Graph.Values.
type Value int

// A Node is a call of the graph's method with the name of its Kind.
type Node struct {
	Kind     Kind
	Args     []Value
	Place    int
	Function *program.Function
	Copies   int // of the results of a call
}

// A Kind is the kind of a node.
type Kind uint8

// The kinds.
const (
	Load Kind = iota
	Call
	Stack
	Store
	Cut
)

// Place adds a place, and returns its number.
func (g *Graph) Place(a Array) int {
	g.Places = append(g.Places, a)
	return len(g.Places) - 1
}

func (g *Graph) add(n Node, results ...Array) (values []Value) {
	g.Nodes = append(g.Nodes, n)
	for _, a := range results {
		values, g.Values = append(values, Value(len(g.Values))), append(g.Values, a)
	}
	return values
}

// Load returns what a place holds when the present section begins. The graph must not have stored it.
func (g *Graph) Load(place int) Value {
	return g.add(Node{Kind: Load, Place: place}, g.Places[place])[0]
}

// Call runs a function once for each of some copies. An argument has as many, or a single one that all calls share.
func (g *Graph) Call(copies int, f *program.Function, args ...Value) []Value {
	fits := func(v Value, input program.Shape) bool {
		a := g.Values[v]
		return a.Equal(input) && (a.Copies == 1 || a.Copies == copies)
	}
	if !slices.EqualFunc(args, f.Inputs, fits) {
		panic(fmt.Sprintf("device: the arguments do not suit %d copies of a function of %v", copies, f.Inputs))
	}
	var results []Array
	for _, shape := range f.OutputShapes() {
		results = append(results, Array{shape, copies})
	}
	return g.add(Node{Kind: Call, Args: slices.Clone(args), Function: f, Copies: copies}, results...)
}

// Stack returns a single tensor, whose first axis has the copies of a value.
func (g *Graph) Stack(v Value) Value {
	a := g.Values[v]
	stacked := Array{a.Type.Of(slices.Concat([]int{a.Copies}, a.Dims)...), 1}
	return g.add(Node{Kind: Stack, Args: []Value{v}}, stacked)[0]
}

// Store writes a value to a place by the end of the present section, with canonical NaNs. A place is stored at most
// once. If the graph loads it too, it must be stored in the last section.
func (g *Graph) Store(place int, v Value) {
	if a, to := g.Values[v], g.Places[place]; !a.Equal(to.Shape) || a.Copies != to.Copies {
		panic(fmt.Sprintf("device: storing %d copies of %v as %d of %v", a.Copies, a.Shape, to.Copies, to.Shape))
	}
	g.add(Node{Kind: Store, Args: []Value{v}, Place: place})
}

// Cut begins the next section.
func (g *Graph) Cut() { g.add(Node{Kind: Cut}) }
