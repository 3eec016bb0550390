package rpc

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"unsafe"

	"github.com/dlnode/dlnode/allreduce"
)

// Processes of one machine exchange large payloads through memory that both have mapped. The heads of their frames are small
// messages, which go through a mailbox or the stream (mailbox.go), so order, errors and progress are the same as for every link.
//
// Each end has a region that it writes and the other end can only read. A region contains a ring buffer: payloads are
// stored in the order of their frames, each in one piece, so both ends know where the next one is. Each end writes how far
// it has read into the head of its own region. A sender without room writes there up to where the other end must have read,
// and sleeps until the other end wakes it. If that never happens, it waits as it would for a socket.
//
//	region of A, written by A:  │ read of B's │ wanted of B │ payloads for B ... │
//	region of B, written by B:  │ read of A's │ wanted of A │ payloads for A ... │
//
// What a peer writes is checked like a frame: a wrong place or count ends the group, with the peer at fault. If the peer
// changes a payload while it is being added, the result is a wrong number, which it could have sent as well. Packed payloads
// don't use shared memory, since their reader must find the same bytes twice. Sums are stored as float32 if that loses nothing.
//
// Both processes must belong to the same user or to root, so the link must be a trusted unix socket; see unixsocket.go. If
// shared memory is not available, payloads use the socket.

// Sizes of a region, in bytes.
const (
	// ringBytes has room for four segments of the default size: one is written and one read while two wait. It still fits
	// a second-level cache; sizes from half to four times this were not faster. A link takes 2 MiB for both ends.
	ringBytes   = 1 << 20
	regionHead  = 4096
	regionBytes = regionHead + ringBytes

	mostShared = ringBytes / 2 // greatest payload, so that it has room once all before it has been read
	align      = 64            // payloads begin at multiples of this

	readOffset, wantedOffset = 0, 64 // in the region's head
)

// memory is the memory of a link, from one end's view. One goroutine at a time may send, and one may read.
type memory struct {
	own, other []byte // regions; other is read-only
	waker      waker
	state      atomic.Int32

	sent      uint64 // bytes put into the own ring so far, with gaps
	knownRead uint64 // bytes that the other end had read of them, when last checked

	read      uint64 // bytes read of the other ring so far, with gaps
	nextTaken uint64 // value of read after the current payload
	wokenAt   uint64 // greatest wanted value for which the other end was woken

	mail mailbox
}

// States of a memory: owned by its connection, by the link that uses the connection, or freed.
const (
	unclaimed = iota
	claimed
	freed
)

// take makes the link the owner. It returns false if the connection is closed.
func (m *memory) take() bool { return m.state.CompareAndSwap(unclaimed, claimed) }

// drop frees the memory if no link owns it.
func (m *memory) drop() {
	if m.state.CompareAndSwap(unclaimed, freed) {
		m.unmap()
	}
}

// free frees the memory of a link, after all sending and reading has ended.
func (m *memory) free() {
	if m.state.CompareAndSwap(claimed, freed) {
		m.unmap()
	}
}

func word(region []byte, at int) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer(&region[at])) // aligned, since regions begin at a page
}

// placeFor returns where a payload of n bytes begins in a ring that so many bytes were put into, and the count after it.
func placeFor(at uint64, n int) (begin, end uint64) {
	if room := ringBytes - at%ringBytes; uint64(n) > room {
		at += room
	}
	return at, (at + uint64(n) + align - 1) &^ (align - 1)
}

// fits reports whether a payload is small enough for the ring.
func fits(n int) bool { return n > 0 && n <= mostShared }

// room reports whether the ring has room up to end.
func (m *memory) room(end uint64) (bool, error) {
	if end-m.knownRead <= ringBytes {
		return true, nil
	}
	read := word(m.other, readOffset).Load()
	if read < m.knownRead || read > m.sent {
		return false, fmt.Errorf("rpc: the peer has read up to byte %d of shared memory, %d to %d expected", read, m.knownRead, m.sent)
	}
	m.knownRead = read
	return end-read <= ringBytes, nil
}

// putFrame is put for the payload of a frame, in half of its bytes if that loses nothing.
func (m *memory) putFrame(f allreduce.Frame) (e allreduce.Encoding, place [placeBytes]byte, ok bool, err error) {
	if f.Encoding == allreduce.Short {
		place, ok, err = m.put(f.Payload)
		return allreduce.Short, place, ok, err
	}
	short := false
	place, ok, err = m.fill(len(f.Payload)/2, func(dst []byte) bool {
		short = f.Shorten(dst)
		return short
	})
	if short || !ok {
		return allreduce.Short, place, ok, err
	}
	place, ok, err = m.put(f.Payload)
	return allreduce.Shared, place, ok, err
}

// put copies a payload into the ring and returns its place. It waits for room; ok is false if the wait was interrupted, or
// if the other end has closed the connection.
func (m *memory) put(payload []byte) (place [placeBytes]byte, ok bool, err error) {
	return m.fill(len(payload), func(dst []byte) bool {
		copy(dst, payload)
		return true
	})
}

// fill is put for a payload of n bytes that write stores. If write returns false, the place remains free.
func (m *memory) fill(n int, write func(dst []byte) bool) (place [placeBytes]byte, ok bool, err error) {
	begin, end := placeFor(m.sent, n)
	for wanted := max(end, m.sent+ringBytes/2) - ringBytes; ; {
		if ok, err = m.room(end); ok || err != nil {
			break
		}
		word(m.own, wantedOffset).Store(wanted)
		if ok, err = m.room(end); ok || err != nil { // the other end may have read it before it saw wanted
			break
		}
		if !m.waker.wait() {
			return place, false, nil
		}
	}
	if err != nil {
		return place, false, err
	}
	if write(m.own[regionHead+begin%ringBytes:][:n]) {
		m.sent = end
		binary.LittleEndian.PutUint64(place[:], begin)
		binary.LittleEndian.PutUint64(place[8:], uint64(n))
	}
	return place, true, nil
}

// placeBytes is the length of a Shared frame's payload: the place and length of its own payload.
const placeBytes = 16

// get returns the payload at a place, valid until done is called.
func (m *memory) get(place []byte) ([]byte, error) {
	if len(place) != placeBytes {
		return nil, fmt.Errorf("rpc: the place of a payload in shared memory has %d bytes, %d expected", len(place), placeBytes)
	}
	at, n := binary.LittleEndian.Uint64(place), binary.LittleEndian.Uint64(place[8:])
	if n == 0 || n > mostShared {
		return nil, fmt.Errorf("rpc: a payload of %d bytes in shared memory, 1 to %d allowed", n, mostShared)
	}
	begin, end := placeFor(m.read, int(n))
	if at != begin {
		return nil, fmt.Errorf("rpc: a payload at byte %d of shared memory, %d expected", at, begin)
	}
	m.nextTaken = end
	return m.other[regionHead+begin%ringBytes:][:n:n], nil
}

// done releases the payload that get returned.
func (m *memory) done() {
	m.read = m.nextTaken
	word(m.own, readOffset).Store(m.read)
	if w := word(m.other, wantedOffset).Load(); w > m.wokenAt && w <= m.read {
		m.wokenAt = w
		m.waker.wake()
	}
}
