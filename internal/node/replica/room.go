package replica

import (
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// A member may have memory for only a part of a batch: see view.Fact.Room. It then gets no more than that part, and
// the members wait if too few are left.

// capShares keeps the share of each rank within its memory.
func (g *generation) capShares(t *step.Task) {
	if rooms := g.view.Rooms(t.HeldUnits()); rooms != nil && t.HeldUnits() > 0 {
		g.pace.Cap(rooms, t.HeldUnits())
	}
}

// unitsOnMachine returns step.Attempt.MachineUnits of the running attempt.
func (g *generation) unitsOnMachine() (units int) {
	machine := hostOf(g.view.Members[g.rank].Addr)
	for rank, r := range g.ranges {
		if hostOf(g.view.Members[rank].Addr) == machine {
			units += r.Len()
		}
	}
	return units
}

// saveWithoutRoom writes the state while the survivors of a view wait for nodes, which may never come.
func (n *Node) saveWithoutRoom(now time.Time) {
	if g := n.previous; n.gen == nil && g != nil && g.faults == nil && !g.rollback && n.views.LacksRoom() {
		n.saveUnconfirmed(now)
	}
}
