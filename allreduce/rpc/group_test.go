package rpc

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// reduce runs one op on all nodes and checks the results.
func reduce(t *testing.T, nodes []*node, seq uint64, length int) {
	t.Helper()
	for _, n := range nodes {
		n.group.Start(n.op(seq, length))
	}
	expectSums(t, nodes, seq, length)
}

// expectSums waits for the result of an op on all nodes, and checks it.
func expectSums(t *testing.T, nodes []*node, seq uint64, length int) {
	t.Helper()
	for _, n := range nodes {
		r := wait(t, "result of "+n.id, n.done)
		if r.seq != seq || len(r.headers) != len(nodes) || len(r.out) != length {
			t.Fatalf("%s: op %d, %d headers, %d elements", n.id, r.seq, len(r.headers), len(r.out))
		}
		if want := len(nodes) * length * (length - 1) / 2; r.total != uint64(want) {
			t.Fatalf("%s, op %d: the totals' sum is %d, want %d", n.id, seq, r.total, want)
		}
		for rank, h := range r.headers {
			if h != nodes[rank].id {
				t.Fatalf("%s: header of rank %d is %q", n.id, rank, h)
			}
		}
		for i, x := range r.out {
			if x != float32(i*len(nodes)) {
				t.Fatalf("%s, op %d: element %d is %v", n.id, seq, i, x)
			}
		}
	}
}

func TestAllGroupsOfAViewGetTheSameSums(t *testing.T) {
	for _, world := range []int{1, 2, 4} {
		t.Run(fmt.Sprint(world), func(t *testing.T) {
			nodes := newWorld(t, world, nil)
			for i, length := range []int{100_000, 0, 1, 5000, 100_000} {
				reduce(t, nodes, uint64(i+1), length)
			}
			p := nodes[0].group.Progress()
			if !p.Computing || p.Op != 5 || (world > 1) != (p.FramesIn > 0 && p.BytesOut > 0) {
				t.Fatalf("%+v", p)
			}
		})
	}
}

func TestPackedFramesGiveTheSameSumsInFewerBytes(t *testing.T) {
	const length = 300_000
	var bytes [2]uint64
	for i, packing := range []Packing{PackNever, PackAlways} {
		nodes := newWorld(t, 3, func(c *GroupConfig) {
			c.Packing = packing
			c.Group.Config.SegmentBytes = 256 << 10
		})
		up(t, nodes)
		for seq := range uint64(3) {
			reduce(t, nodes, seq+1, length)
		}
		bytes[i] = nodes[0].group.Progress().BytesOut
	}
	if 3*bytes[1] > 2*bytes[0] {
		t.Errorf("%d bytes packed, %d raw", bytes[1], bytes[0])
	}
}

func packs(g *Group, l *link, k *packer) bool {
	yes, _ := g.shouldPack(l, k)
	return yes
}

// lengthened makes the sums of an op too long for float32.
func lengthened(op allreduce.Op) allreduce.Op {
	for i := range op.Vec {
		op.Vec[i] += 1<<40 + 1<<10
	}
	return op
}

func TestSumsTravelAsFloat32IfThatIsExact(t *testing.T) {
	const length = 1 << 16
	nodes := newWorld(t, 2, func(c *GroupConfig) { c.Packing, c.Group.Config.SegmentBytes = PackNever, 256<<10 })
	up(t, nodes)
	sent := func() uint64 { return nodes[0].group.Progress().BytesOut }
	reduce(t, nodes, 1, length)
	eventually(t, "sums and results of 4 bytes are sent", func() bool { return sent() >= 4*length })
	if n := sent(); n > 4*length+1000 {
		t.Errorf("%d bytes for %d small integers", n, length)
	}
	for _, n := range nodes {
		n.group.Start(lengthened(n.op(2, length)))
	}
	eventually(t, "sums of 8 bytes are sent", func() bool { return sent() >= (4+6)*length })
}

func TestPackingDependsOnTheLink(t *testing.T) {
	g, k := &Group{}, &packer{frames: 1, speed: 4e9, ratio: 0.6}
	g.cfg.Addrs = []string{"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.1:7001"}
	l := &link{rank: 1}
	for beta, want := range map[time.Duration]bool{0: true, 200 * time.Microsecond: false, 8 * time.Millisecond: true} {
		l.measurement.cost.Beta = beta
		if packs(g, l, k) != want {
			t.Errorf("a MiB in %s: packed %v", beta, !want)
		}
		if l.local = true; packs(g, l, k) {
			t.Errorf("packed for a node of the same machine")
		}
		l.local = false
	}
	if l := (&link{rank: 2}); packs(g, l, k) {
		t.Error("packed for a node with the address of this machine, over a link that was not measured yet")
	}
}

