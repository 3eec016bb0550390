package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A flow says, for each value of a pooled step's function, where it comes from and what needs it.
type flow struct {
	*graph
	state []program.Variable

	isOfBatch  []bool // it depends on the batch or on a seed, other than through a sum
	hasSamples []bool // it seems to have separate elements for each sample, unlike a statistic of the batch
	isPooled   []bool // it depends on a pooled gradient
	isLearned  []bool // it depends on a pooled gradient or on a trained weight
	isInUpdate []bool // it lies between a pooled gradient and the result of an optimizer
	isUsed     []bool // a gradient, a metric, an assertion or a log of the batch depends on it
}

func newFlow(g *graph, p Pooling) *flow {
	f := &flow{graph: g, state: p.State}
	isRole := func(v value, role program.Role) bool { return int(v) < len(p.State) && p.State[v].Role == role }
	isBatch := func(v value) bool { return int(v) >= len(p.State) && int(v) < len(g.Inputs) }
	isNoSum := func(v value) bool { return g.producer(v, sumCode) == nil }

	f.isOfBatch = g.following(func(v value) bool { return isBatch(v) || isRole(v, program.Seed) }, isNoSum)
	f.hasSamples = f.findSamples(isBatch)
	f.isPooled = g.following(f.isGradient, anyValue)
	f.isLearned = g.following(func(v value) bool { return f.isGradient(v) || isRole(v, program.Trainable) }, anyValue)

	var optimized, used []value
	for i, output := range g.Outputs {
		switch v := value(i); {
		case isRole(v, program.Trainable) || isRole(v, program.Optimizer):
			optimized = append(optimized, output)
		case isRole(v, program.Metric) || i >= len(g.Outputs)-p.Assertions || i >= len(p.State) && f.isOfBatch[output]:
			used = append(used, output)
		}
	}
	for i, op := range g.Ops {
		if op.Code == sumCode || f.isOfModel(i) {
			used = append(used, op.Args...)
		}
	}
	f.isUsed, f.isInUpdate = g.preceding(used, anyValue), g.preceding(optimized, isNoSum)
	for v, isPooled := range f.isPooled {
		f.isInUpdate[v] = f.isInUpdate[v] && isPooled
	}
	return f
}

func anyValue(value) bool { return true }

// following marks some first values, and all that depend on them through values that may be marked.
func (g *graph) following(isFirst, mayMark func(value) bool) []bool {
	marks := make([]bool, len(g.shapes))
	for v, i := range g.producers {
		isReached := i >= 0 && anyMarked(marks, g.Ops[i].Args)
		marks[v] = isFirst(value(v)) || isReached && mayMark(value(v))
	}
	return marks
}

// preceding marks some last values, and all on which they depend through values that may be passed.
func (g *graph) preceding(last []value, mayPass func(value) bool) []bool {
	marks := make([]bool, len(g.shapes))
	for _, v := range last {
		marks[v] = true
	}
	for v, i := range slices.Backward(g.producers) {
		if i >= 0 && marks[v] && mayPass(value(v)) {
			for _, arg := range g.Ops[i].Args {
				marks[arg] = true
			}
		}
	}
	return marks
}

func anyMarked(marks []bool, values []value) bool {
	return slices.ContainsFunc(values, func(v value) bool { return marks[v] })
}

// isCount reports whether a value is the sum of the number 1, by which a front end counts the batches.
func (f *flow) isCount(v value) bool {
	sum := f.producer(v, sumCode)
	return sum != nil && f.shapes[v].Rank() == 0 && f.isAll(sum.Args[0], 1)
}

func (f *flow) isGradient(v value) bool { return f.producer(v, sumCode) != nil && !f.isCount(v) }

// isOfModel reports whether operation i is a layer that works on the batch. Such work is never repeated in the update.
func (f *flow) isOfModel(i int) bool {
	isLayer := slices.Contains([]program.Code{program.Dot, program.Convolution, program.While}, f.Ops[i].Code)
	return isLayer && f.isOfBatch[f.firsts[i]]
}

// findSamples returns hasSamples. It takes the samples to be on the first axis, as they are in the batch.
func (f *flow) findSamples(isBatch func(value) bool) []bool {
	marks := make([]bool, len(f.shapes))
	keepsSamples := func(op *program.Op) bool {
		switch op.Code {
		case sumCode:
			return false
		case program.Reduce:
			return marks[op.Args[0]] && !slices.Contains(op.Axes, 0)
		case program.Dot: // a product of two tensors of samples sums over them
			return marks[op.Args[0]] != marks[op.Args[1]] || len(op.Dot.LeftBatch) > 0 && marks[op.Args[0]]
		case program.Scatter:
			return marks[op.Args[0]] || op.Combiner == program.Replace && anyMarked(marks, op.Args)
		}
		return anyMarked(marks, op.Args)
	}
	for v, i := range f.producers {
		marks[v] = isBatch(value(v)) || i >= 0 && f.shapes[v].Len() > 1 && keepsSamples(&f.Ops[i])
	}
	return marks
}

// A reach describes how far the old values of some variables get in a step.
type reach struct {
	isRepeated []bool // the value follows from them by operations that can be repeated for each batch
	isBeyond   []bool // it follows from them through the model
}

