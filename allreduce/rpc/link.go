package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/packing"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/sys/socket"
)

// ringStream is the stream of a link at the end that opened it.
type ringStream = grpc.BidiStreamingClient[nodepb.Raw, nodepb.Raw]

// stream is what the streams at both ends have in common.
type stream interface {
	SendMsg(m any) error
	RecvMsg(m any) error
}

// link is the connection to another member: one bidirectional stream on a dedicated socket.
type link struct {
	g        *Group
	rank     int
	conn     atomic.Pointer[clientConn] // to the peer, if this end opens the link
	queue    *sendQueue
	activity linkActivity
	inUse    atomic.Int64 // payloads that gRPC has not released

	release, releaseExpress onRelease // see releasing; they are allocated once

	pieces          [][]byte // for the reader, of the current message
	measurement     measurement
	memory          *samehost.Memory // shared with the peer, or nil; this and the next three are set when the link comes up, with the group's lock held
	transport       Transport
	socket          net.Conn // nil before the link is up
	local           bool     // the peer is on this machine
	trusted         bool     // and needs no TLS
	load            rateMeter
	isUnsentLimited bool // see limitUnsent
	probesReceived  int
	nextDue         bool // the reader should start the next step of the measurement

	// These belong to the goroutine that sends.
	streamSent uint64 // messages sent over the stream so far
	coder      packing.Coder

	reading        sync.Mutex // guards what reads messages: pieces, the reader's part of memory, and the next two
	streamReceived uint64     // messages of the stream that are processed
	closed         bool       // a closing note has arrived
}

func newLink(g *Group, rank int) *link {
	l := &link{g: g, rank: rank, queue: newSendQueue()}
	l.release, l.releaseExpress = l.releasing(&g.inUse), l.releasing(&g.expressInUse)
	return l
}

func (l *link) name() string { return l.g.cfg.Group.Names[l.rank] }

// update calls do with the group's machine; see Group.move.
func (l *link) update(do func(m *allreduce.Group)) { l.g.move(func() { do(l.g.machine) }) }

func (l *link) lost(reason string) { l.update(func(m *allreduce.Group) { m.Lost(l.rank, reason) }) }

// resetReason describes a broken connection, with the time since the last frame.
func (l *link) resetReason() string {
	return fmt.Sprintf("stream reset after %s of silence", formatDuration(l.g.activity.since(&l.activity.lastReceived)))
}

// reopenDelay is the pause before another attempt to reach a peer that the group does not need.
const reopenDelay = time.Second

// open runs on the goroutine of a link that this end opens, until the link ends.
func (l *link) open() {
	defer l.g.tasks.Done()
	for l.connect() {
		select {
		case <-time.After(reopenDelay):
		case <-l.g.ending:
			return
		}
	}
}

// connect opens the stream and returns when it has ended. The result is true if another attempt may succeed later.
func (l *link) connect() (again bool) {
	c := &l.g.cfg
	conn := newClientConn(connConfig{
		addr: c.Addrs[l.rank], timeout: c.SetupTimeout, tls: c.TLS, bulk: true,
		local: l.g.server.cfg.Local, trustUser: l.g.server.cfg.TrustUser, log: l.g.server.rejected,
	})
	defer conn.close() // also ends the sender, if it is blocked
	l.conn.Store(conn)
	fence := c.Group.Config.Fence
	ctx := metadata.AppendToOutgoingContext(l.g.ctx, fenceKey, string(fence[:]), fromKey, c.Group.Names[c.Group.Config.Rank])
	s, err := nodepb.NewNodeClient(conn.cc).Ring(ctx)
	if err != nil {
		return l.failed(err, conn, nil)
	}
	head, err := s.Header()
	if names := head.Get(fromKey); err != nil || len(names) != 1 { // a closing note, or a rejection
		if err = l.read(s); err != nil {
			return l.failed(err, conn, s.Trailer())
		}
		return false
	} else if names[0] != l.name() {
		l.lost("its address belongs to " + names[0])
		return false
	}
	l.activity.lastReceived.CompareAndSwap(0, l.g.activity.now())
	l.update(func(m *allreduce.Group) {
		l.attach(s, infoOf(s.Context()))
		m.Taken(l.rank)
	})
	l.g.tasks.Add(1)
	go l.send(s, s.CloseSend)
	l.measure()
	l.readUntilEnd(s)
	return false
}

