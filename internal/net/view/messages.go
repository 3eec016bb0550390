package view

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
)

// Msg is a message about views from one node to another. It may be lost, duplicated or delayed: each is sent again until it is
// answered, and stale messages are rejected or ignored. Exactly one of the pointers is set.
type Msg struct {
	From    Fact     // the sender, with the address to answer to
	Hello   *Hello   // joining node or member → coordinator
	Propose *View    `json:"-"` // coordinator → member; packed after the JSON
	Change  *Change  `json:"-"` // the same for a member that has the previous view; packed likewise
	Ask     *Ask     // answers Change: send the whole view
	Hold    *Hold    // answers a proposal: accepted, a step is running
	Ack     *Ack     // answers a proposal: ready to start
	Refuse  *Refuse  // answers a proposal, or an Ack
	Start   *Start   // coordinator → member: train
	Stop    *Stop    // coordinator → member: end the run
	Expel   *Expel   `json:",omitempty"`
	Rest    *Rest    `json:",omitempty"` // coordinator → member
	Call    *Call    `json:",omitempty"` // coordinator, or another node on standby → node on standby
	Probe   *Probe   `json:",omitempty"` // coordinator → node outside its last view
	Knock   *Knock   `json:",omitempty"` // that node → each node of the Probe
	Echo    *Echo    `json:",omitempty"` // answers Knock
	Reached *Reached `json:",omitempty"` // answers Probe
}

// Hello asks the coordinator for a view: from a joining node, which gossip may not have reported yet, or from a member whose
// group has broken.
type Hello struct {
	View Name // the view that broke; zero if none did
	Lost Node // the member that was lost; zero if none was
}

// Ask is the answer of a member that does not have the base of a Change.
type Ask struct{ View Name }

// Hold reports that a proposal is accepted, and that the sender acknowledges it after the current step.
type Hold struct{ View Name }

// Ack reports that the sender's old group has ended, and which state it has.
type Ack struct {
	View       Name
	Generation uint64
	StateVersion
}

// Refuse reports that the sender knows a newer view, or that a view is not proposed any more.
type Refuse struct {
	View       Name   // the rejected view
	Generation uint64 // the newest that the sender knows of
	Member     bool   // the recipient is a member of the view that the sender runs
	Reason     string
}

// Start announces that all members have acknowledged. A member with a different state copies it from a donor first.
type Start struct {
	View       Name
	Transition uint64 // version to start from
	Digest     [32]byte
	Donors     []int    // ranks of the members that have it, ascending
	Recall     Rollback // the last rollback that any member knows of; the state is valid after it
}

// Stop ends the run on every member of a view: their states differ and no majority shows which are right.
type Stop struct {
	View   Name
	Reason string
}

// Expel announces that the recipient was proved to be at fault, and that the others train without it.
type Expel struct {
	Incarnation uint64 // of the process that is expelled
	Reason      string // the evidence
	Final       bool   // no process of that node may rejoin
}

// Rest announces that a view ends after the current step, since some of its members go on standby.
type Rest struct {
	View   Name
	You    bool // the recipient is one of them
	Reason string
}

// Call asks a node on standby to join.
type Call struct {
	Reason string
	AtOnce bool // with the state that it has; otherwise it first catches up as a learner
}

// Probe asks a node to show that it and these nodes can call each other, before it enters a view with them.
type Probe struct{ Nodes []Member }

// Knock asks the recipient to call the sender.
type Knock struct{}

// Echo is that call.
type Echo struct{}

// Reached lists the nodes of a Probe that have sent an Echo.
type Reached struct{ Nodes []Node }

// startOnWire is a Start with donors as runs of ranks, [first, last]: mostly all members have the same state.
type startOnWire struct {
	View       Name
	Transition uint64
	Digest     [32]byte
	Donors     [][2]int
	Recall     Rollback `json:",omitzero"`
}

// MarshalJSON writes a startOnWire.
func (s Start) MarshalJSON() ([]byte, error) {
	w := startOnWire{s.View, s.Transition, s.Digest, nil, s.Recall}
	for _, d := range s.Donors {
		if n := len(w.Donors); n > 0 && w.Donors[n-1][1]+1 == d {
			w.Donors[n-1][1] = d
		} else {
			w.Donors = append(w.Donors, [2]int{d, d})
		}
	}
	return json.Marshal(w)
}

// UnmarshalJSON reads a startOnWire.
func (s *Start) UnmarshalJSON(b []byte) error {
	var w startOnWire
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*s = Start{w.View, w.Transition, w.Digest, nil, w.Recall}
	next := 0
	for _, run := range w.Donors {
		if run[0] < next || run[1] < run[0] || run[1] >= maxMembers {
			return fmt.Errorf("invalid donor list %v: ranks must be in ascending order", w.Donors)
		}
		for next = run[0]; next <= run[1]; next++ {
			s.Donors = append(s.Donors, next)
		}
	}
	return nil
}

// Encode returns the wire form: JSON; of a proposal its kind, the length of the JSON, the JSON, and the packed view or change.
func (m Msg) Encode() []byte {
	head, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("view: encode a message: %v", err))
	}
	switch {
	case m.Propose != nil:
		return join(packedView, head, m.Propose.packed())
	case m.Change != nil && m.Change.wire != nil:
		return join(packedChange, head, m.Change.wire)
	case m.Change != nil:
		return join(packedChange, head, packChange(m.Change))
	}
	return head
}

