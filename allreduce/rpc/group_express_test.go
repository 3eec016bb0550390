package rpc

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/allreduce"
)

func TestExpressOpsRunBesideAnOpenOp(t *testing.T) {
	const length, parts = 40_000, 4
	nodes := newWorld(t, 4, func(c *GroupConfig) { c.Group.Config.SegmentBytes = 16 << 10 })
	up(t, nodes)
	finals := make(chan int, len(nodes)*length)
	for _, n := range nodes {
		op := n.op(1, length)
		op.Open, op.Header, op.Eager = true, nil, true
		op.Final = func(lo, hi int) { finals <- hi - lo }
		n.group.Start(op)
	}
	for part, expressLength := range [parts]int{0, 10_000, 1, 0} {
		for _, n := range nodes {
			n.group.Ready(part*length/parts, (part+1)*length/parts)
			op := n.op(uint64(part+1), expressLength)
			op.Express = true
			n.group.Start(op)
		}
		expectSums(t, nodes, uint64(part+1), expressLength)
	}
	for missing := len(nodes) * length; missing > 0; {
		missing -= wait(t, "the results of the open op, before its headers", finals)
	}
	for _, n := range nodes {
		n.group.Head([]byte(n.id))
	}
	expectSums(t, nodes, 1, length)
}

// A slowStream lists the lanes of the frames that it sends, and calls sending during each. It releases none.
type slowStream struct {
	stream
	areExpress []bool
	sending    func()
}

func (s *slowStream) SendMsg(m any) error {
	f, _, err := allreduce.NextFrame(frames(m.(*message).bufs.Materialize()))
	s.areExpress = append(s.areExpress, f.Express)
	s.sending()
	return err
}

func TestAnExpressOpWaitsForNoBacklog(t *testing.T) {
	isDone := false
	g := &Group{cfg: GroupConfig{Packing: PackNever, Done: func(uint64, [][]byte, uint64, []float32) { isDone = true }}}
	l, s := newLink(g, 0), new(slowStream)
	g.links, g.delivered.L = []*link{l}, &g.mu
	l.queue.start(s)
	for range 3 {
		outlet{g}.Send([]int{0}, allreduce.Frame{Kind: allreduce.Gather, Payload: make([]byte, 2*smallFrame)})
	}
	s.sending = func() {
		if len(s.areExpress) == 1 {
			outlet{g}.Send([]int{0}, allreduce.Frame{Kind: allreduce.Header, Express: true})
		}
	}
	l.queue.sendAll(l)
	if want := []bool{false, true, false, false}; !slices.Equal(s.areExpress, want) {
		t.Errorf("the frames that were sent are express: %v, want %v", s.areExpress, want)
	}

	g.inExpress = true
	outlet{g}.Done(1, nil, 0, nil)
	if g.deliver(false); !isDone || g.inUse.Load() == 0 {
		t.Errorf("the result is delivered: %t, with %d payloads of the open op in use", isDone, g.inUse.Load())
	}
}
