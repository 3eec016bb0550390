package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// The batches of a pooled step share one run of the optimizers. All else happens as if they came one after the other.
// The first of these rules that applies gives the next value of a variable:
//
//	the variable                                its next value
//	is a seed                                   that of the first batch
//	is the result of an optimizer               computed once; it must not depend on a batch but through the gradient
//	is a sum                                    the old value, and what each batch adds to it
//	is a moving average with a constant decay   it decays once for each batch, towards the mean of their terms
//	is any other                                its change is repeated in the order of the batches: see pool_order.go
//
// If the batches read a variable that they change, each sees:
//
//	the variable                                the value that a batch sees
//	is an optimizer's count of batches          the old one, plus the number of the batch
//	is a trained weight, or follows these       the old one
//	is a tensor of statistics                   the old one, since statistics change slowly, as weights do
//	is any other, such as a counter             the one that the earlier batches have left, which takes an exchange
//
// The last is impossible if the change needs a layer that reads the variable, as with the state of a recurrent layer,
// or if it needs the optimizer. That is an error, unless the variable is a statistic.

// mostViewRounds bounds the exchanges through which batches get their own values of variables.
const mostViewRounds = 4

// A sequencer lowers a pooled step by these rules.
type sequencer struct {
	*pooler
	flow *flow

	views    []value // by input of the function: what a batch sees of it
	next     []value // by variable
	changing []int   // the variables whose next values have yet to be found, apart from the metrics

	emitted [][2]emission // by operation of the function: for own, and for seen
}

// An emission is a copy of an operation in the lowered graph.
type emission struct {
	args  []value
	first value // 0 if there is none
}

// lowerInOrder emits the step, and returns the shared next value of each variable.
func (p *pooler) lowerInOrder() ([]value, error) {
	s := &sequencer{pooler: p, flow: newFlow(p.from, p.Pooling), emitted: make([][2]emission, len(p.from.Ops))}
	s.views, s.next = slices.Clone(p.own), sequence(value(0), len(p.State))
	readsCount := p.from.following(s.flow.isCount, func(v value) bool { return !s.flow.isGradient(v) })
	for i, v := range p.State {
		output := p.from.Outputs[i]
		switch {
		case output == value(i) || v.Shape.Len() == 0:
		case v.Role == program.Weight && !s.flow.isInUpdate[output]:
			s.changing = append(s.changing, i)
		case v.Role == program.Optimizer && v.Shape.Type.IsInteger() && v.Shape.Rank() == 0 && readsCount[output]:
			s.views[i] = p.emit(p.to.apply(program.Add, value(i), p.filled(v.Shape, p.number)))
		}
	}
	if err := s.checkOptimized(); err != nil {
		return nil, err
	}
	optimized := s.optimized()
	s.emitFunction()
	if err := s.giveViews(); err != nil {
		return nil, err
	}
	for _, i := range optimized {
		s.next[i] = p.own[p.from.Outputs[i]]
	}
	if err := s.finishSeedsAndMetrics(); err != nil {
		return nil, err
	}
	return s.next, s.finishWeights()
}

// optimized lists the variables that an optimizer changes.
func (s *sequencer) optimized() (variables []int) {
	for i, v := range s.State {
		output := s.from.Outputs[i]
		isResult := v.Role == program.Weight && s.flow.isInUpdate[output]
		if (isResult || v.Role == program.Trainable || v.Role == program.Optimizer) && v.Shape.Len() > 0 {
			variables = append(variables, i)
		}
	}
	return variables
}

// checkOptimized returns an error if the batches would give the result of an optimizer different values, or if it
// would decay only once for all of them.
func (s *sequencer) checkOptimized() error {
	isShared := func(v value) bool { return !s.flow.isOfBatch[v] && s.from.producer(v, sumCode) == nil }
	isCounter := make([]bool, len(s.from.shapes))
	for _, i := range s.changing {
		isCounter[i] = !s.flow.isLearned[s.from.Outputs[i]]
	}
	s.propagate(isCounter, isShared)
	isEvent := func(v value) bool { return isCounter[v] && s.from.producer(v, program.Equal) != nil }
	followsEvent := s.from.following(isEvent, isShared)
	isTrained := func(v value) bool { return int(v) < len(s.State) && s.State[v].Role == program.Trainable }
	ofWeights := reach{isRepeated: s.from.following(isTrained, isShared)}
	for _, i := range s.optimized() {
		switch output := s.from.Outputs[i]; {
		case s.flow.isOfBatch[output]:
			return s.noRule(i, "an optimizer changes it, and each batch would also change it in a way of its own")
		case followsEvent[output]:
			return s.noRule(i, "an optimizer changes it, and that change tests a counter that differs between batches")
		case isTrained(value(i)) && s.flow.formOf(i, ofWeights).isAverage:
			return s.noRule(i, "it shrinks by a constant in each update, and not by its optimizer's weight_decay")
		}
	}
	return nil
}