// serve runs on the goroutine of a link that the peer has opened, until the link ends.
func (l *link) serve(s grpc.BidiStreamingServer[nodepb.Raw, nodepb.Raw]) {
	defer l.g.tasks.Done()
	info := infoOf(s.Context())
	conn := info.conn
	defer conn.Close() // no other stream uses it
	l.activity.lastReceived.Store(l.g.activity.now())
	if s.SendHeader(metadata.Pairs(fromKey, l.g.cfg.Group.Names[l.g.cfg.Group.Config.Rank])) != nil {
		l.lost(l.resetReason())
		return
	}
	l.g.move(func() { l.attach(s, info) }) // also sends what is in the queue
	l.g.tasks.Add(1)
	go l.send(s, func() error { return nil })
	l.measure()
	stop := context.AfterFunc(l.g.ctx, func() { conn.Close() }) // the group's context does not end a server's stream
	defer stop()
	l.readUntilEnd(s)
}

// attach is called when the link is up, with the group's lock held.
func (l *link) attach(s stream, info connInfo) {
	l.transport, l.local, l.socket, l.trusted = info.transport(), samehost.IsLocalConn(info.conn), info.conn, info.trusted
	if info.memory != nil && info.memory.Claim() {
		l.memory = info.memory
		l.g.poller.add(l)
	}
	l.g.server.cfg.Log.Debug("link is up", "peer", l.name(), "transport", l.transport, "no shared memory", info.memoryErr)
	l.queue.start(s)
}

// readUntilEnd reads until the stream ends, and reports a peer that sent no closing note as lost.
func (l *link) readUntilEnd(s stream) {
	switch err := l.read(s); {
	case err == nil:
	case errors.Is(err, io.EOF):
		l.lost("ended its stream without a closing note")
	default:
		l.lost(l.resetReason())
	}
}

// read passes frames to the machine until the stream ends, and returns the stream's error. After the end of the group
// it drops frames.
func (l *link) read(s stream) error {
	for {
		m := message{piecewise: true}
		err := s.RecvMsg(&m)
		l.readMail() // messages posted before this one
		if l.hasClosed() || notify.Closed(l.g.ending) && err != nil {
			return nil
		} else if err != nil {
			return err
		}
		l.process(func() error {
			if m.pieces != nil {
				defer m.pieces.Free()
				l.streamReceived++
				return l.receiveLarge(m.pieces)
			}
			defer m.buf.Free()
			b := frames(m.buf.ReadOnlyData())
			if len(b) == 0 && l.memory != nil {
				return nil // the peer only wants its mailbox to be read
			}
			l.streamReceived++
			return l.receive(b)
		})
		l.readMail() // messages posted after it
	}
}

func (l *link) hasClosed() bool {
	l.reading.Lock()
	defer l.reading.Unlock()
	return l.closed
}

// readMail processes the messages in the peer's mailbox, and reports whether there were any.
func (l *link) readMail() (some bool) {
	if l.memory == nil || !l.memory.HasMail() {
		return false
	}
	for more := true; more; {
		l.process(func() error {
			message, err := l.memory.NextMail(l.streamReceived)
			if more = message != nil; more {
				some = true
				err = l.receive(message)
			}
			return err
		})
	}
	return some
}

// process calls do, which processes a message, and then handles its consequences.
func (l *link) process(do func() error) {
	l.reading.Lock()
	err := do()
	next := l.nextDue
	l.nextDue = false
	l.reading.Unlock()
	if next {
		l.measure()
	}
	if err != nil {
		l.update(func(m *allreduce.Group) { m.Protocol(l.rank, err) })
	}
}

// maxProbes bounds the probes of a peer, since each needs an answer, which the peer might never read.
const maxProbes = 64

// isProbe reports whether a frame belongs to the measurement of the link. All others go to the machine.
func (l *link) isProbe(f allreduce.Frame) bool {
	if f.Kind == allreduce.Probe {
		if l.probesReceived++; l.probesReceived > maxProbes {
			return false
		}
	}
	return (f.Kind == allreduce.Probe || f.Kind == allreduce.Echo) && f.Fence == l.g.cfg.Group.Config.Fence
}

// receive processes the frames of one message.
func (l *link) receive(b []byte) (err error) {
	l.g.shared.Load()
	for more := true; more; more = err == nil && len(b) > 0 {
		shared := false
		l.update(func(m *allreduce.Group) { b, shared, err = l.receiveSome(m, b) })
		if shared { // the frame's task is complete
			l.memory.Release()
		}
	}
	return err
}