// probed waits until every node has measured a link of its own. A busy machine may hide all costs but the latency.
func probed(t *testing.T, nodes []*node) {
	t.Helper()
	eventually(t, "links are measured", func() bool {
		return !slices.ContainsFunc(nodes, func(n *node) (missing bool) {
			n.group.locked(func() { missing = n.group.near.Alpha <= 0 })
			return missing
		})
	})
}

func TestLinksAreMeasuredAndAllRanksChooseTheSame(t *testing.T) {
	nodes := newWorld(t, 4, nil)
	up(t, nodes)
	probed(t, nodes)
	for seq, length := range []int{10, 10, 100_000, 10} {
		reduce(t, nodes, uint64(seq+1), length)
		for _, n := range nodes {
			if a, b := n.group.machine.Algorithm(), nodes[0].group.machine.Algorithm(); a != b || seq == 0 && a != allreduce.Ring || length == 10 && seq > 0 && a == allreduce.Ring {
				t.Errorf("op %d: %v and %v", seq+1, a, b)
			}
		}
	}
}

// A frame for several links is released by each link when it is sent, possibly before the next link has it.
func TestALinkMayReleaseAFrameBeforeTheNextOneHasIt(t *testing.T) {
	for name, packing := range map[string]Packing{"raw": PackNever, "packed": PackAlways} {
		t.Run(name, func(t *testing.T) {
			g := &Group{cfg: GroupConfig{Packing: packing}, drained: make(chan struct{}, 1)}
			g.links = []*link{nil, newLink(g, 1), newLink(g, 2)}
			g.links[1].queue.drop() // releases at once what it should send
			f := allreduce.Frame{Kind: allreduce.Gather, Payload: make([]byte, 2*smallFrame)}
			outlet{g}.Send([]int{1, 2}, f)
			if n := len(g.links[2].queue.messages[0].payload.ReadOnlyData()); n == 0 || g.inUse.Load() != 1 {
				t.Errorf("the second link has %d bytes, and %d payloads are in use", n, g.inUse.Load())
			}
			g.links[2].queue.drop()
			if g.inUse.Load() != 0 {
				t.Errorf("%d payloads are still in use", g.inUse.Load())
			}
		})
	}
}

// giveOpen starts an op, declares parts of its vector ready on several goroutines, and passes the header last.
func (n *node) giveOpen(op allreduce.Op, givers int) {
	op.Open, op.Header, op.Eager = true, nil, true
	op.Each = func(pieces int, do func(i int)) {
		var all sync.WaitGroup
		for i := range pieces {
			all.Go(func() { do(i) })
		}
		all.Wait()
	}
	n.group.Start(op)
	var all sync.WaitGroup
	const piece = 1000
	for g := range givers {
		all.Go(func() {
			for lo := g * piece; lo < len(op.Vec); lo += givers * piece {
				n.group.Ready(lo, min(lo+piece, len(op.Vec)))
			}
		})
	}
	all.Wait()
	n.group.Head([]byte(n.id))
}

func TestSeveralGoroutinesMayDeclareAnOpReady(t *testing.T) {
	const length = 40_123
	for _, packing := range []Packing{PackNever, PackAlways} {
		nodes := newWorld(t, 4, func(c *GroupConfig) { c.Group.Config.SegmentBytes, c.Packing = 16<<10, packing })
		up(t, nodes)
		reduce(t, nodes, 1, 10) // its headers report that all links are up
		for seq := uint64(2); seq < 10; seq++ {
			var all sync.WaitGroup
			for _, n := range nodes {
				op := n.op(seq, length)
				op.Algorithm = allreduce.Algorithms(4, nil)[seq%3]
				all.Go(func() { n.giveOpen(op, 3) })
			}
			all.Wait()
			for _, n := range nodes {
				r := wait(t, fmt.Sprintf("op %d of %s", seq, n.id), n.done)
				for i, x := range r.out {
					if x != float32(4*i) {
						t.Fatalf("op %d, element %d is %v", seq, i, x)
					}
				}
			}
		}
	}
}

// endWhileReady kills node 0 while the others declare an op ready, and returns their closing notes by their names.
func endWhileReady(t *testing.T, linger time.Duration) map[string]allreduce.ClosingNote {
	t.Helper()
	nodes := newWorld(t, 4, func(c *GroupConfig) { c.Group.Config.SegmentBytes, c.Linger = 16<<10, linger })
	up(t, nodes)
	reduce(t, nodes, 1, 10)
	var all sync.WaitGroup
	defer all.Wait()
	for _, n := range nodes[1:] {
		op := n.op(2, 2<<20)
		all.Go(func() { n.giveOpen(op, 2) })
	}
	kill(nodes, 0)
	notes := map[string]allreduce.ClosingNote{}
	for _, n := range nodes[1:] {
		notes[n.id] = wait(t, "Down of "+n.id, n.down)
	}
	return notes
}

