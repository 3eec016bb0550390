package gguf

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
)

const (
	magic     = "GGUF"
	maxHeader = 64 << 20 // bytes; the largest vocabularies take a fifth of that
	maxAxes   = 4
)

// Entry describes a tensor of a file.
type Entry struct {
	Name  string
	Shape []int // row-major
	Type  floats.Type

	file         io.ReaderAt
	offset, size int64
}

// Size returns the bytes of the tensor.
func (e Entry) Size() int64 { return e.size }

// Part divides the tensor into equal parts, and returns the bytes of the i-th part.
func (e Entry) Part(i, parts int) io.Reader {
	size := e.size / int64(parts)
	return io.NewSectionReader(e.file, e.offset+int64(i)*size, size)
}

// typeNames holds llama.cpp's names of the types of tensors, by their codes. Only the types that package floats knows
// can be read.
var typeNames = map[uint64]floats.Type{
	0: "F32", 1: "F16", 2: "Q4_0", 3: "Q4_1", 6: "Q5_0", 7: "Q5_1", 8: "Q8_0", 9: "Q8_1", 10: "Q2_K", 11: "Q3_K", 12: "Q4_K", 13: "Q5_K",
	14: "Q6_K", 15: "Q8_K", 16: "IQ2_XXS", 17: "IQ2_XS", 18: "IQ3_XXS", 19: "IQ1_S", 20: "IQ4_NL", 21: "IQ3_S", 22: "IQ2_S", 23: "IQ4_XS",
	24: "I8", 25: "I16", 26: "I32", 27: "I64", 28: "F64", 29: "IQ1_M", 30: "BF16", 34: "TQ1_0", 35: "TQ2_0", 39: "MXFP4", 40: "NVFP4", 41: "Q1_0",
}

// parser reads a header. After an error, it returns zeros and reads nothing.
type parser struct {
	r        *bufio.Reader
	at, size int64
	err      error
}

// parse reads the header of a file of size bytes, and checks that the file holds its tensors. It allocates no more than a small multiple
// of the bytes that it has read.
func parse(file io.ReaderAt, size int64) (Metadata, []Entry, error) {
	p := &parser{r: bufio.NewReader(io.NewSectionReader(file, 0, size)), size: size}
	if size < int64(len(magic)) || p.text(uint64(len(magic))) != magic {
		return nil, nil, cmp.Or(p.err, errors.New("not a GGUF file: it does not begin with "+magic+" (if it is empty, a web page or a Git LFS pointer, download the file itself)"))
	}
	switch v := p.number(4); {
	case v != 0 && v&0xffff == 0:
		p.fail("big-endian files are not supported")
	case v != 2 && v != version: // they differ only in that version 3 may be big-endian
		p.fail("version %d of GGUF is not supported (want 2 or 3)", v)
	}
	const leastEntry, leastValue = 24, 13 // bytes
	tensors, values := p.count(leastEntry), p.count(leastValue)
	m := Metadata{}
	for ; values > 0 && p.err == nil; values-- {
		key := p.string()
		if _, twice := m[key]; twice {
			p.fail("the key %.100q occurs twice", key)
		}
		m[key] = p.value(p.number(4))
	}
	entries := list(p, tensors, p.entry)
	unit := alignment
	if given, ok := m["general.alignment"]; ok {
		if unit, _ = given.(int); unit <= 0 || unit > maxHeader || unit&(unit-1) != 0 {
			p.fail("general.alignment is not a power of two")
		}
	}
	if p.err != nil {
		return nil, nil, p.err
	}
	return m, entries, locate(entries, file, p.at+(-p.at&int64(unit-1)), size)
}

// locate sorts the entries and makes their offsets absolute. It fails if tensors overlap, or lie outside the range from
// start to size.
func locate(entries []Entry, file io.ReaderAt, start, size int64) error {
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.offset, b.offset) })
	var end int64
	for i, e := range entries {
		if e.offset < end {
			return fmt.Errorf("the tensor %.100q overlaps the one before", e.Name)
		}
		if e.offset > size || e.size > size-start-e.offset {
			return fmt.Errorf("the file is truncated: it ends after %d bytes, before the end of the tensor %.100q (download or copy it again)", size, e.Name)
		}
		end = e.offset + e.size
		entries[i].file, entries[i].offset = file, start+e.offset
	}
	return nil
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
}

// holds reports whether the rest of the header has room for n items of the given size each.
func (p *parser) holds(n uint64, each int64) bool {
	if n > uint64((p.size-p.at)/each) {
		p.fail("the file is truncated or corrupt: at byte %d of %d, its header asks for more than it holds (download or copy it again)", p.at, p.size)
	} else if n > uint64((maxHeader-p.at)/each) {
		p.fail("the file is corrupt: at byte %d, its header asks for more than %d MiB", p.at, maxHeader>>20)
	}
	return p.err == nil
}