func join(kind byte, head, packed []byte) []byte {
	b := binary.AppendUvarint([]byte{kind}, uint64(len(head)))
	return append(append(b, head...), packed...)
}

// split undoes join.
func split(b []byte) (kind byte, head, packed []byte, err error) {
	if len(b) == 0 || b[0] != packedView && b[0] != packedChange {
		return 0, b, nil, nil
	}
	n, size := binary.Uvarint(b[1:])
	if size <= 0 || n > uint64(len(b)-1-size) {
		return 0, nil, nil, errPacked
	}
	rest := b[1+size:]
	return b[0], rest[:n], rest[n:], nil
}

// DecodeMsg decodes what Encode wrote and checks it. It keeps no reference to b.
func DecodeMsg(b []byte) (Msg, error) {
	m, err := decode(b)
	if err != nil {
		return Msg{}, fmt.Errorf("view: decode a message: %w", err)
	}
	set := 0
	for _, is := range [...]bool{
		m.Hello != nil, m.Propose != nil, m.Change != nil, m.Ask != nil, m.Hold != nil,
		m.Ack != nil, m.Refuse != nil, m.Start != nil, m.Stop != nil, m.Expel != nil, m.Rest != nil, m.Call != nil,
		m.Probe != nil, m.Knock != nil, m.Echo != nil, m.Reached != nil,
	} {
		if is {
			set++
		}
	}
	if set != 1 {
		return Msg{}, fmt.Errorf("view: decode a message: got %d known parts, expected exactly 1", set)
	}
	if err := m.check(); err != nil {
		return Msg{}, fmt.Errorf("view: a message from %q: %w", m.From.ID, err)
	}
	return m, nil
}

func decode(b []byte) (m Msg, err error) {
	kind, head, packed, err := split(b)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(head, &m); err != nil {
		return m, err
	}
	switch kind {
	case packedView:
		m.Propose, err = unpackView(packed)
	case packedChange:
		m.Change, err = unpackChange(packed)
	}
	return m, err
}

// Limits of what a message may hold.
const (
	maxNameBytes  = 120       // of an ID, an address, a zone, so that a fact fits into gossip
	maxMembers    = 1<<16 - 1 // ranks have two bytes in frames
	maxGeneration = 1 << 62   // so that there always is a next one
)

func (m Msg) check() error {
	if err := m.From.check(); err != nil {
		return err
	}
	switch {
	case m.Propose != nil:
		return m.Propose.check()
	case m.Change != nil:
		return m.Change.check()
	case m.Hello != nil && len(m.Hello.Lost.ID) > maxNameBytes:
		return fmt.Errorf("the lost node has an ID of %d bytes, at most %d are allowed", len(m.Hello.Lost.ID), maxNameBytes)
	case m.Ack != nil && m.Ack.Generation > maxGeneration, m.Refuse != nil && m.Refuse.Generation > maxGeneration:
		return errGeneration
	case m.Start != nil:
		return m.Start.check()
	}
	return nil
}

var errGeneration = fmt.Errorf("generation number exceeds the limit of %d", uint64(maxGeneration))

func (f Fact) check() error {
	if f.Generation > maxGeneration || f.Entry > maxGeneration {
		return errGeneration
	}
	for _, t := range f.Reserve.times() {
		if !(*t >= 0 && *t <= math.MaxFloat32) {
			return fmt.Errorf("%s reported an invalid standby duration: %v s", f.ID, *t)
		}
	}
	if len(f.Failure) > maxFailureBytes {
		return fmt.Errorf("%s has a failure of %d bytes, the limit is %d", f.ID, len(f.Failure), maxFailureBytes)
	}
	return checkNames(f.ID, f.Addr, f.Zone)
}

func checkNames(id, addr, zone string) error {
	if n := len(id); n < 1 || n > maxNameBytes {
		return fmt.Errorf("invalid node ID: %d bytes, expected 1 to %d", n, maxNameBytes)
	}
	if len(addr) > maxNameBytes || len(zone) > maxNameBytes {
		return fmt.Errorf("the address of %s has %d bytes and its zone %d, at most %d are allowed", id, len(addr), len(zone), maxNameBytes)
	}
	return nil
}

func (v *View) check() error {
	if v.Generation > maxGeneration || len(v.Members) < 1 || len(v.Members) > maxMembers {
		return fmt.Errorf("invalid cluster membership: generation %d, %d members", v.Generation, len(v.Members))
	}
	for _, m := range v.Members {
		if err := checkNames(m.ID, m.Addr, m.Zone); err != nil {
			return err
		}
		if m.Entry > v.Generation {
			return fmt.Errorf("invalid cluster membership: %s joined in generation %d, but the current generation is %d", m.ID, m.Entry, v.Generation)
		}
	}
	v.sealed()
	if len(v.cache.ranks) < len(v.Members) {
		return fmt.Errorf("invalid cluster membership: the list of %d members contains duplicates", len(v.Members))
	}
	if v.Rank(v.Proposer) < 0 {
		return fmt.Errorf("invalid cluster membership: proposer %q is not a member", v.Proposer.ID)
	}
	return nil
}

func (c *Change) check() error {
	if c.Generation > maxGeneration {
		return errGeneration
	}
	for _, m := range c.Come {
		if err := checkNames(m.ID, m.Addr, m.Zone); err != nil {
			return err
		}
	}
	return nil
}

// check does not know how many ranks there are: onStart does.
func (s *Start) check() error {
	if len(s.Donors) == 0 {
		return fmt.Errorf("invalid start message: no node to copy the state from")
	}
	return nil
}
