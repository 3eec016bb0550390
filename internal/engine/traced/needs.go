package traced

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
)

// Needs has the most that any step of a program takes of each resource. The sizes of memory are in bytes.
type Needs struct {
	Node   int64 // once: the constants, the shared values and the update
	Thread int64 // for each Runner
	Pass   int64 // for each Pass

	// Lockstep is for the passes of a step with exchanges, and their gradients, which all exist at once. It leaves out
	// the first one.
	Lockstep int64

	HasExchanges bool
	Exchange     Exchange
	Exchanged    int64 // the bytes of the results of all exchanges of a step
	TrailerBytes int
	CarriedLen   int

	// HasFurtherSteps says that a feed may bring steps with other needs. How such a step is divided depends on its
	// shapes, so only MaxMessageBytes bounds its messages.
	HasFurtherSteps bool
}

// Needs returns the needs of the steps in the program's file.
func (p *Program) Needs() Needs { return p.needs }

// sharedCopies is how many Shared a node may have: those of an attempt, of two spot checks, and one that is garbage.
const sharedCopies = 4

func (s *Step) needs() Needs {
	n := Needs{HasExchanges: len(s.Exchanges) > 0, TrailerBytes: s.TrailerBytes, CarriedLen: s.CarriedLen()}
	total := func(plan *fast.Plan) int64 { return int64(plan.Memory().Workspace) + int64(plan.Memory().Thread) }
	for _, plan := range slices.Concat(s.prepare, slices.Concat(s.compute...)) {
		n.Thread = max(n.Thread, total(plan))
	}
	for _, local := range s.local {
		n.Pass = max(n.Pass, local.bytes)
	}
	n.Node = sharedCopies*s.shared.bytes + s.results.bytes + total(s.update)
	n.Node += 3 * int64(s.TrailerBytes) * int64(s.Microbatches()) // as sent, as received, and unpacked
	for _, exchange := range s.Exchanges {
		n.Exchange = n.Exchange.max(exchange)
		n.Exchanged += 8*int64(exchange.Values) + int64(exchange.GatheredBytes)*int64(s.Microbatches())
	}
	n.Lockstep = s.pausedBytes(n) * int64(s.Microbatches()-1)
	return n
}

// pausedBytes returns the memory of a pass that waits at an exchange, given the other needs of the step.
func (s *Step) pausedBytes(n Needs) int64 {
	if !n.HasExchanges {
		return 0
	}
	bytes := n.Pass + 8*int64(n.Exchange.Values)
	if s.Kind == program.Train {
		bytes += 4 * int64(s.program.GradientLen())
	}
	return min(bytes, maxBytes)
}

// LockstepBytes returns Needs.Lockstep for a node that computes at most part/whole of each step's microbatches,
// rounded up. part is at least 1.
func (p *Program) LockstepBytes(part, whole int) (bytes int64) {
	for _, s := range p.steps {
		passes := (s.Microbatches()*part + whole - 1) / whole
		bytes = max(bytes, s.pausedBytes(s.needs())*int64(passes-1))
	}
	return bytes
}

// maxBytes bounds each size of memory in the Needs of a step, so that no sum or product of them overflows.
const maxBytes = 1 << 42

func (n Needs) check() error {
	if max(n.Node, n.Thread, n.Pass, n.Lockstep, n.Exchanged) > maxBytes {
		return fmt.Errorf("it needs more than %d TiB of memory", maxBytes>>40)
	}
	return nil
}

func (s *Step) constantBytes() (bytes int64) {
	for _, plan := range slices.Concat(s.prepare, slices.Concat(s.compute...), []*fast.Plan{s.update}) {
		bytes += int64(plan.Memory().Constants)
	}
	return bytes
}

func (e Exchange) max(other Exchange) Exchange {
	return Exchange{max(e.Values, other.Values), max(e.GatheredBytes, other.GatheredBytes)}
}

func (n Needs) max(other Needs) Needs {
	return Needs{
		Node: max(n.Node, other.Node), Thread: max(n.Thread, other.Thread), Pass: max(n.Pass, other.Pass),
		Lockstep:     max(n.Lockstep, other.Lockstep),
		HasExchanges: n.HasExchanges || other.HasExchanges,
		Exchange:     n.Exchange.max(other.Exchange),
		Exchanged:    max(n.Exchanged, other.Exchanged),
		TrailerBytes: max(n.TrailerBytes, other.TrailerBytes),
		CarriedLen:   max(n.CarriedLen, other.CarriedLen),
	}
}

// totalNeeds returns the result of Program.Needs.
func (p *Program) totalNeeds() (n Needs) {
	var constants int64
	for _, s := range p.steps {
		n, constants = n.max(s.needs()), constants+s.constantBytes()
	}
	n.Node += constants
	n.HasFurtherSteps = p.config.LargestFed > 0
	n.HasExchanges = n.HasExchanges || n.HasFurtherSteps
	return n
}