func TestAGroupMayEndWhileAnOpIsDeclaredReady(t *testing.T) {
	t.Run("no note is lost", func(t *testing.T) {
		for id, note := range endWhileReady(t, never) {
			if note.Blame != "node-0" {
				t.Errorf("%s blames %q: %s", id, note.Blame, note.Reason)
			}
		}
	})
	// A member that has lost a note blames its sender, whose own note leads further to the killed node.
	t.Run("default linger", func(t *testing.T) {
		notes := endWhileReady(t, 0)
		for id, note := range notes {
			for hops := 1; hops < len(notes) && note.Blame != "node-0"; hops++ {
				note = notes[note.Blame]
			}
			if note.Blame != "node-0" {
				t.Errorf("the notes do not lead from %s to the killed node: %+v", id, notes)
			}
		}
	})
}

func TestADoneCallbackMayStartTheNextOp(t *testing.T) {
	const ops = 20
	last := make(chan uint64, 2)
	var nodes []*node
	nodes = append(nodes, newNode(t, 0), newNode(t, 1))
	for rank, n := range nodes {
		ready := make(chan struct{})
		n.start(rank, nodes, func(c *GroupConfig) {
			c.Done = func(seq uint64, _ [][]byte, _ uint64, _ []float32) {
				<-ready
				if seq == ops {
					last <- seq
				} else {
					n.group.Start(n.op(seq+1, 1000))
				}
			}
		})
		close(ready)
	}
	for _, n := range nodes {
		n.group.Start(n.op(1, 1000))
	}
	for range nodes {
		wait(t, "the last op", last)
	}
}

// All results must be delivered before Down.
func TestDownWaitsForARunningDone(t *testing.T) {
	inside, leave := make(chan struct{}), make(chan struct{})
	downs := make(chan bool, 1)
	var delivered atomic.Bool
	nodes := newWorld(t, 1, func(c *GroupConfig) {
		c.Done = func(uint64, [][]byte, uint64, []float32) {
			close(inside)
			<-leave
			delivered.Store(true)
		}
		c.Down = func(allreduce.ClosingNote) { downs <- delivered.Load() }
	})
	go nodes[0].group.Start(allreduce.Op{Seq: 1})
	<-inside
	nodes[0].group.Close(allreduce.Orderly, "", "while Done is running")
	select {
	case <-downs:
		close(leave)
		t.Fatal("Down while Done is being called")
	case <-time.After(50 * time.Millisecond): // it may only be called afterwards
	}
	close(leave)
	if !<-downs {
		t.Error("Down before Done")
	}
}

// When the group ends, Done is running, and gRPC still uses memory of the next result.
func TestACompleteResultIsDeliveredBeforeDown(t *testing.T) {
	var delivered []uint64
	var n *node
	downs := make(chan []uint64, 1)
	n = newWorld(t, 1, func(c *GroupConfig) {
		c.Done = func(seq uint64, _ [][]byte, _ uint64, _ []float32) {
			delivered = append(delivered, seq)
			if seq == 2 {
				return
			}
			n.group.inUse.Add(1)
			n.group.Start(allreduce.Op{Seq: 2})
			n.group.Close(allreduce.Orderly, "", "while Done is running")
			eventually(t, "the other goroutines have ended", func() bool {
				_, note, _ := n.server.groups.find(fence)
				return note != nil
			})
			time.Sleep(20 * time.Millisecond) // Down may only be called afterwards
		}
		c.Down = func(allreduce.ClosingNote) { downs <- delivered }
	})[0]
	n.group.Start(allreduce.Op{Seq: 1})
	if got := wait(t, "Down", downs); !slices.Equal(got, []uint64{1, 2}) {
		t.Errorf("results %v before Down", got)
	}
}

func TestADoneCallbackMayClose(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	for rank, n := range nodes {
		n.start(rank, nodes, func(c *GroupConfig) {
			patient(c)
			c.Done = func(seq uint64, _ [][]byte, _ uint64, _ []float32) {
				n.group.Close(allreduce.Orderly, "", "done")
				n.group.Start(n.op(seq+1, 10)) // dropped
				n.group.Start(n.op(seq+1, 10))
			}
		})
	}
	up(t, nodes)
	for _, n := range nodes {
		n.group.Start(n.op(1, 1000))
	}
	for _, n := range nodes {
		if d := wait(t, "Down of "+n.id, n.down); d.Ending != allreduce.Orderly || d.Blame != "" || d.Reason != "done" {
			t.Errorf("%s: %+v", n.id, d)
		}
		if p := n.group.Progress(); p.Op != 1 {
			t.Errorf("%s: %+v", n.id, p)
		}
	}
}

