package divide

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A schedule gives each operation of a lowered graph a stage. There are as few stages as the longest chain of exchanges
// allows. Within that freedom:
//
//   - An exchange is as late as possible, so all that only the update needs is sent in the last round.
//   - A shared operation is as late as possible, so all that no microbatch needs is in the update.
//   - A local operation is as early as possible, unless the stages then pass more bytes on.
type schedule struct {
	views
	count  int   // of the stages; as a stage, it stands for the update
	stages []int // of each operation, or none for views and unused operations
}

func newSchedule(g *lowered, version int) *schedule {
	isLive := g.liveOps()
	s := &schedule{views: findViews(g, isLive, version), count: 1}
	s.stages = slices.Repeat([]int{none}, len(g.Ops))
	for _, i := range indicesOf(isLive) {
		s.count = max(s.count, g.rounds[g.firsts[i]])
	}

	firstUses := slices.Repeat([]int{s.count}, len(g.shapes)) // of each value, among the operations scheduled so far
	lastUses := slices.Repeat([]int{none}, len(g.shapes))     // likewise
	for v := range g.Inputs {
		lastUses[v] = s.count
	}
	for i, op := range slices.Backward(g.Ops) {
		if !isLive[i] || s.isView[i] {
			continue
		}
		first := g.firsts[i]
		stage := slices.Min(firstUses[first:][:len(op.Results)])
		switch where := g.sites[first]; {
		case where == exchanged:
			stage--
		case where == local && !s.canDelay(g, &op, stage, lastUses):
			stage = g.rounds[first]
		}
		s.stages[i] = stage
		for _, root := range s.rootsOf(op.Args) {
			firstUses[root], lastUses[root] = min(firstUses[root], stage), max(lastUses[root], stage)
		}
	}
	return s
}

// liveOps reports for each operation whether an output depends on it.
func (g *lowered) liveOps() []bool {
	isLive := make([]bool, len(g.Ops))
	mark := func(values []value) {
		for _, i := range pick(g.producers, values) {
			if i >= 0 {
				isLive[i] = true
			}
		}
	}
	mark(g.Outputs)
	for i, op := range slices.Backward(g.Ops) {
		if isLive[i] {
			mark(op.Args)
		}
	}
	return isLive
}

// canDelay reports whether it takes no more memory to keep the operands of a local operation until some stage than to
// keep its results.
func (s *schedule) canDelay(g *lowered, op *program.Op, stage int, lastUses []int) bool {
	saving := 0
	for _, result := range op.Results {
		saving += result.Bytes()
	}
	for _, root := range s.rootsOf(op.Args) {
		if g.sites[root] == local && lastUses[root] < stage {
			saving -= g.shapes[root].Bytes()
		}
	}
	return saving >= 0
}
