package table

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The footer of a Parquet file and the headers of its pages are in Thrift's compact protocol. This file walks through
// them without allocating, so that no size in them is believed.

// The types of the protocol.
const (
	thriftTrue, thriftFalse, thriftByte = 1, 2, 3
	thriftI16, thriftI32, thriftI64     = 4, 5, 6
	thriftDouble, thriftBinary          = 7, 8
	thriftList, thriftSet, thriftStruct = 9, 10, 12
)

// maxThriftDepth is the limit of nested structs and lists. Those of the format have fewer than 10 levels.
const maxThriftDepth = 32

// A thriftPath has the IDs of a field of the outermost struct, and of a field of a struct in it. The second may be 0.
type thriftPath [2]int64

// thriftWalker reads one struct. After an error, it reads nothing more.
type thriftWalker struct {
	rest    []byte
	integer func(thriftPath, int64) // receives the integers and booleans in the two outer levels of structs
	items   int64                   // the number of elements in all lists of structs so far
	err     error                   // io.ErrUnexpectedEOF if the struct is incomplete
}

func (w *thriftWalker) fail(err error) {
	if w.err == nil {
		w.rest, w.err = nil, err
	}
}

// skip drops some bytes.
func (w *thriftWalker) skip(n uint64) {
	if n > uint64(len(w.rest)) {
		w.fail(io.ErrUnexpectedEOF)
		return
	}
	w.rest = w.rest[n:]
}

func (w *thriftWalker) byte() (b byte) {
	if len(w.rest) > 0 {
		b = w.rest[0]
	}
	w.skip(1)
	return b
}

func (w *thriftWalker) unsigned() uint64 {
	v, n := binary.Uvarint(w.rest)
	if n <= 0 {
		w.fail(io.ErrUnexpectedEOF)
		return 0
	}
	w.rest = w.rest[n:]
	return v
}

func (w *thriftWalker) signed() int64 {
	v := w.unsigned()
	return int64(v>>1) ^ -int64(v&1)
}

// walk reads the outermost struct.
func (w *thriftWalker) walk() error {
	w.fields(thriftPath{}, 0, 0)
	return w.err
}

// fields reads a struct that is inside some structs, and inside depth structs and lists.
func (w *thriftWalker) fields(path thriftPath, structs, depth int) {
	id := int64(0)
	for head := w.byte(); head != 0; head = w.byte() {
		id += int64(head >> 4)
		if head>>4 == 0 {
			id = int64(int16(w.signed()))
		}
		if structs < len(path) {
			path[structs] = id
		}
		if kind := head & 15; kind != thriftTrue && kind != thriftFalse {
			w.value(kind, path, structs+1, depth+1)
		} else if structs < len(path) { // a boolean field has no further bytes
			w.integer(path, int64(thriftFalse-kind))
		}
	}
}

func (w *thriftWalker) value(kind byte, path thriftPath, structs, depth int) {
	if depth > maxThriftDepth {
		w.fail(fmt.Errorf("it is nested more than the limit of %d levels deep", maxThriftDepth))
		return
	}
	switch kind {
	case thriftTrue, thriftFalse, thriftByte:
		w.skip(1)
	case thriftI16, thriftI32, thriftI64:
		if v := w.signed(); structs <= len(path) && w.err == nil {
			w.integer(path, v)
		}
	case thriftDouble:
		w.skip(8)
	case thriftBinary:
		w.skip(w.unsigned())
	case thriftList, thriftSet:
		w.list(path, structs, depth)
	case thriftStruct:
		w.fields(path, structs, depth)
	default:
		w.fail(errors.New("it has a type that Parquet does not use"))
	}
}

func (w *thriftWalker) list(path thriftPath, structs, depth int) {
	head := w.byte()
	kind, n := head&15, uint64(head>>4)
	if n == 15 {
		n = w.unsigned()
	}
	for ; n > 0 && w.err == nil; n-- { // each element takes a byte at least
		if kind == thriftStruct {
			w.items++
			if structs == 1 {
				w.integer(path, 0) // announces the element
			}
		}
		w.value(kind, path, structs, depth+1)
	}
}
