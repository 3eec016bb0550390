package samehost

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"unsafe"
)

// Processes on the same host exchange large payloads through memory that both have mapped. The frame headers are small
// messages, which go through a mailbox (mailbox.go) or the stream, so ordering, errors and progress work as on any other link.
//
// Each end has a region that it writes and the other end can only read. A region contains a ring buffer: payloads are stored in
// the order of their frames, each in one piece, so both ends know where the next one is. Each end writes how far it has read
// into the header of its own region. A sender that is out of space publishes there the read position that it is waiting for,
// and sleeps until the other end wakes it. If that never happens, it waits as it would for a socket.
//
//	region of A, written by A:  │ read of B's │ wanted of B │ payloads for B ... │
//	region of B, written by B:  │ read of A's │ wanted of A │ payloads for A ... │
//
// What a peer writes is checked like a frame: an invalid reference or count ends the group, with the peer at fault. If the peer
// changes a payload while it is being added, the result is a wrong number, which it could have sent as well. Packed payloads
// don't use shared memory, since their reader must find the same bytes twice. Sums are stored as float32 if that loses nothing.
//
// Both processes must belong to the same user or to root, so the link must be a trusted Unix socket; see socket.go. If
// shared memory is not available, payloads use the socket.

// Sizes of a region, in bytes.
const (
	// ringBytes has room for four segments of the default size: one is written and one read while two wait. It still fits
	// a second-level cache; sizes from half to four times this were not faster. A link takes 2 MiB for both ends.
	ringBytes   = 1 << 20
	regionHead  = 4096
	regionBytes = regionHead + ringBytes

	MaxPayload = ringBytes / 2 // maximum payload size; it always fits once all earlier payloads have been read
	align      = 64            // payloads begin at multiples of this

	readOffset, wantedOffset = 0, 64 // in the region's header
)

// Memory is one end's view of the shared memory of a link. One goroutine at a time may send, and one may read.
type Memory struct {
	Own, Other []byte // the mapped regions, Other read-only; exported for tests that corrupt them
	waker      waker
	state      atomic.Int32

	sent      uint64 // bytes put into the own ring so far, with gaps
	knownRead uint64 // bytes that the other end had read of them, when last checked

	read     uint64 // bytes read of the other ring so far, with gaps
	nextRead uint64 // value of read after the current payload
	wokenAt  uint64 // greatest wanted value for which the other end was woken

	mail mailbox
}

// States of a memory: owned by its connection, by the link that uses the connection, or freed.
const (
	unclaimed = iota
	claimed
	freed
)

// Claim makes the link the owner. It returns false if the connection is closed.
func (m *Memory) Claim() bool { return m.state.CompareAndSwap(unclaimed, claimed) }

// FreeIfUnclaimed frees the memory if no link owns it.
func (m *Memory) FreeIfUnclaimed() {
	if m.state.CompareAndSwap(unclaimed, freed) {
		m.unmap()
	}
}

// Free frees the memory of a link, after all sending and reading has ended.
func (m *Memory) Free() {
	if m.state.CompareAndSwap(claimed, freed) {
		m.unmap()
	}
}

// Interrupt ends the current wait for free space, and all later ones.
func (m *Memory) Interrupt() { m.waker.interrupt() }

func word(region []byte, at int) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer(&region[at])) // aligned, since regions begin at a page
}

// locate returns the start and end positions of an n-byte payload that is appended at position at.
func locate(at uint64, n int) (begin, end uint64) {
	if room := ringBytes - at%ringBytes; uint64(n) > room {
		at += room
	}
	return at, (at + uint64(n) + align - 1) &^ (align - 1)
}

// Fits reports whether a payload is small enough for the ring.
func Fits(n int) bool { return n > 0 && n <= MaxPayload }

// room reports whether the ring has room up to end.
func (m *Memory) room(end uint64) (bool, error) {
	if end-m.knownRead <= ringBytes {
		return true, nil
	}
	read := word(m.Other, readOffset).Load()
	if read < m.knownRead || read > m.sent {
		return false, fmt.Errorf("rpc: the peer has read up to byte %d of shared memory, expected %d to %d", read, m.knownRead, m.sent)
	}
	m.knownRead = read
	return end-read <= ringBytes, nil
}

// PutShort is like Put, but stores half as many bytes if shorten, which writes them, reports that nothing is lost.
func (m *Memory) PutShort(payload []byte, shorten func(dst []byte) bool) (short bool, place [RefBytes]byte, ok bool, err error) {
	place, ok, err = m.fill(len(payload)/2, func(dst []byte) bool {
		short = shorten(dst)
		return short
	})
	if ok && !short {
		place, ok, err = m.Put(payload)
	}
	return short, place, ok, err
}

// Put copies a payload into the ring and returns a reference to it. It waits for free space; ok is false if the wait was
// interrupted, or if the other end has closed the connection.
func (m *Memory) Put(payload []byte) (place [RefBytes]byte, ok bool, err error) {
	return m.fill(len(payload), func(dst []byte) bool {
		copy(dst, payload)
		return true
	})
}

// fill is Put for a payload of n bytes that write stores. If write returns false, the space remains free.
func (m *Memory) fill(n int, write func(dst []byte) bool) (place [RefBytes]byte, ok bool, err error) {
	begin, end := locate(m.sent, n)
	for wanted := max(end, m.sent+ringBytes/2) - ringBytes; ; {
		if ok, err = m.room(end); ok || err != nil {
			break
		}
		word(m.Own, wantedOffset).Store(wanted)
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
	if write(m.Own[regionHead+begin%ringBytes:][:n]) {
		m.sent = end
		binary.LittleEndian.PutUint64(place[:], begin)
		binary.LittleEndian.PutUint64(place[8:], uint64(n))
	}
	return place, true, nil
}

// RefBytes is the size of a reference, which a Shared frame carries instead of its payload: a position and a length.
const RefBytes = 16

// Get returns the payload for a reference, valid until Release is called.
func (m *Memory) Get(place []byte) ([]byte, error) {
	if len(place) != RefBytes {
		return nil, fmt.Errorf("rpc: a shared memory reference has %d bytes, expected %d", len(place), RefBytes)
	}
	at, n := binary.LittleEndian.Uint64(place), binary.LittleEndian.Uint64(place[8:])
	if n == 0 || n > MaxPayload {
		return nil, fmt.Errorf("rpc: invalid payload size in shared memory: %d bytes, expected 1 to %d", n, MaxPayload)
	}
	begin, end := locate(m.read, int(n))
	if at != begin {
		return nil, fmt.Errorf("rpc: invalid payload offset in shared memory: %d, expected %d", at, begin)
	}
	m.nextRead = end
	return m.Other[regionHead+begin%ringBytes:][:n:n], nil
}

// Release releases the payload that Get returned.
func (m *Memory) Release() {
	m.read = m.nextRead
	word(m.Own, readOffset).Store(m.read)
	if w := word(m.Other, wantedOffset).Load(); w > m.wokenAt && w <= m.read {
		m.wokenAt = w
		m.waker.wake()
	}
}
