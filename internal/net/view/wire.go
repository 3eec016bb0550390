package view

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// A proposal is the one message that grows with the cluster, and it goes to every member. So it is packed in a binary form, and
// deflated if it is large.
const (
	packedView   = 'V'
	packedChange = 'C'

	deflateFrom    = 2 << 10  // bytes; less fits into two packets anyway
	maxPackedBytes = 32 << 20 // inflated: 65,535 members with the longest names
)

// packView returns the wire form of a whole view.
func packView(v *View) []byte {
	b := append([]byte(nil), v.Trajectory[:]...)
	b = binary.AppendUvarint(b, v.Generation)
	b = appendNode(b, v.Proposer)
	b = binary.AppendUvarint(b, uint64(v.MinNodes))
	return deflate(appendMembers(b, v.Members))
}

// packChange returns the wire form of a change.
func packChange(c *Change) []byte {
	b := append(append([]byte(nil), c.Base[:]...), c.View[:]...)
	b = binary.AppendUvarint(b, c.Generation)
	b = appendNode(b, c.Proposer)
	b = binary.AppendUvarint(b, uint64(c.MinNodes))
	b = binary.AppendUvarint(b, uint64(len(c.Gone)))
	before := 0
	for _, rank := range c.Gone {
		b = binary.AppendUvarint(b, uint64(rank-before))
		before = rank
	}
	return deflate(appendMembers(b, c.Come))
}

func appendNode(b []byte, n Node) []byte {
	return binary.LittleEndian.AppendUint64(appendString(b, n.ID), n.Incarnation)
}

// appendMembers writes all IDs, then all addresses, and so on, which deflates better than member by member.
func appendMembers(b []byte, ms []Member) []byte {
	b = binary.AppendUvarint(b, uint64(len(ms)))
	for _, text := range memberTexts {
		for i := range ms {
			b = appendString(b, *text(&ms[i]))
		}
	}
	for _, m := range ms {
		b = binary.LittleEndian.AppendUint64(b, m.Incarnation)
	}
	for _, m := range ms {
		b = binary.AppendUvarint(b, m.Entry)
	}
	for _, m := range ms {
		b = binary.AppendUvarint(b, uint64(m.Room))
	}
	return b
}

// memberTexts are the fields of a member that are strings.
var memberTexts = [...]func(*Member) *string{
	func(m *Member) *string { return &m.ID },
	func(m *Member) *string { return &m.Addr },
	func(m *Member) *string { return &m.Zone },
}

// deflate returns b with a prefix byte that is 1 if b is compressed, else 0.
func deflate(b []byte) []byte {
	if len(b) < deflateFrom {
		return append([]byte{0}, b...)
	}
	out := bytes.NewBuffer([]byte{1})
	w, err := flate.NewWriter(out, flate.BestSpeed)
	if err == nil {
		_, err = w.Write(b)
	}
	if err = errors.Join(err, w.Close()); err != nil {
		panic(fmt.Sprintf("view: deflate a proposal: %v", err))
	}
	return out.Bytes()
}

var errPacked = errors.New("an encoded membership proposal is truncated or too long")

func inflate(b []byte) ([]byte, error) {
	switch {
	case len(b) == 0 || b[0] > 1:
		return nil, errPacked
	case b[0] == 0:
		return b[1:], nil
	}
	out, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b[1:])), maxPackedBytes+1))
	if err == nil && len(out) > maxPackedBytes {
		err = errPacked
	}
	return out, err
}

// unpackView reads what packView wrote. The result is still to be checked.
func unpackView(b []byte) (*View, error) {
	b, err := inflate(b)
	if err != nil {
		return nil, err
	}
	r := reader{b: b}
	v := &View{Trajectory: r.hash(), Generation: r.number(), Proposer: r.node(), MinNodes: int(r.number())}
	v.Members = r.members()
	return v, r.end()
}

// unpackChange reads what packChange wrote.
func unpackChange(b []byte) (*Change, error) {
	b, err := inflate(b)
	if err != nil {
		return nil, err
	}
	r := reader{b: b}
	c := &Change{Base: r.hash(), View: r.hash(), Generation: r.number(), Proposer: r.node(), MinNodes: int(r.number())}
	rank := 0
	for range r.count(1) {
		rank += int(min(r.number(), maxMembers))
		c.Gone = append(c.Gone, rank)
	}
	c.Come = r.members()
	return c, r.end()
}

// reader consumes values from the front of b. After the first missing value it returns zeros, and end returns an error.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) end() error {
	if r.bad || len(r.b) > 0 {
		return errPacked
	}
	return nil
}

func (r *reader) take(n int) []byte {
	if r.bad || n > len(r.b) {
		r.bad = true
		return nil
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

func (r *reader) hash() (h [32]byte) {
	copy(h[:], r.take(len(h)))
	return h
}

func (r *reader) number() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad = true
		return 0
	}
	r.take(n)
	return v
}

func (r *reader) fixed() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *reader) float() float32 {
	if b := r.take(4); b != nil {
		return math.Float32frombits(binary.LittleEndian.Uint32(b))
	}
	return 0
}

func (r *reader) text() string {
	if b := r.take(1); b != nil {
		return string(r.take(int(b[0])))
	}
	return ""
}

func (r *reader) node() Node { return Node{r.text(), r.fixed()} }

// count reads the number of items that follow, each of at least size bytes.
func (r *reader) count(size int) int {
	n := r.number()
	if r.bad || n > maxMembers || int(n)*size > len(r.b) {
		r.bad = true
		return 0
	}
	return int(n)
}

func (r *reader) members() []Member {
	ms := make([]Member, r.count(len(memberTexts)+8+1+1))
	for _, text := range memberTexts {
		for i := range ms {
			*text(&ms[i]) = r.text()
		}
	}
	for i := range ms {
		ms[i].Incarnation = r.fixed()
	}
	for i := range ms {
		ms[i].Entry = r.number()
	}
	for i := range ms {
		ms[i].Room = uint32(r.number())
	}
	return ms
}