func (p *parser) read(b []byte) {
	if p.holds(uint64(len(b)), 1) {
		_, p.err = io.ReadFull(p.r, b)
		p.at += int64(len(b))
	}
}

// number reads an unsigned integer of size bytes.
func (p *parser) number(size int) uint64 {
	var b [8]byte
	p.read(b[:size])
	return le.Uint64(b[:])
}

// count reads the number of the items that follow, each of which has at least the given size.
func (p *parser) count(each int64) int {
	if n := p.number(8); p.holds(n, each) {
		return int(n)
	}
	return 0
}

func (p *parser) string() string { return p.text(p.number(8)) }

func (p *parser) text(n uint64) string {
	if !p.holds(n, 1) {
		return ""
	}
	b := make([]byte, n)
	p.read(b)
	return string(b)
}

func list[T any](p *parser, n int, item func() T) (all []T) {
	for len(all) < n && p.err == nil {
		all = append(all, item())
	}
	return all
}

// integerSizes maps the code of each integer type to its size in bytes, negated for signed types.
var integerSizes = map[uint64]int{0: 1, 1: -1, 2: 2, 3: -2, uint32Code: 4, int32Code: -4, 10: 8, 11: -8}

const float64Code = 12

// value reads a value of the metadata. A single integer becomes int, and an array of integers becomes []int32.
func (p *parser) value(code uint64) any {
	switch size := integerSizes[code]; {
	case size > 0:
		return int(min(p.number(size), math.MaxInt))
	case size < 0:
		above := 64 + 8*size
		return int(int64(p.number(-size)) << above >> above)
	case code == float32Code: // as the shortest decimal number that rounds to it, which is usually what a configuration had
		text := strconv.FormatFloat(float64(math.Float32frombits(uint32(p.number(4)))), 'g', -1, 32)
		x, _ := strconv.ParseFloat(text, 64) // it reads whatever FormatFloat writes
		return x
	case code == float64Code:
		return math.Float64frombits(p.number(8))
	case code == boolCode:
		return p.number(1) != 0
	case code == stringCode:
		return p.string()
	case code == arrayCode:
		return p.array(p.number(4))
	}
	p.fail("the file is corrupt: a value before byte %d has the unknown type %d", p.at, code)
	return nil
}

func (p *parser) array(code uint64) any {
	switch size := integerSizes[code]; {
	case size != 0:
		return list(p, p.count(int64(max(size, -size))), func() int32 { return int32(min(max(p.value(code).(int), math.MinInt32), math.MaxInt32)) })
	case code == float32Code || code == float64Code:
		return list(p, p.count(4), func() float64 { return p.value(code).(float64) })
	case code == boolCode:
		return list(p, p.count(1), func() bool { return p.value(code).(bool) })
	case code == stringCode:
		return list(p, p.count(8), p.string)
	}
	p.fail("an array before byte %d has elements of the type %d, which is not supported", p.at, code)
	return nil
}

// entry reads the description of a tensor. Its offset is relative to the first tensor.
func (p *parser) entry() Entry {
	e := Entry{Name: p.string()}
	axes := p.number(4)
	if axes == 0 || axes > maxAxes {
		p.fail("the tensor %.100q has %d axes (want 1 to %d)", e.Name, axes, maxAxes)
		return e
	}
	e.Shape = list(p, int(axes), func() int { return int(min(p.number(8), math.MaxInt)) })
	slices.Reverse(e.Shape)
	code := p.number(4)
	e.Type, e.offset = cmp.Or(typeNames[code], floats.Type(fmt.Sprint(code))), int64(min(p.number(8), math.MaxInt64))
	switch n, err := safetensors.Elements(e.Shape, 4); {
	case p.err != nil:
	case !e.Type.Holds(0):
		p.fail("the tensor %.100q has the type %s, which is not supported (want F32, F16, BF16, Q8_0, Q4_0, Q4_1, Q5_0, Q5_1, Q3_K, Q4_K, Q5_K, "+
			"Q6_K, IQ4_NL or IQ4_XS: use a file such as Q4_K_M or Q8_0)", e.Name, e.Type)
	case err != nil || n == 0 || !e.Type.Holds(e.Shape[axes-1]):
		p.fail("the tensor %.100q has the shape %v, which is invalid for %s", e.Name, e.Shape, e.Type)
	default:
		e.size = e.Type.Bytes(n)
	}
	return e
}