// emitFunction sets own and seen for the present views. It emits only the operations whose operands have changed.
func (s *sequencer) emitFunction() {
	s.own, s.seen = s.own[:len(s.from.Inputs)], slices.Clone(s.views)
	for i, op := range s.from.Ops {
		first, count := s.from.firsts[i], len(op.Results)
		own, seen := pick(s.own, op.Args), pick(s.seen, op.Args)
		switch {
		case s.flow.isOfBatch[first] || op.Code == sumCode:
			own = seen
		case anyMarked(s.flow.isInUpdate, s.from.results(i)):
			seen = own
		}
		forUpdate := s.emitOnce(&s.emitted[i][0], op, own)
		forBatch := forUpdate
		if s.flow.isCount(first) { // so the optimizer's counter advances by 1, as far as a batch can see
			forBatch = seen[0]
		} else if !slices.Equal(own, seen) {
			forBatch = s.emitOnce(&s.emitted[i][1], op, seen)
		}
		s.own, s.seen = append(s.own, sequence(forUpdate, count)...), append(s.seen, sequence(forBatch, count)...)
	}
}

func (s *sequencer) emitOnce(e *emission, op program.Op, args []value) value {
	if e.first != 0 && slices.Equal(e.args, args) {
		return e.first
	}
	op.Args, e.args = args, args
	if op.Code == sumCode {
		e.first = s.sum(args[0], GradientName)
	} else {
		e.first = s.emit(op)
	}
	return e.first
}

// giveViews lets each batch see its own value of the variables that need it, and sets their next values.
func (s *sequencer) giveViews() error {
	f, all := s.flow, s.flow.reachOf(s.changing, noValue)
	var waiting []int
	isStatistic := map[int]bool{}
	for _, i := range s.changing {
		output, form := s.from.Outputs[i], f.formOf(i, all)
		isDerived := !form.readsItself && form.readsOthers // as a codebook is of its sums and counts
		isStatistic[i] = f.isOfBatch[output] && !f.hasSamples[output] && (form.accumulates || isDerived)
		followsWeights := f.isLearned[output] && !f.isOfBatch[output]
		if f.isUsed[i] && !followsWeights && (!isStatistic[i] || s.State[i].Shape.Len() == 1) {
			waiting = append(waiting, i)
		}
	}
	for range mostViewRounds {
		order := s.nextOrder(waiting)
		if order == nil {
			break
		}
		views, next := order.repeat(true)
		for i := range views {
			s.views[i], s.next[i] = views[i], next[i]
		}
		isDone := func(i int) bool {
			_, hasView := views[i]
			return hasView
		}
		waiting, s.changing = slices.DeleteFunc(waiting, isDone), slices.DeleteFunc(s.changing, isDone)
		s.emitFunction()
	}
	if at := slices.IndexFunc(waiting, func(i int) bool { return !isStatistic[i] }); at >= 0 {
		return s.noRule(waiting[at], "each batch needs the value that the one before it has computed")
	}
	return nil
}

func noValue(value) bool { return false }

// nextOrder returns the order of those waiting variables that can get their views now, or nil. Counters are first.
func (s *sequencer) nextOrder(waiting []int) *order {
	f, isWaiting := s.flow, make([]bool, len(s.State))
	for _, i := range waiting {
		isWaiting[i] = true
	}
	repeated := slices.DeleteFunc(slices.Clone(s.changing), func(i int) bool { return f.isUsed[i] && !isWaiting[i] })
	r := f.reachOf(repeated, noValue)
	isLate := s.from.following(func(v value) bool { return r.isBeyond[v] || f.isPooled[v] }, anyValue)
	mustWait := func(i int) bool { return isLate[s.from.Outputs[i]] }
	ready := slices.DeleteFunc(slices.Clone(waiting), mustWait)
	counters := slices.DeleteFunc(slices.Clone(ready), func(i int) bool { return f.isOfBatch[s.from.Outputs[i]] })
	if len(counters) > 0 {
		ready = counters
	}
	if len(ready) == 0 {
		return nil
	}
	o := s.newOrder(ready, r, nil)
	if slices.ContainsFunc(o.variables, mustWait) || o.obstacle() != "" {
		return nil
	}
	return o
}