// receiveSome processes frames up to the first whose payload is in shared memory, and returns the rest.
func (l *link) receiveSome(m *allreduce.Group, b []byte) (rest []byte, shared bool, err error) {
	for more := true; more; more = !shared && len(b) > 0 {
		var f allreduce.Frame
		if f, b, err = allreduce.NextFrame(b); err != nil {
			return nil, false, err
		}
		if shared = f.Encoding == allreduce.Shared || f.Encoding == allreduce.SharedShort; shared {
			if f, err = l.fromSharedMemory(f); err != nil {
				return nil, false, err
			}
		}
		if l.isProbe(f) {
			l.receiveProbe(f)
			continue
		}
		if l.closed = f.Kind == allreduce.Closing; !l.closed {
			l.activity.received(&l.g.activity, len(f.Payload))
		}
		m.Receive(l.rank, f)
	}
	return b, shared, nil
}

// fromSharedMemory returns a frame with its payload, which is in shared memory.
func (l *link) fromSharedMemory(f allreduce.Frame) (allreduce.Frame, error) {
	if l.memory == nil {
		return f, fmt.Errorf("%v has its payload in shared memory, but the link does not use shared memory", f)
	}
	payload, err := l.memory.Get(f.Payload)
	f.Payload = payload
	if f.Encoding == allreduce.Shared {
		f.Encoding = allreduce.Raw
	} else {
		f.Encoding = allreduce.Short
	}
	return f, err
}

// receiveLarge processes a message of one large frame, in the pieces in which it was received.
func (l *link) receiveLarge(bufs mem.BufferSlice) error {
	pieces := l.pieces[:0]
	n := 0
	for _, b := range bufs {
		pieces = append(pieces, b.ReadOnlyData())
		n += b.Len()
	}
	l.pieces = pieces
	pieces[0] = frames(pieces[0])
	f, err := allreduce.ParsePieces(pieces)
	if err == nil {
		l.update(func(m *allreduce.Group) {
			if l.isProbe(f) {
				l.receiveProbe(f)
				return
			}
			l.activity.received(&l.g.activity, n-messagePad-allreduce.FrameOverhead)
			m.Receive(l.rank, f)
		})
	}
	clear(pieces)
	return err
}

// send runs on a goroutine that sends what is in the queue and, in the end, the closing note.
func (l *link) send(s stream, end func() error) {
	defer l.g.tasks.Done()
	for {
		select {
		case <-l.queue.wakeup:
			l.queue.sendAll(l)
			continue
		case <-l.g.ending:
		}
		break
	}
	l.queue.close()
	// If this fails, the reader has noticed that the peer is gone.
	if s.SendMsg(newMessage(closingMessage(l.g.cfg.Group.Config.Fence, l.g.note))) == nil {
		_ = end() // nil always, as documented
	}
}

// failed reports to the machine why the stream could not be opened. The result is true if another attempt may succeed
// later.
func (l *link) failed(err error, conn *clientConn, trailer metadata.MD) (again bool) {
	dialErr := conn.dialErr()
	e := classify("ring", l.g.cfg.Addrs[l.rank], err, dialErr, trailer)
	reason := fmt.Sprintf("%v: %s", e.Kind, e.Message)
	if cause, ok := errors.AsType[syscall.Errno](dialErr); ok {
		reason = socket.Reword(cause.Error()) // "connection refused" is clear enough
	}
	switch {
	case errors.Is(err, io.EOF):
		l.lost("ended its stream without a closing note")
	case status.Code(err) == codes.FailedPrecondition:
		l.update(func(m *allreduce.Group) {
			m.Refused(l.rank, fmt.Sprintf("%s, at generation %d", e.Message, e.Generation))
		})
	case errors.Is(dialErr, socket.ConnRefused):
		l.lost(reason)
	default:
		l.update(func(m *allreduce.Group) { again = m.Unreached(l.rank, reason) })
	}
	return again
}

// serve accepts a stream that another member has opened, and returns when the group has ended. An error means that the
// stream is rejected.
func (g *Group) serve(from string, s grpc.BidiStreamingServer[nodepb.Raw, nodepb.Raw]) error {
	var l *link
	var err error
	g.locked(func() {
		var rank int
		if rank, err = g.machine.Admit(from); err == nil && rank >= 0 {
			l = g.links[rank]
			g.tasks.Add(1) // with the lock, so that tearDown waits for it
		}
	})
	switch {
	case err != nil:
		return err
	case l == nil:
		<-g.ending
		return sendNote(s, g.cfg.Group.Config.Fence, g.note)
	}
	l.serve(s)
	return nil
}
