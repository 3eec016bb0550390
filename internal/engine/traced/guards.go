package traced

import (
	"errors"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// A guard lets a step see that a sum of its gradient is not finite, which the integers of the all-reduce cannot hold.
// A microbatch replaces each such term by 0, and sets a flag in a further window. The update then gets NaN there.
//
// Only a sum that the update tests for NaN or infinities has a guard. Any other one ends the run if it is not finite.
type guard struct {
	sum   Window
	flags Window // one for each element, or a single one if the update tests only the sum as a whole
}

var errSpoiledWeights = errors.New("the gradient is not finite, and the step would pass that on to the weights; " +
	"lower the learning rate, or look for NaN and infinite values in the data")

// addGuards sets Program.guards, and appends their flags to Program.Windows.
func (p *Program) addGuards() {
	if numerics.UnguardedGradients.In(p.config.Numerics) {
		return
	}
	s := p.Main
	tested, byElement := testedValues(s.plan.Update.Function)
	isTested, isTestedByElement := s.slotsBehind(tested), s.slotsBehind(byElement)
	for i, sum := range s.gradient {
		if !isTested[sum.Whole] {
			continue
		}
		window, end := p.Windows[i], p.GradientLen()
		flags := Window{Lo: end, Hi: end + 1, Name: window.Name}
		if isTestedByElement[sum.Whole] {
			flags.Hi = end + window.Hi - window.Lo
		}
		p.guards, p.Windows = append(p.guards, guard{window, flags}), append(p.Windows, flags)
	}
}

// guardOf returns the guard of a sum, if it has one.
func (p *Program) guardOf(sum Window) (_ guard, isGuarded bool) {
	i, isGuarded := slices.BinarySearchFunc(p.guards, sum.Lo, func(g guard, lo int) int { return g.sum.Lo - lo })
	if !isGuarded {
		return guard{}, false
	}
	return p.guards[i], true
}

// testedValues returns the values that a function tests for NaN or infinities, and those among them for which it may
// matter which element has failed the test.
func testedValues(f *program.Function) (tested, byElement []program.Value) {
	shapes := f.Shapes()
	isReadByElement := make([]bool, len(shapes))
	for _, output := range f.Outputs {
		isReadByElement[output] = true
	}
	end := len(shapes)
	for _, op := range slices.Backward(f.Ops) {
		end -= len(op.Results)
		if hasTest(op) {
			tested = append(tested, op.Args...)
			if len(op.Bodies) > 0 || isReadByElement[end] && shapes[end].Len() > 1 {
				byElement = append(byElement, op.Args...)
			}
		}
		isVerdict := op.Code == program.Reduce && op.Results[0].Type == program.Bool && op.Results[0].Len() == 1
		passesOn := op.Code == program.Not || op.Code == program.Reshape
		if !isVerdict && (!passesOn || isReadByElement[end]) {
			for _, arg := range op.Args {
				isReadByElement[arg] = true
			}
		}
	}
	return tested, byElement
}

// hasTest reports whether an operation is or contains a test for NaN or infinities.
func hasTest(op program.Op) bool {
	comparesItself := (op.Code == program.Equal || op.Code == program.NotEqual) && op.Args[0] == op.Args[1]
	inBody := func(body *program.Function) bool { return slices.ContainsFunc(body.Ops, hasTest) }
	return op.Code == program.IsFinite || comparesItself || slices.ContainsFunc(op.Bodies, inBody)
}

// setFlags replaces the terms of a microbatch's gradient that are not finite by flags.
func (g guard) setFlags(gradient []float32) {
	terms, flags := gradient[g.sum.Lo:g.sum.Hi], gradient[g.flags.Lo:g.flags.Hi]
	clear(flags)
	for i, term := range terms {
		if term-term != 0 {
			terms[i], flags[i%len(flags)] = 0, 1
		}
	}
}

func (g guard) hasFlags(gradient []float32) bool {
	return slices.ContainsFunc(gradient[g.flags.Lo:g.flags.Hi], func(flag float32) bool { return flag != 0 })
}

// withNaNs returns the sum of all gradients with NaN in its flagged elements, and whether there are any.
func (p *Program) withNaNs(gradient []float32) (_ []float32, isFlagged bool) {
	if !slices.ContainsFunc(p.guards, func(g guard) bool { return g.hasFlags(gradient) }) {
		return gradient, false
	}
	gradient = slices.Clone(gradient)
	for _, g := range p.guards {
		sum, flags := gradient[g.sum.Lo:g.sum.Hi], gradient[g.flags.Lo:g.flags.Hi]
		for i := range sum {
			if flags[i%len(flags)] != 0 {
				sum[i] = float32(math.NaN())
			}
		}
	}
	return gradient, true
}

// spoilsWeights reports whether the results of an update have a trainable weight with NaN.
func (s *Step) spoilsWeights(results []program.Tensor) bool {
	for i := range s.program.variables {
		if s.keeps[i] {
			continue
		}
		if v := &s.program.variables[i]; v.Role == program.Trainable && v.hasNaN(results[0]) {
			return true
		}
		results = results[1:]
	}
	return false
}