func TestFramesBeforeAClosingNoteCount(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	nodes[1].start(1, nodes, nil)
	nodes[1].group.Start(nodes[1].op(1, 0))
	eventually(t, "the op is started", func() bool { return nodes[1].group.Progress().Op == 1 })
	stream, err := openRaw(t, nodes[1], "node-0", fence)
	if err != nil {
		t.Fatal(err)
	}
	header := allreduce.Frame{Fence: fence, Seq: 1, Kind: allreduce.Header, Algorithm: nodes[1].group.machine.Algorithm()}
	for _, wire := range [][]byte{header.Append(make([]byte, messagePad)), closingMessage(fence, allreduce.ClosingNote{By: "node-0"})} {
		if err := stream.SendMsg(newMessage(wire)); err != nil {
			t.Fatal(err)
		}
	}
	if d := wait(t, "Down", nodes[1].down); d.By != "node-0" || len(nodes[1].done) != 1 {
		t.Errorf("%+v after %d results", d, len(nodes[1].done))
	}
}

func TestAllMembersMayCloseAtOnce(t *testing.T) {
	nodes := newWorld(t, 2, patient)
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() { nodes[i%2].group.Close(allreduce.Broken, "", "enough") })
	}
	all.Wait()
	for _, n := range nodes {
		if d := wait(t, "Down of "+n.id, n.down); d.Reason != "enough" {
			t.Errorf("%s: %+v", n.id, d)
		}
	}
}

// never is a timeout that is longer than any wait of a test.
const never = time.Hour

// patient sets the timeouts of a group so that they cannot be what ends it, and no closing note is lost.
func patient(c *GroupConfig) {
	c.SetupTimeout = never
	c.Linger = never
}

func TestAllMembersLearnWhichNodeWasKilled(t *testing.T) {
	for name, busy := range map[string]bool{"idle": false, "in an op": true} {
		t.Run(name, func(t *testing.T) {
			nodes := newWorld(t, 4, patient)
			reduce(t, nodes, 1, 1000)
			if busy { // all but the victim
				for _, n := range []*node{nodes[0], nodes[2], nodes[3]} {
					n.group.Start(n.op(2, 100_000))
				}
				time.Sleep(10 * time.Millisecond)
			}
			up(t, nodes)
			kill(nodes, 1)
			for _, rank := range []int{0, 2, 3} {
				d := wait(t, "Down of "+nodes[rank].id, nodes[rank].down)
				if d.Blame != "node-1" || d.By == "node-1" || !strings.HasPrefix(d.Reason, "stream reset after ") {
					t.Errorf("%s: %+v", nodes[rank].id, d)
				}
			}
		})
	}
}

// kill closes a node's connections as the kernel does for a killed process: those that it has accepted, and those that it has
// opened. It sends no closing note.
func kill(nodes []*node, rank int) {
	nodes[rank].group.mu.Lock()
	defer nodes[rank].group.mu.Unlock()
	nodes[rank].listener.Close()
	nodes[rank].listener.cut()
	for _, l := range nodes[rank].group.links {
		if l == nil || l.conn.Load() == nil {
			continue
		}
		conn := l.conn.Load()
		conn.mu.Lock()
		if c, ok := conn.conn.(*net.TCPConn); ok {
			_ = c.SetLinger(0)
			c.Close()
		}
		conn.mu.Unlock()
	}
}

func TestEveryMemberGetsTheClosingNoteOnce(t *testing.T) {
	nodes := newWorld(t, 4, patient)
	up(t, nodes)
	nodes[2].group.Close(allreduce.Orderly, "node-9", "a member leaves")
	nodes[2].group.Close(allreduce.Broken, "node-8", "again")
	for _, n := range nodes {
		d := wait(t, "Down of "+n.id, n.down)
		if d != (allreduce.ClosingNote{By: "node-2", Blame: "node-9", Reason: "a member leaves", Ending: allreduce.Orderly}) {
			t.Errorf("%s blames %q: %v", n.id, d.Blame, d.Reason)
		}
		n.group.Wait()
		n.group.Start(n.op(1, 10)) // dropped
		n.group.Start(n.op(1, 10))
	}
}

func TestClosingTheServerEndsItsGroup(t *testing.T) {
	nodes := newWorld(t, 2, patient)
	up(t, nodes)
	nodes[0].server.Close()
	for _, n := range nodes {
		if d := wait(t, "Down of "+n.id, n.down); d != (allreduce.ClosingNote{By: "node-0", Reason: "the node is shutting down"}) {
			t.Errorf("%s blames %q: %v", n.id, d.Blame, d.Reason)
		}
	}
	nodes[0].group.Wait()
	nodes[0].start(0, nodes, nil)
	if d := wait(t, "Down on a closed server", nodes[0].down); d.Blame != "" {
		t.Errorf("blames %q", d.Blame)
	}
}

