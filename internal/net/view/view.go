package view

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
)

// Name is the SHA-256 of a view's whole content. All frames of a group carry it, so that no frame of one group is mistaken for
// one of another.
type Name [32]byte

// String returns the first eight hex digits.
func (n Name) String() string { return hex.EncodeToString(n[:4]) }

// Fence is the part of the name that every frame carries.
func (n Name) Fence() [16]byte { return [16]byte(n[:16]) }

// Member is a node's entry in a view.
type Member struct {
	ID          string
	Incarnation uint64
	Addr        string // of its gRPC server
	Zone        string
	Entry       uint64 // generation in which it became a member: its seniority
	Room        uint32 // as in Fact
}

// Node returns the process that is the member.
func (m Member) Node() Node { return Node{m.ID, m.Incarnation} }

// View is a list of the nodes that train together, in the order of the ring. It is never changed after its first use.
type View struct {
	Trajectory [32]byte // the run fingerprint
	Generation uint64   // orders proposals
	Proposer   Node
	MinNodes   int
	Members    []Member // the index is the rank

	cache *cache
}

// cache holds what follows from a view's content. It belongs to the view at of: a copy of that view, which may be changed,
// has none.
type cache struct {
	of    *View
	name  Name
	ranks map[Node]int
	wire  []byte // packed; nil until it is needed
}

// sealed returns v with its cache filled. The machine that makes a view, or the function that decodes it, seals it; from then
// on any goroutine may read it.
func (v *View) sealed() *View {
	if v.cached() == nil {
		c := &cache{of: v, name: v.hash(), ranks: make(map[Node]int, len(v.Members))}
		for rank, m := range v.Members {
			c.ranks[m.Node()] = rank
		}
		v.cache = c
	}
	return v
}

func (v *View) cached() *cache {
	if v.cache != nil && v.cache.of == v {
		return v.cache
	}
	return nil
}

// packed returns the wire form, which is made once for all members.
func (v *View) packed() []byte {
	c := v.cached()
	if c == nil {
		return packView(v)
	}
	if c.wire == nil {
		c.wire = packView(v)
	}
	return c.wire
}

// Equal reports whether two views are the same, or both nil.
func (v *View) Equal(w *View) bool {
	if v == nil || w == nil {
		return v == w
	}
	return v.Name() == w.Name()
}

// Name returns the view's name.
func (v *View) Name() Name {
	if c := v.cached(); c != nil {
		return c.name
	}
	return v.hash()
}

func (v *View) hash() Name {
	b := append([]byte("dlnode view 1"), v.Trajectory[:]...)
	b = appendUint64(b, v.Generation, v.Proposer.Incarnation, uint64(v.MinNodes), uint64(len(v.Members)))
	b = appendString(b, v.Proposer.ID)
	for _, m := range v.Members {
		b = appendString(appendString(appendString(b, m.ID), m.Addr), m.Zone)
		b = appendUint64(b, m.Incarnation, m.Entry)
	}
	for rank, m := range v.Members {
		if m.Room > 0 {
			b = appendUint64(b, uint64(rank), uint64(m.Room))
		}
	}
	return sha256.Sum256(b)
}

func appendUint64(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

// Rank returns the rank of n, or -1.
func (v *View) Rank(n Node) int {
	if c := v.cached(); c != nil {
		if rank, ok := c.ranks[n]; ok {
			return rank
		}
		return -1
	}
	return slices.IndexFunc(v.Members, func(m Member) bool { return m.Node() == n })
}

// World returns the number of members.
func (v *View) World() int { return len(v.Members) }

// Includes reports whether every member of w is a member of v too.
func (v *View) Includes(w *View) bool {
	return !slices.ContainsFunc(w.Members, func(m Member) bool { return v.Rank(m.Node()) < 0 })
}

// IDs returns the members' names by rank.
func (v *View) IDs() []string {
	ids := make([]string, len(v.Members))
	for i, m := range v.Members {
		ids[i] = m.ID
	}
	return ids
}

// newer reports whether proposal a comes after b. Names decide between equal generations, so that of two proposals that meet
// the same one wins on every node.
func newer(genA uint64, a Name, genB uint64, b Name) bool {
	return cmp.Or(cmp.Compare(genA, genB), slices.Compare(a[:], b[:])) > 0
}

// Change is a proposal for members that have the view that it starts from: a few hundred bytes where the whole view of a
// large cluster has a hundred thousand. A change of a view into itself reminds a member of a proposal that it has.
type Change struct {
	Base       Name // the view that is changed
	View       Name // the result
	Generation uint64
	Proposer   Node
	MinNodes   int
	Gone       []int    // ranks in Base of the members that leave or change, ascending
	Come       []Member // new and changed members

	made *View  // the result; nil in a change that was received
	wire []byte // packed; likewise
}

// changeOf returns the change that leads from base to v, or nil if there is none: a ring that avoids bad links has an order
// that follows from no rule.
func changeOf(base, v *View) *Change {
	if base.Trajectory != v.Trajectory || !slices.IsSortedFunc(v.Members, ringOrder) {
		return nil
	}
	c := &Change{Base: base.Name(), View: v.Name(), Generation: v.Generation, Proposer: v.Proposer, MinNodes: v.MinNodes, made: v}
	for rank, w := range base.Members {
		if r := v.Rank(w.Node()); r < 0 || v.Members[r] != w {
			c.Gone = append(c.Gone, rank)
		}
	}
	for _, w := range v.Members {
		if r := base.Rank(w.Node()); r < 0 || base.Members[r] != w {
			c.Come = append(c.Come, w)
		}
	}
	c.wire = packChange(c)
	return c
}

// reminder returns the change of v into itself.
func reminder(v *View) *Change {
	c := &Change{Base: v.Name(), View: v.Name(), Generation: v.Generation, Proposer: v.Proposer, MinNodes: v.MinNodes, made: v}
	c.wire = packChange(c)
	return c
}

// from returns the result of applying the change to base, or an error if it is not the view that the change names.
func (c *Change) from(base *View) (*View, error) {
	if c.made != nil {
		return c.made, nil
	}
	v := &View{Trajectory: base.Trajectory, Generation: c.Generation, Proposer: c.Proposer, MinNodes: c.MinNodes}
	gone := c.Gone
	for rank, w := range base.Members {
		if len(gone) > 0 && gone[0] == rank {
			gone = gone[1:]
			continue
		}
		v.Members = append(v.Members, w)
	}
	v.Members = append(v.Members, c.Come...)
	slices.SortFunc(v.Members, ringOrder)
	if err := v.check(); err != nil {
		return nil, err
	}
	if len(gone) > 0 || v.Name() != c.View {
		return nil, fmt.Errorf("applying the membership change produces view %s, expected %s", v.Name(), c.View)
	}
	return v, nil
}

// Equal reports whether two changes are identical.
func (c *Change) Equal(d *Change) bool {
	if c == nil || d == nil {
		return c == d
	}
	return slices.Equal(packChange(c), packChange(d))
}
