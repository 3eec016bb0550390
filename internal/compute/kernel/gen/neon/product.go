package main

import (
	"fmt"
	"slices"
	"strings"
)

// The inner loops of the product are the only code that is rearranged for NEON. A turn of such a loop has four steps, each with a label,
// since the first turn begins in the middle if k is no multiple of four (see turns in gen/steps.go). A step loads a row of b, and
// broadcasts one element of a after the other.
//
// NEON multiplies by any lane of a register, so one load serves four adjacent elements of a: those of four rows, or of four steps. To
// leave registers for them, each part of b is used up before the next one is loaded. Every sum keeps the order of its terms.
//
//	      JMP step0
//	step1: …  step2: …  step3: …     the original steps, for an incomplete first turn
//	      JMP step0end
//	step0: all four steps, rearranged
//	step0end:

// multiplyByLane is the name of an instruction that x86 lacks: operands are a lane, its register, a vector, and the sum.
const multiplyByLane = "FMLA"

// rearrangeProduct returns the body of the product with new inner loops.
func rearrangeProduct(body []statement) (out []statement) {
	for len(body) > 0 {
		steps := leadingSteps(body)
		if len(steps) < 2 {
			out, body = append(out, body[0]), body[1:]
			continue
		}
		name := strings.TrimSuffix(body[0].op, ":")
		jump := func(to string) []statement {
			return []statement{{op: "JMP", operands: []operand{{kind: label, name: to}}}}
		}
		out = slices.Concat(out, jump(name), slices.Concat(steps[1:]...), jump(name+"end"), body[:1], wholeTurn(steps), []statement{{op: name + "end:"}})
		body = body[len(slices.Concat(steps...)):]
	}
	return out
}

// leadingSteps returns the steps at the beginning of code, each with its label.
func leadingSteps(code []statement) (steps [][]statement) {
	for len(code) > 0 && code[0].isLabel() {
		n := 1
		for n < len(code) && (code[n].loadsVector() || slices.Contains([]string{"VBROADCASTSS", "VFMADD231PS", "ADDQ", "PREFETCHT0"}, code[n].op)) {
			n++
		}
		if !slices.ContainsFunc(code[:n], func(s statement) bool { return s.op == "VFMADD231PS" }) {
			break
		}
		steps, code = append(steps, code[:n]), code[n:]
	}
	return steps
}

func (s statement) loadsVector() bool {
	return (s.op == "VMOVUPS" || s.op == "VMASKMOVPS") && s.operands[0].kind == memory
}

func (s statement) destination() operand { return s.operands[len(s.operands)-1] }

// element is an element of a: its address, and how often the base of that has advanced in the turn.
type element struct {
	at       operand
	advances int
}

func (e element) next(n int) element {
	e.at.value += 4 * int64(n)
	return e
}

// term adds the product of an element and a register of b to a sum.
type term struct {
	a      element
	b, sum operand
}

// termsOf returns the terms of each step, and the elements of all.
func termsOf(steps [][]statement) (terms [][]term, elements map[element]bool) {
	terms, elements = make([][]term, len(steps)), map[element]bool{}
	advances := map[string]int{}
	for i, step := range steps {
		var a element
		for _, s := range step {
			switch s.op {
			case "ADDQ":
				advances[s.destination().name]++
			case "VBROADCASTSS":
				a = element{s.operands[0], advances[s.operands[0].base]}
				elements[a] = true
			case "VFMADD231PS":
				terms[i] = append(terms[i], term{a, s.operands[1], s.operands[2]})
			}
		}
	}
	return terms, elements
}

// wholeTurn returns the rearranged steps.
func wholeTurn(steps [][]statement) (out []statement) {
	terms, elements := termsOf(steps)
	lanes := map[element][]operand{} // of the elements that are loaded: the lane and its register
	for i, step := range steps {
		for _, t := range terms[i] {
			if lanes[t.a] == nil {
				out = append(out, loadAdjacent(t.a, elements, lanes))
			}
		}
		for _, s := range step[1:] {
			if s.op != "VBROADCASTSS" && s.op != "VFMADD231PS" {
				out = append(out, s)
			}
			for _, t := range terms[i] {
				if s.loadsVector() && t.b == s.destination() {
					out = append(out, statement{op: multiplyByLane, operands: append(slices.Clip(lanes[t.a]), t.b, t.sum)})
				}
			}
		}
	}
	return out
}

// loadAdjacent returns the load of one, two or four of the elements, from the first on, and records their lanes.
func loadAdjacent(first element, elements map[element]bool, lanes map[element][]operand) statement {
	n, op := 1, "VMOVSS"
	if elements[first.next(1)] {
		n, op = 2, "VMOVQ"
		if elements[first.next(2)] && elements[first.next(3)] {
			n, op = 4, "VMOVUPS"
		}
	}
	to := operand{kind: xmm, name: fmt.Sprint("A", len(lanes))}
	for i := range n {
		lanes[first.next(i)] = []operand{{kind: immediate, value: int64(i)}, to}
	}
	return statement{op: op, operands: []operand{first.at, to}}
}

func addByLane(t *translator, o []operand) {
	a := t.read(o[1], 16)[0]
	each(func(t *translator, h half) register {
		return t.compute(byLane(fmla, int(o[0].value)), h.x[0], h.x[1], a)
	})(t, []operand{o[2], o[3], o[3]})
}