func TestAStreamWaitsForItsGroup(t *testing.T) {
	arrived := notify.NewSignal()
	nodes := []*node{newNode(t, 0), newNodeWith(t, 1, func(groupWait time.Duration) time.Duration {
		arrived.Send()
		return groupWait
	})}
	nodes[0].start(0, nodes, patient)
	nodes[0].group.Start(nodes[0].op(1, 5000))
	wait(t, "the stream", arrived)
	nodes[1].start(1, nodes, nil)
	nodes[1].group.Start(nodes[1].op(1, 5000))
	for _, n := range nodes {
		wait(t, "result of "+n.id, n.done)
	}
}

func TestAStreamOfAnotherViewIsRejected(t *testing.T) {
	const groupWait = 300 * time.Millisecond
	nodes := []*node{newNode(t, 0), newNodeWith(t, 1, func(time.Duration) time.Duration { return groupWait })}
	nodes[1].start(1, nodes, func(c *GroupConfig) { c.Group.Config.Fence[0]++; c.SetupTimeout = time.Minute })
	start := time.Now()
	nodes[0].start(0, nodes, func(c *GroupConfig) { c.SetupTimeout = time.Minute })
	d := wait(t, "Down", nodes[0].down)
	if d.Blame != "" || d.Reason != "refused by node-1: this node has no all-reduce group for view fece0000, at generation 7" {
		t.Fatalf("%+v", d)
	}
	if took := time.Since(start); took < groupWait {
		t.Fatalf("rejected after %v, without waiting for the group", took)
	}
}

func TestALateStreamGetsTheClosingNote(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1), newNode(t, 2)}
	nodes[1].start(1, nodes, nil)
	nodes[1].group.Close(allreduce.Fatal, "node-2", "no answer")
	wait(t, "Down of the first", nodes[1].down)
	nodes[0].start(0, nodes, nil)
	d := wait(t, "Down of the late one", nodes[0].down)
	if d != (allreduce.ClosingNote{By: "node-1", Blame: "node-2", Reason: "no answer", Ending: allreduce.Fatal}) {
		t.Fatalf("blames %q: %v", d.Blame, d.Reason)
	}
}

func TestUnexpectedStreamsAreRejected(t *testing.T) {
	for name, c := range map[string]struct{ from, want string }{
		"a outsider":  {"node-9", "node-9 must not open a stream to node-1"},
		"from right":  {"node-2", "node-2 must not open a stream to node-1"},
		"a duplicate": {"node-0", "node-0 has already opened its stream of view fece0000"},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newWorld(t, 3, nil)
			up(t, nodes)
			_, err := openRaw(t, nodes[1], c.from, fence)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want %q", err, c.want)
			}
			reduce(t, nodes, 1, 100) // the group is not disturbed
		})
	}
}

// openRaw opens the stream of a link to n, and returns once it is accepted.
func openRaw(t *testing.T, n *node, from string, f allreduce.Fence) (ringStream, error) {
	t.Helper()
	conn := newClientConn(connConfig{addr: n.listener.addr(), timeout: time.Second, bulk: true, local: UnixSocket})
	t.Cleanup(conn.close)
	return openOn(t, conn, from, f)
}

