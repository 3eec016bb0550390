package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// views lists the operations of a lowered graph whose results are never passed from function to function. Each function
// that uses one repeats the operation, which costs next to nothing once an executor has merged it with its user.
type views struct {
	isView []bool    // of each operation
	roots  [][]value // of each value: itself, or the stored values of which it is a view
}

// The limits of views.
const (
	mostViewDepth = 6  // views of views
	mostViewBytes = 64 // of a constant

	mostNormalizedDepth = 10 // see followsNormalization
)

func findViews(g *lowered, isLive []bool, version int) views {
	repeatsMore := !numerics.StoredActivations.In(version)
	isStored := make([]bool, len(g.shapes)) // some user reads the value from memory
	for _, i := range indicesOf(isLive) {
		if op := &g.Ops[i]; !op.Code.IsElementwise() && op.Code != program.Reduce {
			for _, v := range op.Args {
				isStored[v] = true
			}
		}
	}

	w := views{make([]bool, len(g.Ops)), make([][]value, len(g.shapes))}
	for v := range w.roots {
		w.roots[v] = []value{value(v)}
	}
	depths := make([]int, len(g.shapes))
	for _, i := range indicesOf(isLive) {
		op, v := &g.Ops[i], g.firsts[i]
		depth := slices.Max(append(pick(depths, op.Args), 0))
		switch op.Code {
		case program.Constant, program.Iota:
			w.isView[i] = len(op.Data) <= mostViewBytes
		case program.Reshape, program.Broadcast:
			w.isView[i] = depth < mostViewDepth
		case program.Transpose, program.Slice:
			w.isView[i] = depth < mostViewDepth && w.isOfKeptVariable(g, op.Args[0])
		case program.Reverse: // of a kernel, for the gradient of a convolution's input
			w.isView[i] = repeatsMore && depth < mostViewDepth
		case program.Negate, program.Add, program.Subtract, program.Multiply:
			// This is x - mean, which the backward pass needs besides x.
			isFused := g.sites[v] == local && !isStored[v]
			w.isView[i] = depth < mostViewDepth && isFused && len(w.localRoots(g, op.Args)) <= 1
		}
		if repeatsMore && depth < mostNormalizedDepth && w.followsNormalization(g, i) {
			w.isView[i] = true
		}
		if w.isView[i] {
			w.roots[v], depths[v] = w.rootsOf(op.Args), depth+1
		}
	}
	return w
}

// followsNormalization reports whether operation i is cheap, and reads only one local value, which is from an earlier
// round. So it is with a batch normalization, a ReLU after it, and the mask of that ReLU. The backward pass needs the
// value anyway, and repeating these operations is faster than passing their results through main memory.
func (w views) followsNormalization(g *lowered, i int) bool {
	op, v := &g.Ops[i], g.firsts[i]
	switch op.Code {
	case program.Add, program.Subtract, program.Multiply, program.Maximum, program.Minimum,
		program.Less, program.LessEqual, program.Greater, program.GreaterEqual, program.And:
		roots := w.localRoots(g, op.Args)
		return len(roots) == 1 && g.rounds[roots[0]] < g.rounds[v] && g.shapes[roots[0]].Len() == g.shapes[v].Len()
	}
	return false
}

// isOfKeptVariable reports whether a value is a view of a variable that the step does not change. Such weights may be
// most of a node's memory, as the base of an adapter is, so a step must not rearrange them. This decides no bit.
func (w views) isOfKeptVariable(g *lowered, v value) bool {
	if len(w.roots[v]) != 1 {
		return false
	}
	root := w.roots[v][0]
	return int(root) < min(len(g.Inputs), len(g.Outputs)) && g.Outputs[root] == root && g.sites[root] == shared
}

// rootsOf returns the distinct values that must be stored so that some values can be used.
func (w views) rootsOf(values []value) []value {
	roots := slices.Concat(pick(w.roots, values)...)
	slices.Sort(roots)
	return slices.Compact(roots)
}

// localRoots returns the local values among the roots of some values.
func (w views) localRoots(g *lowered, values []value) []value {
	return slices.DeleteFunc(w.rootsOf(values), func(root value) bool { return g.sites[root] != local })
}
