package tokenizer

import (
	"math/bits"
	"regexp/syntax"
	"unicode/utf8"
)

// An automaton finds all matches of a regular expression in time that is linear in the text. Package regexp does not:
// a search for a*b|a reads to the end of a run of a, returns one letter, and the next search reads that run again.
//
// A backward pass over the text marks the states from which a match can be completed at each offset. A search then
// takes the marked state of the highest priority at each character, and never reads beyond its match. The matches are
// those of package regexp. The expression must have no anchors, and must not match the empty text.
type automaton struct {
	states []state
	first  []int                   // the states with which a match can begin, by priority
	starts stateSet                // the same states
	ends   stateSet                // the states after which a match can end
	ascii  [utf8.RuneSelf]stateSet // the states that accept each character
}

// A state is an instruction that consumes a character.
type state struct {
	inst   *syntax.Inst
	next   []int    // the states that can follow, by priority; those of lower priority than the match's end are omitted
	before stateSet // the states that have this one in next
}

// A stateSet has a bit for each state. All sets of an automaton have the same length.
type stateSet []uint64

// setWords returns the length of the state sets of a program.
func setWords(program *syntax.Prog) int { return (len(program.Inst) + 63) / 64 }

func (s stateSet) add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s stateSet) remove(i int)   { s[i/64] &^= 1 << (i % 64) }
func (s stateSet) has(i int) bool { return s[i/64]&(1<<(i%64)) != 0 }

// each calls f for each state in the set. f may remove that state.
func (s stateSet) each(f func(i int)) {
	for w, word := range s {
		for ; word != 0; word &= word - 1 {
			f(64*w + bits.TrailingZeros64(word))
		}
	}
}

// newAutomaton numbers the states as the program numbers its instructions. The other instructions are in no set.
func newAutomaton(program *syntax.Prog) *automaton {
	newSet := func() stateSet { return make(stateSet, setWords(program)) }
	a := &automaton{states: make([]state, len(program.Inst)), starts: newSet(), ends: newSet()}
	for i := range a.states {
		a.states[i] = state{inst: &program.Inst[i], before: newSet()}
	}
	for c := range a.ascii {
		a.ascii[c] = newSet()
	}
	a.first, _ = successors(program, uint32(program.Start)) // no match is empty
	for _, i := range a.first {
		a.starts.add(i)
	}
	for i, inst := range program.Inst {
		if consumes(inst.Op) {
			a.addState(program, i)
		}
	}
	return a
}

// addState connects a state to those that can follow it, and records the ASCII characters that it accepts.
func (a *automaton) addState(program *syntax.Prog, i int) {
	s := &a.states[i]
	next, canEnd := successors(program, s.inst.Out)
	s.next = next
	if canEnd {
		a.ends.add(i)
	}
	for _, j := range next {
		a.states[j].before.add(i)
	}
	for c, accepting := range a.ascii {
		if s.inst.MatchRune(rune(c)) {
			accepting.add(i)
		}
	}
}

func consumes(op syntax.InstOp) bool {
	return op == syntax.InstRune || op == syntax.InstRune1 || op == syntax.InstRuneAny || op == syntax.InstRuneAnyNotNL
}

// successors returns the states that an instruction reaches without consuming a character, by priority. If it reaches
// the end of the match, canEnd is set, and the list stops there.
func successors(program *syntax.Prog, from uint32) (states []int, canEnd bool) {
	seen := make([]bool, len(program.Inst))
	var visit func(i uint32)
	visit = func(i uint32) {
		if canEnd || seen[i] {
			return
		}
		seen[i] = true
		switch inst := program.Inst[i]; {
		case consumes(inst.Op):
			states = append(states, int(i))
		case inst.Op == syntax.InstMatch:
			canEnd = true
		case inst.Op == syntax.InstAlt:
			visit(inst.Out)
			visit(inst.Arg)
		case inst.Op == syntax.InstCapture, inst.Op == syntax.InstNop:
			visit(inst.Out)
		}
	}
	visit(from)
	return states, canEnd
}

// finderFor is the automaton's [matcher].
func (a *automaton) finderFor(text []byte) finder {
	m := &markedText{a, make([]uint64, (len(text)+1)*len(a.ends))}
	for at := len(text) - 1; at >= 0; at-- {
		r, size := utf8.DecodeRune(text[at:])
		a.mark(m.live(at), r, m.live(at+size))
	}
	return m.find
}

// mark sets live to the states that accept r, and after which the match can end or continue with a state of later.
func (a *automaton) mark(live stateSet, r rune, later stateSet) {
	copy(live, a.ends)
	later.each(func(i int) {
		for w, word := range a.states[i].before {
			live[w] |= word
		}
	})
	if r < utf8.RuneSelf {
		for w, word := range a.ascii[r] {
			live[w] &= word
		}
		return
	}
	live.each(func(i int) {
		if !a.states[i].inst.MatchRune(r) {
			live.remove(i)
		}
	})
}

// A markedText is the result of the backward pass over one text.
type markedText struct {
	*automaton
	marks []uint64 // a stateSet for each offset, and an empty one for the end of the text
}

// live returns the states from which a match can be completed at an offset.
func (m *markedText) live(at int) stateSet { return m.marks[at*len(m.ends):][:len(m.ends)] }

// find is the [finder] for the marked text.
func (m *markedText) find(text []byte, from int) (start, end int) {
	start = from
	for start < len(text) && !m.canStart(start) {
		_, size := utf8.DecodeRune(text[start:])
		start += size
	}
	if start == len(text) {
		return -1, -1
	}
	end = start
	for i := m.choose(m.first, end); i >= 0; i = m.choose(m.states[i].next, end) {
		_, size := utf8.DecodeRune(text[end:])
		end += size
	}
	return start, end
}

// canStart reports whether a match begins at an offset.
func (m *markedText) canStart(at int) bool {
	for w, word := range m.live(at) {
		if word&m.starts[w] != 0 {
			return true
		}
	}
	return false
}

// choose returns the first of some states that is live at an offset, or -1 if the match ends there.
func (m *markedText) choose(states []int, at int) int {
	live := m.live(at)
	for _, i := range states {
		if live.has(i) {
			return i
		}
	}
	return -1
}