// reachOf returns the reach of some variables. It ends at the optimizers, at the layers, and where ends says so.
func (f *flow) reachOf(variables []int, ends func(value) bool) reach {
	r := reach{make([]bool, len(f.shapes)), make([]bool, len(f.shapes))}
	for _, i := range variables {
		r.isRepeated[i] = true
	}
	isWhole := func(v value) bool { return r.isRepeated[v] && f.producer(v, program.Broadcast) == nil }
	for i, op := range f.Ops {
		first := f.firsts[i]
		if op.Code == sumCode || anyMarked(f.isInUpdate, f.results(i)) {
			continue
		}
		isReached := anyMarked(r.isRepeated, op.Args)
		isBeyond := isReached && (f.isOfModel(i) || ends(first))
		isBeyond = isBeyond || anyMarked(r.isBeyond, op.Args) && !slices.ContainsFunc(op.Args, isWhole)
		for _, v := range f.results(i) {
			r.isRepeated[v], r.isBeyond[v] = isReached && !isBeyond, isBeyond
		}
	}
	return r
}

// A changeForm describes how the next value of a variable depends on its old one.
type changeForm struct {
	readsItself bool
	readsOthers bool // among the variables of a reach

	// accumulates says that the next value is a multiple of the old one plus a term, perhaps within some limits.
	accumulates bool
	// isAverage says that it is just that sum, and that the factor is the constant decay, between 0 and 1.
	isAverage bool
	decay     float64
}

// mostFormValues bounds the values that are followed for one variable, so that the time stays linear.
const mostFormValues = 256

// A dependence describes a value as a function of one variable.
type dependence struct {
	exists   bool
	isLinear bool // as changeForm.accumulates
	isKnown  bool // whether it is linear without limits, and factor is the coefficient
	factor   float64
}

// formOf returns the form of a variable's change within a reach.
func (f *flow) formOf(variable int, r reach) changeForm {
	var form changeForm
	known := map[value]dependence{value(variable): {exists: true, isLinear: true, isKnown: true, factor: 1}}
	visits := 0
	var visit func(v value) dependence
	visit = func(v value) dependence {
		d, isVisited := known[v]
		switch i := f.producers[v]; {
		case isVisited:
		case !r.isRepeated[v]:
			return dependence{isLinear: true, isKnown: true}
		case i < 0:
			d, form.readsOthers = dependence{isLinear: true, isKnown: true}, true
		case visits+len(f.Ops[i].Args) > mostFormValues:
			d, form.readsOthers = dependence{exists: true}, true
		default:
			visits += len(f.Ops[i].Args)
			var args []dependence
			for _, arg := range f.Ops[i].Args {
				args = append(args, visit(arg))
			}
			d = f.dependenceOf(&f.Ops[i], args)
		}
		known[v] = d
		return d
	}
	d := visit(f.Outputs[variable])
	form.readsItself, form.accumulates, form.decay = d.exists, d.exists && d.isLinear, d.factor
	form.isAverage = d.isKnown && 0 < d.factor && d.factor < 1
	return form
}

// dependenceOf returns the dependence of an operation's result, given those of its operands.
func (f *flow) dependenceOf(op *program.Op, args []dependence) dependence {
	exists := func(d dependence) bool { return d.exists }
	at := slices.IndexFunc(args, exists)
	if at < 0 {
		return dependence{isLinear: true, isKnown: true}
	}
	d, isAlone := args[at], !slices.ContainsFunc(args[at+1:], exists)
	areLinear := !slices.ContainsFunc(args, func(d dependence) bool { return !d.isLinear })
	switch op.Code {
	case program.Add:
		return dependence{true, areLinear, args[0].isKnown && args[1].isKnown, args[0].factor + args[1].factor}
	case program.Subtract:
		return dependence{true, areLinear, args[0].isKnown && args[1].isKnown, args[0].factor - args[1].factor}
	case program.Multiply, program.Divide:
		if scale := f.unspread(op.Args[1-at]); isAlone && f.shapes[scale].Len() == 1 {
			return f.scaled(d, op.Code, at, scale)
		}
	case program.Reshape:
		return d
	case program.Transpose, program.Convert, program.Negate, program.Maximum, program.Minimum:
		return dependence{exists: true, isLinear: areLinear}
	case program.Select:
		return dependence{exists: true, isLinear: areLinear && at > 0}
	case program.Scatter:
		return dependence{exists: true, isLinear: areLinear && at == 0 && isAlone && op.Combiner != program.Replace}
	}
	return dependence{exists: true}
}

// scaled returns the dependence of a product or a quotient of a scalar and of operand number at.
func (f *flow) scaled(d dependence, code program.Code, at int, scale value) dependence {
	constant := f.producer(scale, program.Constant)
	if code == program.Divide && at == 1 || constant == nil {
		return dependence{exists: true, isLinear: d.isLinear && (code == program.Multiply || at == 0)}
	}
	x := program.Tensor{Shape: f.shapes[scale], Data: constant.Data}.Float64s()[0]
	if code == program.Divide {
		x = 1 / x
	}
	d.factor = float64(d.factor * x) // the conversion keeps a later sum from being fused with the product
	return d
}

// unspread returns the operand of a broadcast, and any other value itself.
func (g *graph) unspread(v value) value {
	if broadcast := g.producer(v, program.Broadcast); broadcast != nil {
		return broadcast.Args[0]
	}
	return v
}
