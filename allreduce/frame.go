package allreduce

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/net/packing"
)

// Fence is the name of a view, truncated to 16 bytes. A frame with a different fence is rejected.
type Fence [16]byte

// String returns the first eight hexadecimal digits, enough to distinguish views in a log.
func (f Fence) String() string { return hex.EncodeToString(f[:4]) }

// Kind is the kind of a frame.
type Kind uint8

// The kinds of frames, starting at 1.
const (
	Header  Kind = iota + 1 // payload: the header of rank Chunk, as given to Op.Header
	Reduce                  // payload: float64, the partial sum of one segment of Chunk
	Gather                  // payload: float32, one finished segment of Chunk
	Share                   // payload: float64, one segment of rank Chunk's own vector, in an Exchange
	Probe                   // measures a link: answered by an Echo, unless Chunk is 1
	Echo                    // answers a Probe
	Closing                 // payload: a ClosingNote; the last frame on a link
)

// String returns the kind's name in lower case.
func (k Kind) String() string {
	names := [...]string{Header: "header", Reduce: "reduce", Gather: "gather", Share: "share", Probe: "probe", Echo: "echo", Closing: "closing"}
	if k > 0 && int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// FrameOverhead is the number of bytes before a frame's payload.
const FrameOverhead = 48

// frameVersion is the first byte of every frame. It changes with the layout.
const frameVersion = 5

// expressBit is Frame.Express in the byte of the kind.
const expressBit = 1 << 7

// Frame is a message between two ranks.
//
// On the wire, all integers little-endian:
//
//	offset  0: version    1 byte
//	        1: kind       1 byte, whose highest bit is Express
//	        2: algorithm  1 byte
//	        3: encoding   1 byte
//	        4: chunk      4 bytes
//	        8: segment    4 bytes
//	       12: length     4 bytes, of the payload
//	       16: seq        8 bytes
//	       24: fence     16 bytes
//	       40: sum        8 bytes
//	       48: payload
//
// Several frames may follow one another in a message. Each is padded with zeros to a multiple of 8 bytes, to
// align elements.
type Frame struct {
	Fence     Fence
	Seq       uint64 // number of the op within its view, from 1; 0 in frames outside of ops
	Express   bool   // it belongs to an express op, and may overtake frames that don't
	Kind      Kind
	Algorithm Algorithm // of the op; Auto outside of ops
	Encoding  Encoding  // of the payload
	Chunk     uint32    // the chunk; in a Header or Share the rank that wrote it
	Segment   uint32    // index within the chunk; in a Header 0, or the number of a leading piece, from 1
	Sum       uint64    // Gather: sum mod 2^64 of the integers in the segment's total; Header: a Model
	Payload   []byte    // see Kind; functions that accept a Frame document how long they retain it
	More      [][]byte  // rest of a payload that was received in pieces; nil in frames to send
}

// Encoding is the representation of the elements in a payload.
type Encoding uint8

// The encodings.
const (
	Raw         Encoding = iota // as in memory, little-endian
	Packed                      // by package packing
	Shared                      // raw, but in memory that both ends of the link have mapped; the payload holds their location
	Short                       // float32 instead of float64, without loss
	SharedShort                 // Short, in shared memory
)

// suits reports whether frames of a kind may have the encoding.
func (e Encoding) suits(k Kind) bool {
	switch e {
	case Raw:
		return true
	case Packed:
		return Reduce <= k && k <= Share
	case Shared:
		return Reduce <= k && k <= Probe
	case Short, SharedShort:
		return k == Reduce || k == Share
	}
	return false
}

// Pack returns a frame with its elements packed, in memory appended to buf. The sender decides for each frame
// whether to pack it: that takes time and saves bytes.
func (f Frame) Pack(buf []byte) (Frame, error) {
	switch {
	case f.Encoding != Raw || len(f.More) > 0:
		return f, fmt.Errorf("allreduce: %v cannot be packed: it is already encoded", f)
	case f.Kind == Reduce || f.Kind == Share:
		f.Payload = packing.AppendInts(buf, read64(f.Payload))
	case f.Kind == Gather:
		f.Payload = packing.AppendFloats(buf, read32(f.Payload))
	default:
		return f, nil
	}
	f.Encoding = Packed
	return f, nil
}

// Code is Pack with a Huffman code, for a Raw frame of quantized elements. It reports whether the frame is one.
func (f Frame) Code(c *packing.Coder, buf []byte) (coded Frame, ok bool) {
	coded = f
	switch {
	case f.Encoding != Raw || len(f.More) > 0:
	case f.Kind == Reduce || f.Kind == Share:
		coded.Payload, ok = c.AppendInts(buf, read64(f.Payload))
	case f.Kind == Gather:
		coded.Payload, ok = c.AppendFloats(buf, read32(f.Payload))
	}
	if !ok {
		return f, false
	}
	coded.Encoding = Packed
	return coded, true
}

// Lengthen is the inverse of Shorten: it writes the payload of a Short frame to dst, in twice its bytes, and returns the Raw frame.
func (f Frame) Lengthen(dst []byte) Frame {
	v := read32(f.Payload)
	if long, ok := floats64(dst); ok {
		kernel.Lengthen(long[:len(v)], v)
	} else {
		for i, x := range v {
			binary.LittleEndian.PutUint64(dst[8*i:], math.Float64bits(float64(x)))
		}
	}
	f.Encoding, f.Payload = Raw, dst[:8*len(v)]
	return f
}

// Shorten writes the payload of a Reduce or Share to dst, in half of its bytes, as float32. It returns false if that would lose
// bits, or if the frame has no float64; then the contents of dst are undefined. The conversion is always lossless for the
// summands of one microbatch: their mantissas have no more bits than those of the gradient.
func (f Frame) Shorten(dst []byte) bool {
	return f.Encoding == Raw && (f.Kind == Reduce || f.Kind == Share) && shortenWire(dst, f.Payload)
}

// width returns the bytes of an element in a payload that is not packed.
func (f Frame) width() int {
	if f.Kind == Gather || f.Encoding == Short {
		return 4
	}
	return 8
}

// RawSize returns the length that the payload has, or would have, in a Raw frame; not for Packed ones.
func (f Frame) RawSize() int {
	if f.Encoding == Short {
		return 2 * len(f.Payload)
	}
	return len(f.Payload)
}

// PackedSize returns the capacity that Pack needs in buf: the maximum size of the packed payload plus some slack.
func (f Frame) PackedSize() int {
	if f.Kind == Gather {
		return packing.MaxFloats(len(f.Payload)/4) + 64
	}
	return packing.MaxInts(len(f.Payload)/8) + 64
}

// Append appends the frame in wire form to dst.
func (f Frame) Append(dst []byte) []byte { return append(f.AppendHead(dst), f.Payload...) }

// AppendHead appends the frame header, which precedes the payload.
func (f Frame) AppendHead(dst []byte) []byte {
	kind := byte(f.Kind)
	if f.Express {
		kind |= expressBit
	}
	dst = append(dst, frameVersion, kind, byte(f.Algorithm), byte(f.Encoding))
	dst = binary.LittleEndian.AppendUint32(dst, f.Chunk)
	dst = binary.LittleEndian.AppendUint32(dst, f.Segment)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(f.Payload)))
	dst = binary.LittleEndian.AppendUint64(dst, f.Seq)
	dst = append(dst, f.Fence[:]...)
	return binary.LittleEndian.AppendUint64(dst, f.Sum)
}

