package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// These are the rules of numerics.GuessedPooling, which only stored runs follow. pool_rules.go has the present ones.
//
// Each batch of a pooled step computes its own next state. The first of these rules that applies combines them:
//
//	the variable                                   its next value
//	is a seed                                      that of the first batch
//	is a metric or a weight that is a sum          the old value, and what each batch adds to it
//	is another metric that reads itself            as if the batches came one after the other: see pool_replay.go
//	is equal for all, and no optimizer's result    likewise
//	is an optimizer's result                       computed once
//	is a float that a formula computes             the mean, as for the moving statistics of a normalization
//
// If that formula sees the batch only through the next values of such means, as a teacher's statistics follow those of
// its student, it reads the pooled ones instead. The variable is then equal for all.
//
// Any other variable is an error. It may be a queue of samples or the state of a recurrent layer, and a mean of those
// would be wrong without a sign. So is a vector of integers that advances by itself, since that is how a generator of
// random numbers looks whose seed is not declared, and all batches would get the same numbers.

// lowerByGuesses emits the step, and returns the shared next value of each variable.
func (p *pooler) lowerByGuesses() ([]value, error) {
	for _, op := range p.from.Ops {
		op.Args = pick(p.own, op.Args)
		if op.Code == sumCode {
			p.own = append(p.own, p.sum(op.Args[0], GradientName))
			continue
		}
		p.own = append(p.own, sequence(p.emit(op), len(op.Results))...)
	}
	p.seen = p.own
	return p.nextState()
}

// nextState returns the shared next value of each variable.
func (p *pooler) nextState() ([]value, error) {
	sums, readsMetric := p.findSums(), p.dependents(func(i int) bool { return p.State[i].Role == program.Metric })
	isOptimized := p.optimizedValues()
	next := make([]value, len(p.State))
	var metrics, weights, counters []int // that are replayed; counters only beside weights, which may read them
	var means []int
	for i, v := range p.State {
		old, output := value(i), p.from.Outputs[i]
		own := p.own[output]
		isSharedWeight := v.Role == program.Weight && !p.isLocal(own)
		switch terms, isSum := sums[i]; {
		case output == old || v.Shape.Len() == 0:
			next[i] = old
		case v.Role == program.Seed:
			next[i] = p.first(own, v.Name)
		case isSharedWeight && isOptimized[output]:
			next[i] = own
		case isSharedWeight && v.Shape.Type.IsInteger() && v.Shape.Len() > 1:
			return nil, p.noRule(i, "it may be the state of a generator, which would give all batches the same numbers")
		case isSum:
			next[i] = p.accumulated(old, terms, v.Name)
			if isSharedWeight {
				counters = append(counters, i)
			}
		case v.Role == program.Metric && readsMetric[output]:
			metrics = append(metrics, i)
		case isSharedWeight:
			next[i], weights = own, append(weights, i)
		case !p.isLocal(own):
			next[i] = own
		case !v.Shape.Type.IsFloat() || !p.isFormula(output):
			return nil, p.noRule(i, "it keeps values of the batch, and these have no mean")
		default:
			next[i], means = p.averaged(i), append(means, i)
		}
	}
	if metrics != nil && !p.replayMetrics(metrics, next, readsMetric) {
		return nil, p.noRule(metrics[0], "it is a metric that is no sum, and it needs too much of each batch")
	}
	followers, isMean := p.followMeans(means, next)
	weights = append(weights, followers...)
	if weights != nil && !p.replayWeights(weights, counters, next, isMean) {
		return nil, p.noRule(weights[0], "its change has too many operations to be repeated for each batch")
	}
	return next, nil
}

// optimizedValues marks the values that follow from a pooled gradient, other than through a trained weight.
func (p *pooler) optimizedValues() []bool {
	marks, isTrained := make([]bool, len(p.from.shapes)), make([]bool, len(p.from.shapes))
	for i, op := range p.from.Ops {
		marks[p.from.firsts[i]] = op.Code == sumCode
	}
	for i, v := range p.State {
		isTrained[p.from.Outputs[i]] = isTrained[p.from.Outputs[i]] || v.Role == program.Trainable
	}
	p.propagate(marks, func(v value) bool { return !isTrained[v] })
	return marks
}

// averaged returns the mean of a variable's next values. It adds the changes, which keep more digits. A moving average
// counts each absent batch as no change, so that the few batches at the end of an epoch do not weigh more.
func (p *pooler) averaged(variable int) value {
	old, output, name := value(variable), p.from.Outputs[variable], p.State[variable].Name
	change := p.emit(p.to.apply(program.Subtract, p.own[output], old))
	count := p.count
	if p.isBlendOf(output, old, mostBlendDepth) {
		count = p.emit(scalar(program.Float32, float64(p.Batches)))
	}
	return p.emit(p.to.apply(program.Add, old, p.divided(p.sum(change, name), count)))
}

// followMeans puts the next values of some averaged variables into own, and corrects those that follow from the others
// alone. It returns the weights among these followers, and marks the values of the function that remain means.
func (p *pooler) followMeans(variables []int, next []value) (followers []int, isMean []bool) {
	means := map[value]value{} // by output; a copy of a moving average has the same one
	for _, i := range variables {
		output := p.from.Outputs[i]
		if _, isKnown := means[output]; !isKnown || p.isBlendOf(output, value(i), mostBlendDepth) {
			means[output] = next[i]
		}
	}
	isMean = make([]bool, len(p.own))
	p.own = p.substituted(func(v, derived value) value {
		if mean, isAveraged := means[v]; isAveraged && p.isLocal(derived) {
			isMean[v] = true
			return mean
		}
		return derived
	})
	for _, i := range variables {
		output := p.from.Outputs[i]
		next[i] = p.own[output]
		if !isMean[output] && p.State[i].Role == program.Weight {
			followers = append(followers, i)
		}
	}
	return followers, isMean
}

// mostBlendDepth suffices for a moving average that is updated a few times in a step.
const mostBlendDepth = 6

// isBlendOf reports whether element-wise operations lead from one value to another within some depth.
func (p *pooler) isBlendOf(v, from value, depth int) bool {
	i := p.from.producers[v]
	if i < 0 || depth == 0 || !p.from.Ops[i].Code.IsElementwise() {
		return v == from
	}
	return slices.ContainsFunc(p.from.Ops[i].Args, func(arg value) bool { return p.isBlendOf(arg, from, depth-1) })
}

// isFormula reports whether a value is the result of arithmetic, and not of moving elements.
func (p *pooler) isFormula(v value) bool {
	if reshape := p.from.producer(v, program.Reshape); reshape != nil {
		v = reshape.Args[0]
	}
	if p.from.producers[v] < 0 {
		return false
	}
	switch op := &p.from.Ops[p.from.producers[v]]; op.Code {
	case program.Reduce, program.Dot, program.Broadcast, program.Conditional:
		return true
	case program.Scatter:
		return op.Combiner == program.Add
	default:
		return op.Code.IsElementwise()
	}
}
