package sim

import (
	"errors"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// The nodes take each other for dead just when they are asked to exit, as on an overloaded machine. None of them learns
// that the others leave too, and no closing all-reduce audits the last step.
func TestNodesThatLoseEachOtherAtTheirExitSaveEveryStep(t *testing.T) {
	for name, exit := range map[string]func(*process){"stop": (*process).stopWithRun, "leave": (*process).leave} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 6, func(t *testing.T, seed uint64) {
				c := mustStop(t, joinOptions(t, seed), func(c *Cluster) {
					c.begin(2 + seed)
					for _, p := range c.running() {
						c.isolate(p.id)
						p.handle(func() { exit(p) })
					}
				})
				for _, p := range c.processes {
					if p.disk.durable != p.version || p.exit.Err != nil {
						t.Errorf("%s has saved version %d of %d, and exits with %v",
							p.name(), p.disk.durable, p.version, p.exit.Err)
					}
				}
			})
		})
	}
}

// The links of a node break before it can send its closing note. The node still answers while it saves, so the others
// continue without it only when one of them has its announcement. Those that have it know the reason.
func TestTheReasonOfAFailureTravelsWithTheLeave(t *testing.T) {
	forSeeds(t, 6, func(t *testing.T, seed uint64) {
		r := mustRun(t, joinOptions(t, seed), func(c *Cluster) {
			c.begin(2)
			p := c.running()[seed%3]
			p.nextSaveHangs = 5 * time.Second
			c.checks.expectedError = "bad sector"
			c.resetStreams()
			p.handle(func() { p.host.Abort(errors.New("bad sector")) })
			c.awaitView(2)
		})
		if count(r.Trace, ": bad sector; 2 nodes") == 0 || count(r.Trace, " left at step") > 0 {
			t.Errorf("no node names the error, or one says that the node has left:\n%s", tail(r.Trace, *traceLines))
		}
	})
}

// A node that is cut off trains on alone. The nodes that stop know of it, but not of one that has left in order.
func TestStoppedNodesKnowWhichNodeTheyHaveLost(t *testing.T) {
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Nodes = 4
		var cut *process
		var stopped []*replica.Host
		mustStop(t, o, func(c *Cluster) {
			c.begin(2)
			c.running()[3].leave()
			c.awaitView(3)
			cut = c.running()[seed%3]
			generation := c.generation()
			c.isolate(cut.id)
			for _, p := range cut.others() {
				c.awaitStepIn(generation, p.id)
			}
			for _, p := range cut.others() {
				stopped = append(stopped, p.host)
				p.handle(p.stopWithRun)
			}
		})
		for _, h := range stopped {
			var lost []view.Node
			for _, f := range h.Node().Views().Lost() {
				lost = append(lost, f.Node())
			}
			if len(lost) != 1 || lost[0] != cut.node() {
				t.Errorf("%s has lost %v, want %s", h.Node().Views().Self().ID, lost, cut.name())
			}
		}
	})
}