// Padding returns the number of zeros between a frame and the next one in a message.
func (f Frame) Padding() int { return -len(f.Payload) & 7 }

// ParseFrame reads a frame that fills b. The payload is a slice of b.
func ParseFrame(b []byte) (Frame, error) {
	f, err := parseHead(b)
	if err == nil && uint64(binary.LittleEndian.Uint32(b[12:])) != uint64(len(f.Payload)) {
		return Frame{}, fmt.Errorf("allreduce: %v: payload length mismatch: its header declares %d bytes", f, binary.LittleEndian.Uint32(b[12:]))
	}
	return f, err
}

// ParsePieces reads a frame that was received in pieces. The first piece must contain the whole frame header.
func ParsePieces(pieces [][]byte) (Frame, error) {
	f, err := parseHead(pieces[0])
	if err != nil {
		return f, err
	}
	f.More = pieces[1:]
	if n := binary.LittleEndian.Uint32(pieces[0][12:]); uint64(n) != uint64(f.size()) {
		return Frame{}, fmt.Errorf("allreduce: %v: payload length mismatch: its header declares %d bytes", f, n)
	}
	return f, nil
}

// size returns the length of the payload.
func (f Frame) size() int {
	n := len(f.Payload)
	for _, p := range f.More {
		n += len(p)
	}
	return n
}

// appendPayload appends the whole payload to dst.
func (f Frame) appendPayload(dst []byte) []byte {
	dst = append(dst, f.Payload...)
	for _, p := range f.More {
		dst = append(dst, p...)
	}
	return dst
}

// floats calls do with runs of a summand's elements, in wire form; at is the index of the first. An element that
// lies in two pieces is a run of its own.
func (f Frame) floats(do func(at int, wire []byte)) {
	if len(f.More) == 0 {
		do(0, f.Payload)
		return
	}
	var room [8]byte
	size := f.width()
	torn := room[:size]
	at, have := 0, 0 // elements done; bytes of the next one in torn
	for i := -1; i < len(f.More); i++ {
		p := f.Payload
		if i >= 0 {
			p = f.More[i]
		}
		if have > 0 {
			n := copy(torn[have:], p)
			have, p = have+n, p[n:]
			if have < len(torn) {
				continue
			}
			do(at, torn)
			at, have = at+1, 0
		}
		whole := len(p) / size
		do(at, p[:size*whole])
		at += whole
		have = copy(torn, p[size*whole:])
	}
}

