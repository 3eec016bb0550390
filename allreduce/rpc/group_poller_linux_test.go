package rpc

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// Nobody calls Progress here, which would make up for a lost wake-up.
func TestMembersAtTheirOwnPaceNeverMissAMessage(t *testing.T) {
	longtest.OnlyOrRaced(t)
	const ops = 400
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	for _, world := range []int{2, 3, 5} {
		for _, packing := range []Packing{PackNever, PackAlways} {
			nodes := newSharingWorld(t, world, SharedMemory, func(c *GroupConfig) { c.Packing = packing })
			var all sync.WaitGroup
			for rank, n := range nodes {
				all.Go(func() {
					same, own := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, uint64(rank+1)))
					for seq := range uint64(ops) {
						length := same.IntN(1 << same.IntN(13))
						if same.IntN(100) == 0 {
							length = 400_000
						}
						op := n.op(seq+1, length)
						if own.IntN(8) == 0 {
							time.Sleep(time.Duration(own.IntN(1<<own.IntN(13))) * time.Microsecond)
						}
						if op.Algorithm = []allreduce.Algorithm{allreduce.Ring, allreduce.Direct}[same.IntN(2)]; same.IntN(3) == 0 {
							n.giveOpen(op, 2)
						} else {
							n.group.Start(op)
						}
						select {
						case r := <-n.done:
							for i, x := range r.out {
								if x != float32(i*world) {
									t.Errorf("%s, op %d: element %d is %v", n.id, seq+1, i, x)
									return
								}
							}
						case <-time.After(time.Minute):
							t.Errorf("world %d, packing %v: %s hangs in op %d of %d elements", world, packing, n.id, seq+1, length)
							return
						}
					}
				})
			}
			all.Wait()
			nodes[0].group.Close(allreduce.Orderly, "", "the end")
			for _, n := range nodes {
				n.group.Wait()
			}
		}
	}
}

func TestProgressOfAnEndedGroupReadsNoMailbox(t *testing.T) {
	nodes := newSharingWorld(t, 2, SharedMemory, nil)
	up(t, nodes)
	nodes[0].group.Close(allreduce.Orderly, "", "the end")
	for _, n := range nodes {
		n.group.Wait()
		if p := n.group.Progress(); p.Op != 0 {
			t.Errorf("%s: %+v", n.id, p)
		}
	}
}

// A member that has promised to look at its mailboxes soon may take longer for its next step.
func TestProgressDrainsUnreadMailboxes(t *testing.T) {
	nodes := newSharingWorld(t, 2, SharedMemory, nil)
	up(t, nodes)
	g := nodes[1].group
	eventually(t, "the link is measured", func() (measured bool) {
		g.locked(func() { measured = g.links[0].measurement.cost.Alpha > 0 })
		return measured
	})
	reduce(t, nodes, 1, 10)
	before := g.Progress().FramesIn
	g.locked(func() { g.links[0].memory.SetMode(samehost.Polling) })
	nodes[0].group.Start(nodes[0].op(2, 10))
	eventually(t, "the frames are read", func() bool { return g.Progress().FramesIn > before })
}