func openOn(t *testing.T, conn *clientConn, from string, f allreduce.Fence) (ringStream, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	ctx = metadata.AppendToOutgoingContext(ctx, fromKey, from, fenceKey, string(f[:]))
	stream, err := nodepb.NewNodeClient(conn.cc).Ring(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if head, err := stream.Header(); err != nil || len(head.Get(fromKey)) == 0 {
		return nil, stream.RecvMsg(&message{})
	}
	return stream, nil
}

func pad() []byte { return make([]byte, messagePad) }

func TestBadFramesEndTheGroup(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	gather := allreduce.Frame{Fence: fence, Seq: 1, Kind: allreduce.Gather, Algorithm: allreduce.Ring}
	alien := allreduce.Frame{Fence: allreduce.Fence{1}, Seq: 1, Kind: allreduce.Header, Algorithm: allreduce.Ring}
	badNote := allreduce.Frame{Fence: fence, Kind: allreduce.Closing, Payload: []byte{1}}
	alienNote := allreduce.Frame{Kind: allreduce.Closing, Payload: allreduce.ClosingNote{By: "x"}.Append(nil)}
	header := allreduce.Frame{Fence: fence, Seq: 1, Kind: allreduce.Header, Algorithm: allreduce.Ring, Payload: make([]byte, 2<<20)}
	short := append(pad(), gather.Append(nil)...)
	short[messagePad+12] = 1 // length of the payload
	flood := pad()
	for range maxProbes + 1 {
		flood = allreduce.Frame{Fence: fence, Kind: allreduce.Probe}.Append(flood)
	}
	for want, wire := range map[string][]byte{
		"protocol: allreduce: unsupported frame version 120":                                                                                                bytes.Repeat([]byte("x"), 1<<20),
		"protocol: allreduce: refused frame (view fece0000, op 1, ring, header, chunk 0, segment 0, 2097152 bytes)":                                         header.Append(pad()),
		"protocol: allreduce: frame (view fece0000, op 1, ring, gather, chunk 0, segment 0, 0 bytes): payload length mismatch: its header declares 1 bytes": short,
		"protocol: allreduce: refused frame (view fece0000, op 0, auto, probe, chunk 0, segment 0, 0 bytes): it does not belong to an op":                   flood,
		"protocol: allreduce: truncated frame: 4 bytes":                                                                                                     []byte("garbage"),
		"protocol: allreduce: refused frame (view fece0000, op 1,":                                                                                          gather.Append(pad()),
		"protocol: allreduce: refused frame (view 01000000, op 1,":                                                                                          alien.Append(pad()),
		"protocol: allreduce: malformed closing note":                                                                                                       badNote.Append(pad()),
		"protocol: frame (view 00000000, op 0, auto, closing,":                                                                                              alienNote.Append(pad()),
	} {
		t.Run(want, func(t *testing.T) {
			nodes := []*node{newNode(t, 0), newNode(t, 1)}
			nodes[1].start(1, nodes, patient)
			stream, err := openRaw(t, nodes[1], "node-0", fence)
			if err != nil {
				t.Fatal(err)
			}
			if err := stream.SendMsg(newMessage(wire)); err != nil {
				t.Fatal(err)
			}
			var f allreduce.Frame
			for f.Kind != allreduce.Closing { // skip probes
				var m message
				if err := stream.RecvMsg(&m); err != nil {
					t.Fatal(err)
				}
				if f, _, err = allreduce.NextFrame(frames(m.buf.ReadOnlyData())); err != nil {
					t.Fatal(err)
				}
			}
			if note, err := allreduce.ParseClosingNote(f.Payload); err != nil || note.Blame != "node-0" || note.By != "node-1" {
				t.Fatalf("got %+v: %v", note, err)
			}
			nodes[1].listener.cut()
			if d := wait(t, "Down", nodes[1].down); d.Blame != "node-0" || !strings.HasPrefix(d.Reason, want) {
				t.Fatalf("blames %q: %v", d.Blame, d.Reason)
			}
		})
	}
}

func TestAPeerThatEndsItsStreamIsLost(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	nodes[1].start(1, nodes, nil)
	stream, err := openRaw(t, nodes[1], "node-0", fence)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if d := wait(t, "Down", nodes[1].down); d.Blame != "node-0" || d.Reason != "ended its stream without a closing note" {
		t.Fatalf("blames %q: %v", d.Blame, d.Reason)
	}
}

func TestARefusedConnectionEndsTheGroupAtOnce(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	nodes[1].server.Close()
	nodes[0].start(0, nodes, patient)
	if d := wait(t, "Down", nodes[0].down); d.Blame != "node-1" || d.Reason != "connection refused" {
		t.Fatalf("blames %q: %v", d.Blame, d.Reason)
	}
}

// silent returns the address of a listener that accepts connections and sends nothing.
func silent(t testing.TB) string { return acceptor(t, func(net.Conn) {}) }

func TestSetupTimesOutForASilentNeighbour(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1), newNode(t, 2)}
	quick := func(c *GroupConfig) { c.SetupTimeout = 100 * time.Millisecond }
	t.Run("that should accept", func(t *testing.T) {
		nodes[0].start(0, nodes, func(c *GroupConfig) { quick(c); c.Addrs[1] = silent(t) })
		if d := wait(t, "Down", nodes[0].down); d.Blame != "node-1" || d.Reason != "has not accepted the stream within 100ms" {
			t.Fatalf("blames %q: %v", d.Blame, d.Reason)
		}
	})
	t.Run("that should open", func(t *testing.T) {
		nodes := []*node{newNode(t, 0), newNode(t, 1), newNode(t, 2)}
		nodes[2].start(2, nodes, func(c *GroupConfig) { c.Addrs[0] = silent(t) })
		nodes[1].start(1, nodes, quick)
		if d := wait(t, "Down", nodes[1].down); d.Blame != "node-0" || d.Reason != "has not opened its stream within 100ms" {
			t.Fatalf("blames %q: %v", d.Blame, d.Reason)
		}
	})
}

func TestCloseUnblocksAGroupThatIsBeingSetUp(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	accepted := make(chan struct{})
	accept := sync.OnceFunc(func() { close(accepted) })
	nodes[0].start(0, nodes, func(c *GroupConfig) {
		c.Addrs[1] = acceptor(t, func(net.Conn) { accept() })
		c.SetupTimeout = time.Minute
		c.Linger = 20 * time.Millisecond
	})
	wait(t, "the connection to the silent peer", accepted)
	nodes[0].group.Close(allreduce.Broken, "", "never mind")
	if d := wait(t, "Down", nodes[0].down); d.Blame != "" || d.Reason != "never mind" {
		t.Fatalf("blames %q: %v", d.Blame, d.Reason)
	}
}

