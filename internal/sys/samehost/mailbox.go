package samehost

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// A gRPC message wakes two goroutines at each end and a sleeping process, which takes longer than the all-reduce of a small
// model. So small messages, such as headers and payload references, go through a mailbox in the header of each region. The
// receiver polls the mailbox while it waits; if it is asleep, an empty message on the stream wakes it. Until an end has set a
// ReadMode, it receives all messages over the stream.
//
//	header of A's region:  │ read of B's ring │ wanted of B │ A's ReadMode │ read of B's mailbox │ sent by A │ messages for B ... │
//
// Messages of a link must stay in order, though those that are too large for a mailbox go over the stream. So each message in a
// mailbox says how many were sent over the stream before it.
const (
	modeOffset, mailReadOffset, mailSentOffset = 128, 192, 256 // in the region's header

	mailOffset = 512
	mailBytes  = regionHead - mailOffset
	mailHead   = 16 // length of a message and number of messages of the stream before it, 8 bytes each
)

// ReadMode is how one end reads the other end's mailbox.
type ReadMode uint64

const (
	notReading ReadMode = iota
	OnWake              // reads only when it is woken
	Polling             // reads soon, without being woken
)

// mailbox is the mailbox of a link, from one end's view. One goroutine at a time may post, and one may read.
type mailbox struct {
	sent      uint64 // bytes put into the own mailbox so far, with gaps
	knownRead uint64 // bytes that the other end had read of them, when last checked
	wokenFor  uint64 // value of sent when the other end was last woken

	read    uint64 // bytes read of the other mailbox so far, with gaps
	message [mailBytes]byte
}

var errMailbox = errors.New("rpc: the peer's mailbox is corrupt")

// SetMode publishes how this end reads the other end's mailbox from now on. After switching to OnWake, the caller must read the
// mailbox once more.
func (m *Memory) SetMode(a ReadMode) { word(m.Own, modeOffset).Store(uint64(a)) }

// Post puts a message into the own mailbox if the other end reads it and there is room. before is the number of messages that were
// sent over the stream. If wake is true, the other end must be woken.
func (m *Memory) Post(message []byte, before uint64) (posted, wake bool) {
	b, other := &m.mail, word(m.Other, modeOffset)
	if ReadMode(other.Load()) == notReading {
		return false, false
	}
	at, size := b.sent%mailBytes, uint64(mailHead+(len(message)+7)&^7)
	gap := uint64(0)
	if at+size > mailBytes {
		gap = mailBytes - at
	}
	if end := b.sent + gap + size; end-b.knownRead > mailBytes {
		// A wrong count does no harm here: the other end would only read wrong messages.
		if b.knownRead = word(m.Other, mailReadOffset).Load(); end-b.knownRead > mailBytes {
			return false, false
		}
	}
	mail := m.Own[mailOffset:regionHead]
	if gap > 0 {
		binary.LittleEndian.PutUint64(mail[at:], 0)
		at = 0
	}
	binary.LittleEndian.PutUint64(mail[at:], uint64(len(message)))
	binary.LittleEndian.PutUint64(mail[at+8:], before)
	copy(mail[at+mailHead:], message)
	b.sent += gap + size
	word(m.Own, mailSentOffset).Store(b.sent)
	if ReadMode(other.Load()) == Polling || word(m.Other, mailReadOffset).Load() < b.wokenFor {
		return true, false // in the second case, it has been woken and has not read the mailbox since
	}
	b.wokenFor = b.sent
	return true, true
}

// HasMail reports whether there are messages to read. Any goroutine may call it.
func (m *Memory) HasMail() bool {
	return word(m.Other, mailSentOffset).Load() != word(m.Own, mailReadOffset).Load()
}

// NextMail returns the next message of the other end's mailbox, valid until the next call. It returns nil if there is none, or
// if more than before stream messages precede it.
func (m *Memory) NextMail(before uint64) ([]byte, error) {
	b := &m.mail
	for {
		there := word(m.Other, mailSentOffset).Load() - b.read
		if there == 0 {
			return nil, nil
		}
		mail, at := m.Other[mailOffset:regionHead], b.read%mailBytes
		if there > mailBytes || there%8 != 0 {
			return nil, fmt.Errorf("%w: invalid count of %d unread bytes", errMailbox, there)
		}
		n := binary.LittleEndian.Uint64(mail[at:])
		if n == 0 { // the next message begins at the start
			b.read += mailBytes - at
			continue
		}
		if n > mailBytes || at+mailHead+n > mailBytes || mailHead+n > there {
			return nil, fmt.Errorf("%w: invalid message length %d", errMailbox, n)
		}
		if binary.LittleEndian.Uint64(mail[at+8:]) > before {
			return nil, nil
		}
		copy(b.message[:], mail[at+mailHead:][:n]) // the peer can't change the copy
		b.read += mailHead + (n+7)&^7
		word(m.Own, mailReadOffset).Store(b.read)
		return b.message[:n], nil
	}
}