func (s *sequencer) finishSeedsAndMetrics() error {
	sums, readsMetric := s.findSums(), s.dependents(func(i int) bool { return s.State[i].Role == program.Metric })
	var repeated []int
	for i, v := range s.State {
		output := s.from.Outputs[i]
		switch terms, isSum := sums[i]; {
		case output == value(i) || v.Shape.Len() == 0 || v.Role != program.Seed && v.Role != program.Metric:
		case v.Role == program.Seed:
			s.next[i] = s.first(s.own[output], v.Name)
		case isSum:
			s.next[i] = s.accumulated(value(i), terms, v.Name)
		case readsMetric[output]:
			repeated = append(repeated, i)
		case s.flow.isPooled[output] && !s.isLocal(s.seen[output]):
			s.next[i] = s.seen[output]
		default:
			s.next[i] = s.last(s.seen[output], v.Name)
		}
	}
	if repeated != nil && !s.replayMetrics(repeated, s.next, readsMetric) {
		return s.noRule(repeated[0], "it is a metric that is no sum, and it needs too much of each batch")
	}
	return nil
}

// last returns the value that the last batch has.
func (p *pooler) last(v value, name string) value {
	all := p.gather(v, name)
	v = p.ofBatch(all, 0)
	for batch := 1; batch < p.Batches; batch++ {
		v = p.selected(p.isBelow(batch, p.count), p.ofBatch(all, batch), v)
	}
	return v
}

// finishWeights sets the next values of the remaining variables.
func (s *sequencer) finishWeights() error {
	f := s.flow
	r := f.reachOf(s.changing, func(v value) bool { return f.hasSamples[v] && f.isUsed[v] })
	averages := map[value]value{} // the next values, by output
	var repeated []int
	for _, i := range s.changing {
		output, form := s.from.Outputs[i], f.formOf(i, r)
		isFloat := s.State[i].Shape.Type == program.Float32
		if total, isSum := s.summed(i, r); isSum {
			s.next[i] = total
		} else if form.isAverage && isFloat && !form.readsOthers && !f.hasSamples[output] {
			s.next[i] = s.decayed(i, form.decay)
			averages[output] = s.next[i]
		} else {
			repeated = append(repeated, i)
		}
	}
	if repeated == nil {
		return nil
	}
	o := s.newOrder(repeated, r, averages)
	if reason := o.obstacle(); reason != "" {
		bytes := func(i int) int { return s.State[i].Shape.Bytes() }
		return s.noRule(slices.MaxFunc(repeated, func(i, j int) int { return bytes(i) - bytes(j) }), reason)
	}
	_, next := o.repeat(false)
	for i, v := range next {
		s.next[i] = v
	}
	return nil
}

// summed returns the next value of a variable, if the step only adds terms to it that read no changing variable.
func (s *sequencer) summed(variable int, r reach) (total value, isSum bool) {
	var additions []program.Op // each has the sum so far as its first operand
	for v := s.from.Outputs[variable]; v != value(variable); v = additions[len(additions)-1].Args[0] {
		if s.from.producers[v] < 0 || len(additions) == mostTerms {
			return 0, false
		}
		op := s.from.Ops[s.from.producers[v]]
		if op.Code == program.Add && r.isRepeated[op.Args[1]] {
			op.Args = []value{op.Args[1], op.Args[0]}
		}
		isScatter := op.Code == program.Scatter && op.Combiner == program.Add
		if op.Code != program.Add && op.Code != program.Subtract && !isScatter || anyMarked(r.isRepeated, op.Args[1:]) {
			return 0, false
		}
		additions = append(additions, op)
	}
	total = value(variable)
	for _, op := range slices.Backward(additions) {
		op.Args = pick(s.seen, op.Args)
		code, term := op.Code, op.Args[1]
		if code == program.Scatter {
			op.Args[0] = s.filled(op.Results[0], s.emit(scalar(program.Float32, 0)))
			code, term = program.Add, s.emit(op)
		}
		total = s.emit(s.to.apply(code, total, s.total(term, s.State[variable].Name)))
	}
	return total, true
}

// decayed returns the next value of a moving average. With a decay d, n equal batches would change it by
// 1 + d + ... + d^(n-1) times the change of one. It adds the changes, which keep more digits than the values.
func (s *sequencer) decayed(variable int, decay float64) value {
	old := value(variable)
	change := s.emit(s.to.apply(program.Subtract, s.seen[s.from.Outputs[variable]], old))
	if s.isLocal(change) {
		change = s.divided(s.sum(change, s.State[variable].Name), s.count)
	}
	factors, factor := make([]float64, 1+s.Batches), 0.0
	for n := range factors {
		factors[n], factor = factor, 1+float64(decay*factor)
	}
	table := s.emit(constant(program.TensorFrom(program.Float32.Of(len(factors)), factors...)))
	args := []value{table, s.filled(program.Int32.Of(), s.count)}
	entry := s.emit(program.Op{Code: program.DynamicSlice, Args: args, Results: s.to.like(table, []int{1})})
	scale := s.filled(s.to.shapes[old], s.emit(s.to.reshape(entry)))
	return s.emit(s.to.apply(program.Add, old, s.emit(s.to.apply(program.Multiply, change, scale))))
}