func TestNoLinkIsOpenedAgainAfterTheEnd(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	nodes := []*node{newNode(t, 0), newNode(t, 1), newNode(t, 2), newNode(t, 3)}
	for rank, n := range nodes {
		n.start(rank, nodes, func(c *GroupConfig) {
			c.SetupTimeout = 300 * time.Millisecond
			if rank == 0 {
				c.Addrs[2], c.Linger = silent(t), time.Minute // the group does not need this link
			}
		})
	}
	eventually(t, "the call has failed", func() bool {
		conn := nodes[0].group.links[2].conn.Load()
		return conn != nil && conn.dialErr() == net.ErrClosed
	})
	nodes[0].group.Close(allreduce.Orderly, "", "done")
	wait(t, "Down, which a new call to the silent peer would delay by Linger", nodes[0].down)
}

func TestProgressShowsAFrozenPeerAndCloseUnblocks(t *testing.T) {
	t.Parallel()
	nodes := newWorld(t, 3, func(c *GroupConfig) { c.Linger, c.Group.Config.SegmentBytes = never, 256<<10 })
	reduce(t, nodes, 1, 1000)
	nodes[1].listener.freeze()
	for _, n := range []*node{nodes[0], nodes[2]} {
		n.group.Start(lengthened(n.op(2, streamWindow/2)))
	}
	var before wire.GroupProgress
	eventually(t, "a send to the frozen node lasts", func() bool {
		before = nodes[0].group.Progress()
		since := before.Peers[1].SendingSince
		return !since.IsZero() && time.Since(since) > 100*time.Millisecond
	})
	if before.Computing || before.Peers[1].WaitingSince.IsZero() || before.Op != 2 {
		t.Fatalf("%+v", before)
	}
	nodes[0].group.Close(allreduce.Broken, "node-1", "no answer for 3 s")
	wait(t, "the note for node-2", nodes[2].group.ending)
	for _, rank := range []int{0, 2} {
		nodes[rank].group.cancel()                                // as when Linger has passed
		d := wait(t, "Down of "+nodes[rank].id, nodes[rank].down) // while node 1 is still connected
		if d.Blame != "node-1" {
			t.Errorf("%s blames %q: %v", nodes[rank].id, d.Blame, d.Reason)
		}
	}
	nodes[1].listener.cut()
}

// A node that has sent everything and then freezes is awaited by no peer. But gRPC keeps the payloads for it, which holds up
// the result.
func TestProgressShowsAPeerThatHoldsUpAResult(t *testing.T) {
	nodes := newWorld(t, 2, func(c *GroupConfig) {
		c.Linger, c.Group.Config.SegmentBytes = 50*time.Millisecond, 3*streamWindow/2
		c.Packing = []Packing{PackNever, PackAlways}[c.Group.Config.Rank]
	})
	reduce(t, nodes, 1, 1000)
	probed(t, nodes) // since large probes use up some of the window, which is not refilled later
	nodes[1].listener.freeze()
	for rank, n := range nodes {
		op := lengthened(n.op(2, 3*streamWindow/16)) // one frame each; rank 0's is larger than what gRPC sends before the peer reads
		op.Algorithm = allreduce.Exchange
		clear(op.Vec[:rank*len(op.Vec)]) // and rank 1's is short when packed
		n.group.Start(op)
	}
	var p wire.GroupProgress
	eventually(t, "a payload is stuck", func() bool {
		p = nodes[0].group.Progress()
		return len(nodes[0].done) == 0 && p.FramesIn == 4 && p.FramesOut >= 3 // on a busy machine the last one may wait for the quota that op 1 uses
	})
	eventually(t, "Progress shows it", func() bool {
		p = nodes[0].group.Progress()
		since := p.Peers[1].SendingSince
		return !since.IsZero() && time.Since(since) > 20*time.Millisecond
	})
	if p.Computing {
		t.Errorf("Done was not called, but Progress says that the node computes: %+v", p)
	}
	nodes[0].group.Close(allreduce.Broken, "node-1", "no answer for 3 s")
	nodes[1].listener.cut()
}