// NextFrame reads the first frame of a message, and returns the rest of the message.
func NextFrame(b []byte) (f Frame, rest []byte, err error) {
	if f, err = parseHead(b); err != nil {
		return f, nil, err
	}
	n := uint64(binary.LittleEndian.Uint32(b[12:]))
	if n > uint64(len(f.Payload)) {
		return Frame{}, nil, fmt.Errorf("allreduce: %v: payload length mismatch: its header declares %d bytes", f, n)
	}
	rest = f.Payload[n:]
	f.Payload = f.Payload[:n:n]
	if len(rest) == 0 {
		return f, nil, nil
	}
	pad := f.Padding()
	if pad > len(rest) || !zero(rest[:pad]) {
		return Frame{}, nil, fmt.Errorf("allreduce: %v is not followed by %d zeros", f, pad)
	}
	return f, rest[pad:], nil
}

func zero(b []byte) bool {
	for _, x := range b {
		if x != 0 {
			return false
		}
	}
	return true
}

// parseHead reads the part before the payload, and returns all that follows as payload.
func parseHead(b []byte) (Frame, error) {
	if len(b) < FrameOverhead {
		return Frame{}, fmt.Errorf("allreduce: truncated frame: %d bytes, expected at least %d", len(b), FrameOverhead)
	}
	if b[0] != frameVersion {
		return Frame{}, fmt.Errorf("allreduce: unsupported frame version %d, expected %d", b[0], frameVersion)
	}
	f := Frame{
		Express:   b[1]&expressBit != 0,
		Kind:      Kind(b[1] &^ expressBit),
		Algorithm: Algorithm(b[2]),
		Encoding:  Encoding(b[3]),
		Chunk:     binary.LittleEndian.Uint32(b[4:]),
		Segment:   binary.LittleEndian.Uint32(b[8:]),
		Seq:       binary.LittleEndian.Uint64(b[16:]),
		Fence:     Fence(b[24:40]),
		Sum:       binary.LittleEndian.Uint64(b[40:]),
		Payload:   b[FrameOverhead:],
	}
	switch {
	case f.Kind < Header || f.Kind > Closing:
		return Frame{}, fmt.Errorf("allreduce: invalid frame: unknown %v", f.Kind)
	case f.Algorithm >= numAlgorithms:
		return Frame{}, fmt.Errorf("allreduce: invalid frame: unknown %v", f.Algorithm)
	case !f.Encoding.suits(f.Kind):
		return Frame{}, fmt.Errorf("allreduce: %v frame has unknown encoding %d", f.Kind, f.Encoding)
	}
	return f, nil
}

// String describes the frame for errors and logs, without its payload.
func (f Frame) String() string {
	op := "op"
	if f.Express {
		op = "express op"
	}
	return fmt.Sprintf("frame (view %v, %s %d, %v, %v, chunk %d, segment %d, %d bytes)",
		f.Fence, op, f.Seq, f.Algorithm, f.Kind, f.Chunk, f.Segment, f.size())
}

// ClosingNote is the payload of a Closing frame: why a group ends. The node that saw the first cause writes it.
// The others forward it unchanged before they close their links, so a neighbour that closes is not blamed.
type ClosingNote struct {
	By     string // name of the node that wrote the note
	Blame  string // name of the node at fault; "" for none
	Reason string // for logs
	Ending Ending
}

// Ending is how a group ended.
type Ending uint8

// The values of Ending.
const (
	Broken  Ending = iota // a member is lost, or members disagree about the state
	Orderly               // every member has completed the last op
	Fatal                 // the whole run ends, on every node
)

// maxNoteString bounds each string of a ClosingNote on the wire, in bytes.
const maxNoteString = 1024

var errClosingNote = errors.New("allreduce: malformed closing note")

// Append appends the note in wire form to dst: the ending in one byte, and three strings, each after its length in
// two bytes. Strings are truncated to maxNoteString bytes.
func (n ClosingNote) Append(dst []byte) []byte {
	dst = append(dst, byte(n.Ending))
	for _, s := range [...]string{n.By, n.Blame, n.Reason} {
		s = cut(s, maxNoteString)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(s)))
		dst = append(dst, s...)
	}
	return dst
}

// ParseClosingNote reads a note that fills all of b.
func ParseClosingNote(b []byte) (ClosingNote, error) {
	if len(b) < 1 || Ending(b[0]) > Fatal {
		return ClosingNote{}, errClosingNote
	}
	n := ClosingNote{Ending: Ending(b[0])}
	b = b[1:]
	for _, s := range [...]*string{&n.By, &n.Blame, &n.Reason} {
		if len(b) < 2 {
			return ClosingNote{}, errClosingNote
		}
		size := int(binary.LittleEndian.Uint16(b))
		b = b[2:]
		if size > maxNoteString || size > len(b) {
			return ClosingNote{}, errClosingNote
		}
		*s, b = string(b[:size]), b[size:]
	}
	if len(b) > 0 {
		return ClosingNote{}, errClosingNote
	}
	return n, nil
}

// cut shortens s to at most n bytes without splitting a rune.
func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}
