package divide

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// All versions of the rules for a pooled step have these sums, metrics and logs in common.

func (p *pooler) noRule(variable int, reason string) error {
	return fmt.Errorf("the variable %s cannot be pooled, because %s", p.State[variable].Name, reason)
}

// mostTerms bounds the additions to one variable that are followed, so that the time stays linear.
const mostTerms = 64

// A term is added to a variable, or subtracted from it.
type term struct {
	code program.Code
	value
}

// findSums returns the terms that the step adds to each metric and weight that it changes in no other way. The terms
// read no such variable of the same role, so their order does not matter.
func (p *pooler) findSums() map[int][]term {
	sums := map[int][]term{}
	for _, role := range []program.Role{program.Metric, program.Weight} {
		candidates := map[int][]term{}
		reads := p.dependents(func(i int) bool { return p.State[i].Role == role })
		for i, v := range p.State {
			if terms := p.termsOf(i, reads); v.Role == role && terms != nil {
				candidates[i] = terms
			}
		}
		reads = p.dependents(func(i int) bool { return candidates[i] != nil })
		for i, terms := range candidates {
			if !slices.ContainsFunc(terms, func(t term) bool { return reads[t.value] }) {
				sums[i] = terms
			}
		}
	}
	return sums
}

// termsOf returns a, b, ... if the next value of a variable is old ± a ± b ..., and otherwise nil. reads marks the
// values through which that chain may lead.
func (p *pooler) termsOf(variable int, reads []bool) (terms []term) {
	for v := p.from.Outputs[variable]; v != value(variable); {
		op := cmp.Or(p.from.producer(v, program.Add), p.from.producer(v, program.Subtract))
		if op == nil || len(terms) == mostTerms {
			return nil
		}
		rest := 0
		if op.Code == program.Add && (op.Args[1] == value(variable) || !reads[op.Args[0]]) {
			rest = 1
		}
		v, terms = op.Args[rest], append(terms, term{op.Code, op.Args[1-rest]})
	}
	return terms
}

// dependents marks the values that depend on the variables that a function selects.
func (p *pooler) dependents(isSelected func(variable int) bool) []bool {
	marks := make([]bool, len(p.from.shapes))
	for i := range p.State {
		marks[i] = isSelected(i)
	}
	p.propagate(marks, func(value) bool { return true })
	return marks
}

// propagate marks the results of each operation that has a marked operand, as far as they may be marked.
func (p *pooler) propagate(marks []bool, mayMark func(value) bool) {
	for i, op := range p.from.Ops {
		if slices.ContainsFunc(op.Args, func(v value) bool { return marks[v] }) {
			for _, v := range p.from.results(i) {
				marks[v] = marks[v] || mayMark(v)
			}
		}
	}
}

// accumulated adds the terms of all batches to a variable.
func (p *pooler) accumulated(old value, terms []term, name string) value {
	for _, t := range terms {
		old = p.emit(p.to.apply(t.code, old, p.total(p.seen[t.value], name)))
	}
	return old
}

// total returns the sum of a term over all batches. One that follows from the pooled gradient alone is equal for all,
// and summing it would take another round.
func (p *pooler) total(term value, name string) value {
	if p.isLocal(term) || p.to.rounds[term] == 0 {
		return p.sum(term, name)
	}
	return p.emit(p.to.apply(program.Multiply, term, p.filled(p.to.shapes[term], p.count)))
}

// logs returns the outputs that follow the state. One that a batch computes from its next state, as the result of a
// metric, is computed from the pooled state. Any other is the mean over the batches, unless it is a result.
func (p *pooler) logs(next []value) []value {
	changed := map[value]value{} // the next state, by output
	for i, v := range next {
		if output := p.from.Outputs[i]; output != value(i) {
			changed[output] = v
		}
	}
	pooled := p.substituted(func(v, derived value) value {
		if variable, isVariable := changed[v]; isVariable {
			return variable
		}
		return derived
	})

	logs := pick(pooled, p.from.Outputs[len(next):])
	tested := p.from.Outputs[len(p.from.Outputs)-p.Assertions:]
	copy(logs[len(logs)-p.Assertions:], pick(p.seen, tested)) // each batch must pass them with the values that it sees
	endOfResults := len(logs) - p.Assertions
	for i, log := range logs {
		switch name := fmt.Sprint("log ", i); {
		case endOfResults-p.Results <= i && i < endOfResults:
			logs[i] = p.rows(log, name)
		case !p.isLocal(log):
		case p.to.shapes[log].Type.IsFloat():
			logs[i] = p.divided(p.sum(log, name), p.count)
		default:
			logs[i] = p.first(log, name)
		}
	}
	return logs
}

// substituted returns a copy of own in which substitute has chosen each value v of the function, in their order. It
// gets what the earlier choices make of v. An operation is computed again only if all its operands are then shared.
func (p *pooler) substituted(substitute func(v, derived value) value) []value {
	values := slices.Clone(p.own)
	for v := range p.from.Inputs {
		values[v] = substitute(value(v), values[v])
	}
	for i, op := range p.from.Ops {
		args := pick(values, op.Args)
		isChanged := !slices.Equal(args, pick(p.own, op.Args))
		if op.Code != sumCode && isChanged && !slices.ContainsFunc(args, p.isLocal) {
			op.Args = args
			copy(values[p.from.firsts[i]:], sequence(p.emit(op), len(op.Results)))
		}
		for _, v := range p.from.results(i) {
			values[v] = substitute(v, values[v])
		}
	}
	return values
}
