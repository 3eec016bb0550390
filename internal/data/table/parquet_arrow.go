package table

import (
	"bytes"
	"encoding/base64"
	"slices"
	"time"
)

// This file reads the hints in the metadata ARROW:schema, a FlatBuffers message that is defined in Arrow's Message.fbs
// and Schema.fbs.

// The numbers of the fields and types in these definitions.
const (
	arrowHeader, arrowFields                = 2, 1
	arrowTypeID, arrowType, arrowDictionary = 2, 3, 4
	arrowChildren                           = 5
	arrowTimestampID, arrowZone             = 10, 1
	arrowDurationID, arrowUnit              = 18, 0
)

// flatBuffer is a FlatBuffers message. Its methods take and return offsets, where -1 stands for an absent value. Reading outside
// the message returns 0, so a corrupt schema is like an absent one.
type flatBuffer []byte

func arrowSchemaOf(metadata string) flatBuffer {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if b = bytes.TrimPrefix(b, []byte{0xff, 0xff, 0xff, 0xff}); err != nil || len(b) < 4 {
		return nil
	}
	return b[4:] // after the length
}

// hints returns a hint for each of the n leaves of column i.
func (b flatBuffer) hints(i, n int) []hint {
	fields := b.child(b.child(b.follow(0), arrowHeader), arrowFields)
	if i >= b.int(fields, 4) {
		return make([]hint, n)
	}
	if hints := b.appendHints(nil, b.element(fields, i), n, 0); len(hints) == n {
		return hints
	}
	return make([]hint, n)
}

// appendHints appends the hint of each leaf of a field, until there are more than n. References may form a cycle.
func (b flatBuffer) appendHints(hints []hint, field, n, depth int) []hint {
	const deepest = 32
	children := b.child(field, arrowChildren)
	if b.int(children, 4) <= 0 || depth == deepest {
		return append(hints, b.hintOf(field))
	}
	for k := 0; k < b.int(children, 4) && len(hints) <= n; k++ {
		hints = b.appendHints(hints, b.element(children, k), n, depth+1)
	}
	return hints
}

// hintOf returns the hint of a field without children.
func (b flatBuffer) hintOf(field int) hint {
	h := hint{categorical: b.field(field, arrowDictionary) >= 0}
	details := b.child(field, arrowType)
	switch b.int(b.field(field, arrowTypeID), 1) {
	case arrowTimestampID:
		h.zone = b.name(b.child(details, arrowZone))
		h.naive = h.zone == ""
	case arrowDurationID:
		units := []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}
		h.unit = time.Millisecond
		if at := b.field(details, arrowUnit); at >= 0 && b.int(at, 2) < len(units) {
			h.unit = units[b.int(at, 2)]
		}
	}
	return h
}

// int returns the little-endian integer of size bytes at an offset. One of 4 bytes is signed.
func (b flatBuffer) int(at, size int) int {
	if at < 0 || at > len(b)-size {
		return 0
	}
	var v int32
	for _, c := range slices.Backward(b[at : at+size]) {
		v = v<<8 | int32(c)
	}
	return int(v)
}

// follow returns the target of the reference at an offset.
func (b flatBuffer) follow(at int) int { return at + b.int(at, 4) }

// field returns the offset of field i of the table at an offset.
func (b flatBuffer) field(table, i int) int {
	vtable, entry := table-b.int(table, 4), 4+2*i
	if entry >= b.int(vtable, 2) || b.int(vtable+entry, 2) == 0 {
		return -1
	}
	return table + b.int(vtable+entry, 2)
}

// child returns the target of the reference in field i of a table.
func (b flatBuffer) child(table, i int) int { return b.follow(b.field(table, i)) }

// element returns the target of reference i in a vector.
func (b flatBuffer) element(vector, i int) int { return b.follow(vector + 4 + 4*i) }

// name is like string, but truncates a long one, to which many fields could refer.
func (b flatBuffer) name(at int) string {
	const longest = 64
	text := b.bytes(at)
	return string(text[:min(len(text), longest)])
}

func (b flatBuffer) string(at int) string { return string(b.bytes(at)) }

func (b flatBuffer) bytes(at int) []byte {
	if n := b.int(at, 4); n > 0 && n <= len(b)-at-4 {
		return b[at+4:][:n]
	}
	return nil
}
