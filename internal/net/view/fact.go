package view

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
)

// Node identifies one process: the name that the user gave the node, and a random number chosen when the process starts. A node
// that restarts after a crash has the same ID and a new Incarnation, so messages to or from the old process are never mistaken
// for those of the new one.
type Node struct {
	ID          string
	Incarnation uint64
}

// String returns the form that is used in logs and as the name in gossip.
func (n Node) String() string { return fmt.Sprintf("%s#%016x", n.ID, n.Incarnation) }

// IsZero reports whether n names no node.
func (n Node) IsZero() bool { return n == Node{} }

// Fact is the metadata that gossip carries about a node. It may be out of date. A node without a Trajectory is still
// opening its data, and sets Founder while it fits the preprocessing for the others.
type Fact struct {
	ID          string
	Incarnation uint64
	Addr        string   // host:port of its gRPC server
	Trajectory  [32]byte // its run fingerprint
	Generation  uint64   // of the last view that it installed, or had accepted when it became busy; 0 if none
	Entry       uint64   // generation in which this process became a member, 0 if never
	Transition  uint64   // version of its state
	Step        uint64   `json:",omitempty"` // steps in that state
	Speed       float32  // samples per second, 0 if unknown
	Zone        string   // nodes of one zone are neighbours in the ring
	Leaving     bool     // it is about to exit
	Failure     string   `json:",omitempty"` // the error that makes it leave, cut to 120 bytes; "" if there is none
	Finished    bool     // it has the final state, and serves it to other nodes
	Founder     bool     `json:",omitempty"` // it was not told to join any node, so it starts a run
	Following   bool     `json:",omitempty"` // it is a learner: it copies the state, and joins later
	MayStandBy  bool     `json:",omitempty"` // it allows standby, for itself and for the other members of its views
	Standby     bool     `json:",omitempty"` // it is in no view, since the members are faster without it
	Stopped     bool     `json:",omitempty"` // it has stopped with its whole run, and Transition is its newest checkpoint; a Machine ignores this
	Scores      bool     `json:",omitempty"` // it takes part in scoring the final model; a Machine ignores this
	Data        DataCopy `json:",omitempty"` // how much of the training data it has; a Machine ignores this
	Overload    uint8    `json:",omitempty"` // its machine is overloaded: its timeouts are 1+Overload times the usual ones
	Room        uint32   `json:",omitempty"` // microbatches that it has memory for, or 0 for all: see room.go
	Reserve     Reserve  `json:",omitzero"`  // zero unless Standby is set
}

// DataCopy says whether a node needs other nodes to read the training data.
type DataCopy uint8

// The values of Fact.Data.
const (
	OwnData     DataCopy = iota // it reads the data from a source outside the cluster
	CopiedData                  // it has copied all data from other nodes
	CopyingData                 // it is still copying the data from other nodes
	RemoteData                  // it keeps reading from other nodes
)

// Complete reports whether a node can train without reading from others.
func (d DataCopy) Complete() bool { return d == OwnData || d == CopiedData }

// Reserve holds the measurements of a standby node. Times are in seconds.
type Reserve struct {
	SampleTime float32 // time per sample on each thread
	Threads    uint16  // units of work that it computes at the same time
	LinkTime   float32 // time that exchanging an update would take over its link
	Lag        float32 // time since the members were at its state version
	MaxLag     float32 // the Lag at which it expects to have the next state
	Ready      bool    // it can be asked to join
}

// times lists the fields that are times.
func (r *Reserve) times() [4]*float32 {
	return [...]*float32{&r.SampleTime, &r.LinkTime, &r.Lag, &r.MaxLag}
}

// Node returns the process that the fact is about.
func (f Fact) Node() Node { return Node{f.ID, f.Incarnation} }

// MaxFactBytes is the size that gossip allows for one node's fact.
const MaxFactBytes = 512

const factVersion = 5