// A member is frozen. A goroutine that sends a small message to it at once must not block, since it may be the node's main
// loop. The messages that are stuck were sent by the link's own goroutine.
func TestSendingAtOnceDoesNotBlock(t *testing.T) {
	for name, length := range map[string]int{
		"the window is open":      0,
		"the window is shut":      streamWindow/8 - 64,
		"gRPC has more than fits": 3 * streamWindow / 16,
	} {
		t.Run(name, func(t *testing.T) {
			n, other := newNode(t, 1), newNode(t, 0)
			n.start(1, []*node{other, n}, func(c *GroupConfig) {
				c.Packing, c.Group.Config.SegmentBytes = PackNever, 3*streamWindow/2
			})
			if _, err := openRaw(t, n, other.id, fence); err != nil { // which reads nothing
				t.Fatal(err)
			}
			up(t, []*node{n})
			op := lengthened(n.op(1, length))
			op.Algorithm, op.Open, op.Header, op.Eager = allreduce.Exchange, true, nil, true
			n.group.Start(op)
			n.group.Ready(0, length)
			l := n.group.links[0]
			eventually(t, "gRPC has the vector", func() bool {
				return n.group.Progress().BytesOut == uint64(8*length) && l.activity.sendStarted.Load() == 0
			})
			sent := make(chan struct{})
			go func() {
				defer close(sent)
				n.group.Head([]byte(n.id))
				for range 2 * streamWindow >> 10 {
					l.queue.addSmall(allreduce.Frame{Fence: fence, Kind: allreduce.Echo, Payload: make([]byte, 1<<10)})
					n.group.move(func() {})
				}
			}()
			wait(t, "the sender returns, although the peer never reads", sent)
		})
	}
}

// Otherwise small messages would never be sent at once.
func TestGRPCReleasesAllBuffers(t *testing.T) {
	for _, packing := range []Packing{PackNever, PackAlways} {
		nodes := newWorld(t, 3, func(c *GroupConfig) { c.Packing, c.Group.Config.SegmentBytes = packing, 64<<10 })
		for i, length := range []int{1, 1000, 100_000} {
			reduce(t, nodes, uint64(i+1), length)
		}
		for _, n := range nodes {
			for _, l := range n.group.links {
				if l != nil {
					eventually(t, "gRPC has released all buffers for "+l.name(), func() bool { return l.queue.inUse.Load() == 0 })
				}
			}
		}
	}
}

// watchedConn calls closing before it closes.
type watchedConn struct {
	net.Conn
	closing func()
}

func (c watchedConn) Close() error {
	c.closing()
	return c.Conn.Close()
}

// gRPC waits five seconds for such a peer, unless the socket is closed first. That timeout is fixed, so the test checks the order.
func TestALinkClosesAtOnceWhenThePeerReadsNothing(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	nodes[1].start(1, nodes, nil)
	conn := newClientConn(connConfig{addr: nodes[1].listener.addr(), timeout: time.Second, bulk: true, local: UnixSocket})
	stream, err := openOn(t, conn, "node-0", fence)
	if err != nil {
		t.Fatal(err)
	}
	nodes[1].listener.freeze()
	if err := conn.conn.(*net.TCPConn).SetWriteBuffer(4 << 10); err != nil { // so that the kernel's buffer is full too
		t.Fatal(err)
	}
	var messages atomic.Int32
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for stream.SendMsg(newMessage(make([]byte, 1<<20))) == nil {
			messages.Add(1)
		}
	}()
	eventually(t, "a message is queued", func() bool { return messages.Load() > 0 })
	socketFirst := false
	conn.conn = watchedConn{conn.conn, func() { socketFirst = conn.cc.GetState() != connectivity.Shutdown }}
	conn.close()
	if !socketFirst {
		t.Error("the socket was not closed before gRPC shut down")
	}
	wait(t, "the end of the send", sent)
}

func TestInvalidCallsPanic(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	for name, do := range map[string]func(){
		"callbacks": func() { nodes[0].start(0, nodes, func(c *GroupConfig) { c.Down = nil }) },
		"addresses": func() { nodes[0].start(0, nodes, func(c *GroupConfig) { c.Addrs = nil }) },
		"segments": func() {
			nodes[0].start(0, nodes, func(c *GroupConfig) { c.Group.Config.SegmentBytes = maxMessage })
		},
		"two groups": func() { nodes[0].start(0, nodes, nil); nodes[0].start(0, nodes, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if s := fmt.Sprint(recover()); !strings.HasPrefix(s, "rpc: ") {
					t.Fatalf("recovered %q", s)
				}
			}()
			do()
		})
	}
}

func BenchmarkAllReduce(b *testing.B) {
	for _, world := range []int{2, 4} {
		for _, bytes := range []int{4 << 10, 1 << 20, 16 << 20} { // of float32 result
			b.Run(fmt.Sprintf("world=%d/bytes=%d", world, bytes), func(b *testing.B) {
				nodes := newWorld(b, world, func(c *GroupConfig) { c.Group.Config.SegmentBytes = allreduce.DefaultSegmentBytes })
				up(b, nodes)
				var ops []allreduce.Op
				for _, n := range nodes {
					ops = append(ops, n.op(0, bytes/4))
				}
				b.SetBytes(int64(bytes))
				b.ReportAllocs()
				for b.Loop() {
					for rank, n := range nodes {
						ops[rank].Seq++
						n.group.Start(ops[rank])
					}
					for _, n := range nodes {
						<-n.done
					}
				}
			})
		}
	}
}
