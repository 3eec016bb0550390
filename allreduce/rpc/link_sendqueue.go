package rpc

import (
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/sys/socket"
)

const (
	// smallFrame is the maximum payload, in bytes, that is copied. Several small frames share a message.
	smallFrame = 8 << 10
	// smallShared is the same limit for a link with shared memory, so that messages fit its mailbox. It can't be less: see inPlace.
	smallShared = 1 << 10
	// smallMessage is the maximum size of such a message.
	smallMessage = 32 << 10
	// directLimit is the maximum number of bytes in use by gRPC at which a message is sent without the link's goroutine.
	directLimit = 32 << 10
	// unsentLimit is the maximum number of bytes that wait in the socket of a link with express frames. These cannot
	// overtake them, while a lower limit would leave the link idle whenever its goroutine waits for a CPU.
	unsentLimit = 256 << 10
)

// outgoing is a message to send. Either small or payload is set.
type outgoing struct {
	small   *[]byte         // small frames, one after another, in memory of newSmallMessage
	large   allreduce.Frame // a large frame
	payload mem.Buffer      // the payload of large, in place
	packing *sharedPacking  // nil if large is not packed
	frames  int
	bytes   int // of payload
}

// sendQueue holds the messages for one peer. A small message is sent directly by the goroutine that produced it, if no
// other one is sending; the rest is sent by the link's own goroutine. Express messages overtake the others.
//
// The queue needs no bound: large frames stay in the memory of the op. With a bound, all ranks could
// block each other, each waiting to send and none receiving.
//
// The goroutine that sends directly may be the node's main loop or the reader of another link, so it must not be blocked by a
// peer that has stopped reading. gRPC blocks a sender only if the stream's quota is used up: 64 KiB, less what has not been
// written of earlier messages. That is never more than inUse, since a buffer is released after it has been written, but for the
// one empty message that wakes the reader of a mailbox. So with at most directLimit bytes in use and no other sender, SendMsg
// does not block.
type sendQueue struct {
	mu       sync.Mutex
	idle     *sync.Cond // signalled when sending becomes false
	stream   stream     // nil until the link is up
	messages []outgoing
	express  []outgoing
	sending  bool // a goroutine is sending
	closed   bool // new messages are dropped

	spare, spareExpress []outgoing // the memory of lists that were sent

	inUse atomic.Int64 // bytes of messages that gRPC has not released

	wakeup notify.Signal // the link's goroutine has something to do
}

func newSendQueue() *sendQueue {
	q := &sendQueue{wakeup: notify.NewSignal()}
	q.idle = sync.NewCond(&q.mu)
	return q
}

// newSmallMessage returns a message without frames, with room for one with a payload of n bytes.
func newSmallMessage(n int) *[]byte {
	b := bulkPool.Get(max(minPooled, messagePad+allreduce.FrameOverhead+n))
	*b = (*b)[:messagePad]
	clear(*b)
	return b
}

// copies reports whether a frame is small.
func (l *link) copies(f allreduce.Frame) bool {
	most := smallFrame
	if l.memory != nil {
		most = smallShared
	}
	return f.Kind == allreduce.Header || len(f.Payload) <= most
}

// limitUnsent keeps the frames that an express frame should overtake in the queue, and out of the socket's buffer. The
// group's lock is held.
func (l *link) limitUnsent() {
	if !l.isUnsentLimited && l.socket != nil {
		l.isUnsentLimited = true
		socket.LimitUnsent(l.socket, unsentLimit)
	}
}

// list returns the messages of a lane.
func (q *sendQueue) list(isExpress bool) *[]outgoing {
	if isExpress {
		return &q.express
	}
	return &q.messages
}

func (q *sendQueue) isEmpty() bool { return len(q.messages)+len(q.express) == 0 }

// fits reports whether a message is a small one with room for a frame.
func (c *outgoing) fits(f allreduce.Frame) bool {
	return c.small != nil && len(*c.small)+8+allreduce.FrameOverhead+len(f.Payload) <= smallMessage
}

// addSmall copies a small frame into the last message, or into a new one.
func (q *sendQueue) addSmall(f allreduce.Frame) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	list := q.list(f.Express)
	if n := len(*list); n == 0 || !(*list)[n-1].fits(f) {
		*list = append(*list, outgoing{small: newSmallMessage(len(f.Payload))})
	}
	p := &(*list)[len(*list)-1]
	b := append(*p.small, make([]byte, (messagePad-len(*p.small))&7)...)
	*p.small = f.Append(b)
	if f.Kind < allreduce.Probe {
		p.frames++
		p.bytes += len(f.Payload)
	}
}

// addLarge adds a large frame. The payload is freed once it is sent.
func (q *sendQueue) addLarge(f allreduce.Frame, payload mem.Buffer) {
	q.add(outgoing{large: f, payload: payload})
}

func (q *sendQueue) add(c outgoing) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		c.drop()
		return
	}
	if c.large.Kind < allreduce.Probe {
		c.frames = 1
	}
	list := q.list(c.large.Express)
	*list = append(*list, c)
}

// start is called when the link is up.
func (q *sendQueue) start(s stream) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stream = s
}

// flush sends a small message at once, or wakes the link's goroutine for all other cases.
func (q *sendQueue) flush(l *link) {
	q.mu.Lock()
	if q.isEmpty() || q.stream == nil || q.sending || q.closed {
		q.mu.Unlock()
		return
	}
	list := q.list(len(q.express) > 0)
	one := (*list)[0]
	if len(*list) > 1 || one.small == nil || q.inUse.Load()+int64(messagePrefix+len(*one.small)) > directLimit {
		q.mu.Unlock()
		q.wakeup.Send()
		return
	}
	*list = (*list)[:0]
	q.sending = true
	q.mu.Unlock()
	one.send(l, q.stream)
	if q.done() {
		q.wakeup.Send()
	}
}