// maxFailureBytes is the room of the zone, which the encoded fact of a failed node omits. Such a node enters no further
// view, and gossip has no room for both.
const maxFailureBytes = maxNameBytes

// WithFailure returns the fact with which a node leaves because of an error.
func (f Fact) WithFailure(message string) Fact {
	f.Leaving, f.Failure = true, cutFailure(message)
	return f
}

// cutFailure shortens an error message to maxFailureBytes. It keeps the end, which names the cause.
func cutFailure(message string) string {
	const ellipsis = "..."
	message = strings.ToValidUTF8(message, "?")
	if len(message) <= maxFailureBytes {
		return message
	}
	end := message[len(message)-maxFailureBytes+len(ellipsis):]
	return ellipsis + strings.ToValidUTF8(end, "")
}

// Append appends the encoded fact to dst.
func (f Fact) Append(dst []byte) []byte {
	flags := bit(f.Leaving) | bit(f.Finished)<<1 | bit(f.Following)<<2 | bit(f.MayStandBy)<<3
	flags |= bit(f.Standby)<<4 | bit(f.Stopped)<<5 | bit(f.Scores)<<6 | bit(f.Founder)<<7
	dst = append(dst, factVersion, flags)
	dst = appendString(dst, f.ID)
	dst = appendString(dst, f.Addr)
	if f.Failure != "" {
		f.Zone = "" // see maxFailureBytes
	}
	dst = appendString(dst, f.Zone)
	dst = appendString(dst, f.Failure)
	dst = append(dst, f.Trajectory[:]...)
	dst = appendUint64(dst, f.Incarnation, f.Generation, f.Entry, f.Transition, f.Step)
	dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(f.Speed))
	dst = binary.AppendUvarint(dst, uint64(f.Room))
	dst = append(dst, f.Overload, byte(f.Data))
	if !f.Standby {
		return dst
	}
	for _, t := range f.Reserve.times() {
		dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(*t))
	}
	return append(binary.LittleEndian.AppendUint16(dst, f.Reserve.Threads), bit(f.Reserve.Ready))
}

var errShortFact = errors.New("view: node metadata is truncated")

// ParseFact decodes what Append wrote. It keeps no reference to b.
func ParseFact(b []byte) (Fact, error) {
	if len(b) < 2 {
		return Fact{}, errShortFact
	}
	if b[0] != factVersion {
		return Fact{}, fmt.Errorf("view: node metadata has version %d, expected %d", b[0], factVersion)
	}
	r := reader{b: b[2:]}
	f := Fact{Leaving: b[1]&1 != 0, Finished: b[1]&2 != 0, Following: b[1]&4 != 0, MayStandBy: b[1]&8 != 0, Standby: b[1]&16 != 0, Stopped: b[1]&32 != 0, Scores: b[1]&64 != 0}
	f.Founder = b[1]&128 != 0
	f.ID, f.Addr, f.Zone, f.Failure, f.Trajectory = r.text(), r.text(), r.text(), r.text(), r.hash()
	f.Incarnation, f.Generation, f.Entry, f.Transition, f.Step = r.fixed(), r.fixed(), r.fixed(), r.fixed(), r.fixed()
	f.Speed, f.Room = r.float(), uint32(r.number())
	if b := r.take(2); b != nil {
		f.Overload, f.Data = b[0], DataCopy(b[1])
	}
	if f.Standby {
		for _, t := range f.Reserve.times() {
			*t = r.float()
		}
		if rest := r.take(3); rest != nil {
			f.Reserve.Threads, f.Reserve.Ready = binary.LittleEndian.Uint16(rest), rest[2] != 0
		}
	}
	if r.end() != nil {
		return Fact{}, errShortFact
	}
	return f, f.check()
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// appendString appends s with a one-byte length prefix: names are limited to 120 bytes where they enter the program.
func appendString(dst []byte, s string) []byte {
	if len(s) > 255 {
		panic("view: a name of more than 255 bytes")
	}
	return append(append(dst, byte(len(s))), s...)
}
