package rpc

import (
	"bytes"
	"encoding/binary"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// The layout of a region's header, which other releases rely on.
const readOffset, wantedOffset, mailSentOffset, mailOffset = 0, 64, 256, 512

func word(region []byte, at int) *atomic.Uint64 { return (*atomic.Uint64)(unsafe.Pointer(&region[at])) }

// newSharingWorld returns nodes whose links may share memory, with a group of all of them.
func newSharingWorld(t testing.TB, world int, local Transport, change func(*GroupConfig)) []*node {
	t.Helper()
	var nodes []*node
	for rank := range world {
		n := newNode(t, rank)
		n.server.Close()
		n.listener = listen(t)
		n.server = Serve(ServerConfig{Listener: n.listener, Local: local, GroupWait: time.Second})
		nodes = append(nodes, n)
	}
	for rank, n := range nodes {
		n.start(rank, nodes, func(c *GroupConfig) {
			c.Group.Config.SegmentBytes = 256 << 10
			if change != nil {
				change(c)
			}
		})
	}
	return nodes
}

func TestProgressHasTheTransportOfALink(t *testing.T) {
	for _, local := range []Transport{SharedMemory, UnixSocket, TCP} {
		nodes := newSharingWorld(t, 3, local, nil)
		up(t, nodes)
		for seq := range uint64(3) {
			reduce(t, nodes, seq+1, 300_000)
		}
		for rank, n := range nodes {
			for o, p := range n.group.Progress().Peers {
				if o != rank && p.Transport != local {
					t.Errorf("%v: the link of %d and %d is %v", local, rank, o, p.Transport)
				}
			}
		}
		if p := nodes[0].group.Progress(); p.BytesOut < 300_000*8/3*2 {
			t.Errorf("%v: %d bytes sent", local, p.BytesOut)
		}
		eventually(t, "as many bytes are received as sent", func() bool {
			var in, out uint64
			for _, n := range nodes {
				p := n.group.Progress()
				in, out = in+p.BytesIn, out+p.BytesOut
			}
			return in == out
		})
	}
}

// openSharing opens the stream of a link to n, with shared memory.
func openSharing(t *testing.T, n *node) (ringStream, *samehost.Memory) {
	t.Helper()
	conn := newClientConn(connConfig{addr: n.listener.addr(), timeout: time.Second, bulk: true, local: SharedMemory})
	t.Cleanup(conn.close)
	s, err := openOn(t, conn, "node-0", fence)
	if err != nil {
		t.Fatal(err)
	}
	m := infoOf(s.Context()).memory
	if m == nil || !m.Claim() {
		t.Fatal(infoOf(s.Context()).memoryErr)
	}
	t.Cleanup(m.Free)
	return s, m
}

// sharer returns a node in a group of two, whose other member is the test.
func sharer(t *testing.T) *node {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	n := nodes[1]
	n.server.Close()
	n.listener = listen(t)
	n.server = Serve(ServerConfig{Listener: n.listener, GroupWait: time.Second})
	n.start(1, nodes, func(c *GroupConfig) {
		c.SetupTimeout = time.Minute
		c.Linger = 50 * time.Millisecond
		c.Group.Config.SegmentBytes = 256 << 10
	})
	return n
}

func TestAFrameWithAnInvalidReferenceEndsTheGroup(t *testing.T) {
	share := allreduce.Frame{Fence: fence, Seq: 1, Kind: allreduce.Reduce, Algorithm: allreduce.Direct, Encoding: allreduce.Shared, Chunk: 1}
	for want, change := range map[string]func(f *allreduce.Frame){
		"rpc: invalid payload offset in shared memory: 4096,":      func(f *allreduce.Frame) { f.Payload[1] = 16 },
		"rpc: invalid payload size in shared memory: 524289 bytes": func(f *allreduce.Frame) { binary.LittleEndian.PutUint64(f.Payload[8:], samehost.MaxPayload+1) },
		"rpc: a shared memory reference has 8 bytes":               func(f *allreduce.Frame) { f.Payload = f.Payload[:8] },
		"allreduce: header frame has unknown encoding":             func(f *allreduce.Frame) { f.Kind = allreduce.Header },
		"allreduce: refused frame":                                 func(f *allreduce.Frame) { f.Payload = append(f.Payload, make([]byte, 1<<20)...) }, // a large frame, as if it contained its payload
		"allreduce: refused frame (view ":                          func(f *allreduce.Frame) { f.Fence[0]++ },
	} {
		t.Run(want, func(t *testing.T) {
			n := sharer(t)
			s, m := openSharing(t, n)
			place, ok, err := m.Put(make([]byte, 64<<10))
			if !ok {
				t.Fatal(err)
			}
			f := share
			f.Payload = place[:]
			change(&f)
			if err := s.SendMsg(newMessage(f.Append(pad()))); err != nil {
				t.Fatal(err)
			}
			if d := wait(t, "Down", n.down); d.Blame != "node-0" || !strings.HasPrefix(d.Reason, "protocol: "+want) {
				t.Errorf("blames %q: %s", d.Blame, d.Reason)
			}
		})
	}
}

func TestASharedFrameWithoutSharedMemoryEndsTheGroup(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	nodes[1].start(1, nodes, nil)
	s, err := openRaw(t, nodes[1], "node-0", fence)
	if err != nil {
		t.Fatal(err)
	}
	f := allreduce.Frame{Fence: fence, Seq: 1, Kind: allreduce.Reduce, Algorithm: allreduce.Direct, Encoding: allreduce.Shared, Payload: make([]byte, samehost.RefBytes)}
	if err := s.SendMsg(newMessage(f.Append(pad()))); err != nil {
		t.Fatal(err)
	}
	if d := wait(t, "Down", nodes[1].down); d.Blame != "node-0" || !strings.Contains(d.Reason, "has its payload in shared memory, but the link does not use shared memory") {
		t.Errorf("blames %q: %s", d.Blame, d.Reason)
	}
}

// A peer that does not read shared memory is like one that does not read its socket: the send does not end, which Progress
// shows, and the group can be closed.
func TestAPeerThatDoesNotReadSharedMemoryBlocksOnlyItsLink(t *testing.T) {
	n := sharer(t)
	s, m := openSharing(t, n)
	n.group.Start(n.op(1, 1<<20))
	eventually(t, "the memory is full", func() bool { return word(m.Other, wantedOffset).Load() > 0 })
	eventually(t, "the send lasts", func() bool {
		since := n.group.Progress().Peers[0].SendingSince
		return !since.IsZero() && time.Since(since) > 20*time.Millisecond
	})
	n.group.Close(allreduce.Broken, "node-0", "no answer for 3 s")
	if d := wait(t, "Down", n.down); d.Blame != "node-0" || d.Reason != "no answer for 3 s" {
		t.Errorf("blames %q: %s", d.Blame, d.Reason)
	}
	var f allreduce.Frame
	for f.Kind != allreduce.Closing { // the note arrives all the same
		var r message
		if err := s.RecvMsg(&r); err != nil {
			t.Fatal(err)
		}
		var err error
		if f, _, err = allreduce.NextFrame(frames(r.buf.ReadOnlyData())); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnImpossibleReadCountEndsTheGroup(t *testing.T) {
	n := sharer(t)
	_, m := openSharing(t, n)
	word(m.Own, readOffset).Store(1 << 40)
	n.group.Start(n.op(1, 1<<20))
	if d := wait(t, "Down", n.down); d.Blame != "node-0" || !strings.Contains(d.Reason, "the peer has read up to byte") {
		t.Errorf("blames %q: %s", d.Blame, d.Reason)
	}
}

func TestNoMemoryIsSharedWithTLS(t *testing.T) {
	if newCredentials(nil, UnixSocket, false, nil).(connCredentials).share || !newCredentials(nil, SharedMemory, false, nil).(connCredentials).share {
		t.Error("memory is not shared where it is allowed")
	}
	if newCredentials(selfSigned(t), SharedMemory, false, nil).(connCredentials).share {
		t.Error("what TLS would encrypt goes through memory")
	}
	if !newCredentials(selfSigned(t), SharedMemory, true, nil).(connCredentials).share {
		t.Error("trusted processes share no memory")
	}
}

// openFiles returns the number of open files of this process.
func openFiles(t testing.TB) int {
	t.Helper()
	all, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skip(err)
	}
	return len(all)
}

// mapped returns the number of regions that this process has mapped.
func mapped(t testing.TB) int {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Skip(err)
	}
	return bytes.Count(maps, []byte("/memfd:dlnode"))
}

func TestAGroupReleasesItsMemoryAndFiles(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	for _, n := range nodes {
		n.server.Close()
		n.listener = listen(t)
		n.server = Serve(ServerConfig{Listener: n.listener, GroupWait: time.Second})
	}
	generations := longtest.Or(30, 300)
	files := 0
	for g := range generations {
		for rank, n := range nodes {
			n.start(rank, nodes, func(c *GroupConfig) {
				c.Group.Config.Fence[8], c.Group.Config.Fence[9] = byte(g), byte(g>>8)
				c.Group.Config.SegmentBytes = 256 << 10
			})
		}
		if g%3 > 0 { // every third group is closed at once
			up(t, nodes)
			eventually(t, "each end has mapped two regions, and no others", func() bool { return mapped(t) == 4 })
			reduce(t, nodes, 1, 30_000*(g%3-1))
		}
		nodes[g%2].group.Close(allreduce.Orderly, "", "the next one")
		for _, n := range nodes {
			n.group.Wait()
			<-n.down
		}
		if g == 10 {
			files = openFiles(t)
		}
	}
	eventually(t, "all memory is given back", func() bool { return mapped(t) == 0 })
	eventually(t, "all files are closed", func() bool { return openFiles(t) <= files })
}