// done is called after sending. It reports whether there is more to send.
func (q *sendQueue) done() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sending = false
	q.idle.Broadcast()
	return !q.isEmpty()
}

// sendAll sends all messages. It ignores errors, since the reader notices a broken stream.
func (q *sendQueue) sendAll(l *link) {
	for {
		q.mu.Lock()
		if q.sending || q.closed || q.isEmpty() {
			q.mu.Unlock()
			return
		}
		some := q.messages
		q.messages, q.spare = q.spare[:0], some
		q.sending = true
		q.mu.Unlock()
		q.sendExpress(l)
		for i := range some {
			q.sendUnlessEnded(l, &some[i])
			q.sendExpress(l)
		}
		clear(some)
		q.done()
	}
}

// sendExpress sends the express messages that are waiting. Only the goroutine that has set sending calls it.
func (q *sendQueue) sendExpress(l *link) {
	q.mu.Lock()
	some := q.express
	q.express, q.spareExpress = q.spareExpress[:0], some
	q.mu.Unlock()
	for i := range some {
		q.sendUnlessEnded(l, &some[i])
	}
	clear(some)
}

func (q *sendQueue) sendUnlessEnded(l *link, c *outgoing) {
	if notify.Closed(l.g.ending) {
		c.drop()
	} else {
		c.send(l, q.stream)
	}
}

// close makes the queue drop further messages, and returns when no goroutine is sending.
func (q *sendQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.closed = true; q.sending; {
		q.idle.Wait()
	}
}

// drop frees the messages that were not sent.
func (q *sendQueue) drop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for _, c := range slices.Concat(q.messages, q.express) {
		c.drop()
	}
	q.messages, q.express = nil, nil
}

func (c *outgoing) drop() {
	if c.payload != nil {
		c.payload.Free()
	}
	if c.packing != nil {
		c.packing.leave()
	}
}

// send passes a message to gRPC.
func (c *outgoing) send(l *link, s stream) {
	l.activity.sendStarted.Store(l.g.activity.now())
	if c.packing != nil {
		c.pack(l)
	}
	if c.payload != nil {
		c.toSharedMemory(l)
	}
	if c.payload != nil {
		c.shorten()
		c.bytes = c.frames * len(c.large.Payload)
	}
	if c.payload == nil && l.post(frames(*c.small), s) {
		bulkPool.Put(c.small)
		l.activity.sent(&l.g.activity, c.frames, c.bytes)
		return
	}
	l.streamSent++
	var m message
	if c.payload == nil {
		m.bufs = mem.BufferSlice{l.queue.buffer(c.small, len(*c.small), nil)}
	} else {
		head := c.large.AppendHead(make([]byte, messagePad, messagePad+allreduce.FrameOverhead))
		payload := c.payload.ReadOnlyData()
		m.bufs = mem.BufferSlice{mem.SliceBuffer(head), l.queue.buffer(&payload, len(head)+len(payload), c.payload)}
	}
	if s.SendMsg(&m) == nil {
		l.activity.sent(&l.g.activity, c.frames, c.bytes)
	}
}

// post puts a message into the mailbox of the link, if possible.
func (l *link) post(message []byte, s stream) bool {
	if l.memory == nil {
		return false
	}
	posted, wake := l.memory.Post(message, l.streamSent)
	if wake {
		_ = s.SendMsg(newMessage(make([]byte, messagePad))) // the reader notices a broken stream
	}
	return posted
}

// buffer returns the last buffer of a message with the given total size. gRPC releases it after all others. It is part of payload, or
// from bulkPool if that is nil.
func (q *sendQueue) buffer(last *[]byte, bytes int, payload mem.Buffer) mem.Buffer {
	size := int64(messagePrefix + bytes)
	q.inUse.Add(size)
	return mem.NewBuffer(last, onRelease(func(b *[]byte) {
		q.inUse.Add(-size)
		if payload != nil {
			payload.Free()
		} else {
			bulkPool.Put(b)
		}
	}))
}

// toSharedMemory copies a payload to the memory that both ends share, if possible, and replaces the message with a small one
// that refers to it.
func (c *outgoing) toSharedMemory(l *link) {
	f := c.large
	if l.memory == nil || f.Encoding == allreduce.Packed || !samehost.Fits(len(f.Payload)) {
		return
	}
	encoding, place, ok, err := putFrame(l.memory, f)
	l.g.shared.Swap(true)
	if err != nil {
		l.update(func(m *allreduce.Group) { m.Protocol(l.rank, err) })
	}
	if !ok {
		return
	}
	c.payload.Free()
	c.payload, c.bytes = nil, c.frames*len(f.Payload)
	if encoding == allreduce.SharedShort {
		c.bytes = f.RawSize() / 2
	}
	f.Encoding, f.Payload = encoding, place[:]
	c.small = newSmallMessage(samehost.RefBytes)
	*c.small = f.Append(*c.small)
}

// putFrame stores the payload of a frame in shared memory, as float32 if that is lossless.
func putFrame(m *samehost.Memory, f allreduce.Frame) (e allreduce.Encoding, place [samehost.RefBytes]byte, ok bool, err error) {
	if f.Encoding == allreduce.Short {
		place, ok, err = m.Put(f.Payload)
		return allreduce.SharedShort, place, ok, err
	}
	short, place, ok, err := m.PutShort(f.Payload, f.Shorten)
	if short {
		return allreduce.SharedShort, place, ok, err
	}
	return allreduce.Shared, place, ok, err
}
