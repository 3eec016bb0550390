package agent

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/allreduce"
)

// checkSchedule warns if a group cannot use the schedule that this node asks for. It does not repeat the warning until
// a group could use it.
func (a *agent) checkSchedule(group allreduce.Config) {
	asked := a.cfg.AllReduce
	if group.World == 1 || asked == allreduce.Auto {
		return
	}
	possible := allreduce.Algorithms(group.World, group.Zones)
	warned := a.scheduleIgnored
	a.scheduleIgnored = !slices.Contains(possible, asked)
	if a.scheduleIgnored && !warned {
		const text = "these %d nodes cannot use the %v all-reduce, and use the ring; --all-reduce can be one of %v"
		a.log.Warn(fmt.Sprintf(text, group.World, asked, possible))
	}
}
