// Package levels packs 32-bit values that have few distinct levels into a byte each, without loss.
//
// Scaled or normalized pixels have at most 256 levels in each channel, and so do masks and most labels. The packer
// knows no shapes. It tries some numbers of interleaved channels, and begins a new run when a channel has too many
// levels. That also covers images whose channels follow each other.
//
//	run      channels (1 byte), length of the unpacked bytes (4), then
//	           with 0 channels: these bytes
//	           otherwise:       for each channel its number of levels - 1 (1) and the levels (4 each),
//	                            and for each value the index of its level (1)
//
// All numbers are little-endian.
package levels

import (
	"encoding/binary"
	"errors"
	"slices"
)

const (
	mostChannels = 4
	mostLevels   = 256
	headerBytes  = 1 + 4
	valueBytes   = 4

	// skippedBytes is how much is left as it is where no levels are found. A search takes as long as copying that.
	skippedBytes = 256 << 10

	// MaxBytes is the length of the longest input.
	MaxBytes = 1 << 30
)

// A table numbers the levels of a channel.
type table struct {
	count  int
	levels [mostLevels]uint32
	slots  [1 << slotBits]uint16 // a hash table with linear probing: 1 + the index of a level, or 0
}

const slotBits = 13 // so that few levels collide

func slotOf(level uint32) uint32 { return level * 0x9e3779b1 >> (32 - slotBits) }

// known sets the indices of the first values, as far as their levels are in their own slots. It returns their number.
func (t *table) known(indices, values []byte) int {
	for i := range indices {
		level := binary.LittleEndian.Uint32(values[i*valueBytes : (i+1)*valueBytes])
		entry := t.slots[slotOf(level)]
		if entry == 0 || t.levels[byte(entry-1)] != level {
			return i
		}
		indices[i] = byte(entry - 1)
	}
	return len(indices)
}

// index returns that of a level, which it adds if necessary. It reports false if the table is full.
func (t *table) index(level uint32) (index byte, fits bool) {
	for slot := slotOf(level); ; slot = (slot + 1) % (1 << slotBits) {
		entry := t.slots[slot]
		if entry == 0 {
			if t.count == mostLevels {
				return 0, false
			}
			t.levels[t.count] = level
			t.count++
			t.slots[slot] = uint16(t.count)
			return byte(t.count - 1), true
		}
		if t.levels[byte(entry-1)] == level {
			return byte(entry - 1), true
		}
	}
}

// A Packer has the memory for packing. The zero value is ready for use.
type Packer struct {
	tables  [mostChannels]table
	indices []byte
}

// Append appends the packed form of at most MaxBytes to dst.
func (p *Packer) Append(dst, src []byte) []byte {
	for len(src) > 0 {
		channels := p.choose(src)
		length := len(p.indices) * valueBytes
		if channels == 0 {
			length = min(len(src), skippedBytes)
		}
		dst = binary.LittleEndian.AppendUint32(append(dst, byte(channels)), uint32(length))
		for c := range channels {
			t := &p.tables[c]
			dst = append(dst, byte(t.count-1))
			for _, level := range t.levels[:t.count] {
				dst = binary.LittleEndian.AppendUint32(dst, level)
			}
		}
		if channels == 0 {
			dst = append(dst, src[:length]...)
		} else {
			dst = append(dst, p.indices...)
		}
		src = src[length:]
	}
	return dst
}

// choose scans the next run with the best number of channels, and returns that. It returns 0 if none saves enough.
func (p *Packer) choose(src []byte) (best int) {
	const good, worst = 1.125, 3.0 // bytes per value
	if len(src) < mostChannels*valueBytes {
		return 0
	}
	lowest := worst
	for _, channels := range [...]int{1, 3, 2, 4} {
		cost := p.scan(src, channels)
		if cost <= good {
			return channels
		}
		if cost < lowest {
			best, lowest = channels, cost
		}
	}
	if best > 0 {
		p.scan(src, best)
	}
	return best
}

// scan sets the tables and the indices for the longest run at the start of src. It returns the bytes per value.
func (p *Packer) scan(src []byte, channels int) (cost float64) {
	tables := p.tables[:channels]
	clear(tables)
	indices := slices.Grow(p.indices[:0], len(src)/valueBytes)[:len(src)/valueBytes]
	for i, c := 0, 0; i < len(indices); i++ {
		if channels == 1 { // as in all images of PyTorch
			if i += tables[0].known(indices[i:], src[i*valueBytes:]); i == len(indices) {
				break
			}
		}
		index, fits := tables[c].index(binary.LittleEndian.Uint32(src[i*valueBytes:]))
		if !fits {
			indices = indices[:i]
			break
		}
		indices[i] = index
		if c++; c == channels {
			c = 0
		}
	}
	p.indices = indices
	size := len(indices)
	for c := range tables {
		size += 1 + tables[c].count*valueBytes
	}
	return float64(size) / float64(len(indices))
}

var errInvalid = errors.New("the packed values are truncated or invalid")

// Unpack fills dst from the start of src, and returns the rest of src.
func Unpack(dst, src []byte) (rest []byte, err error) {
	for len(dst) > 0 {
		if len(src) < headerBytes {
			return nil, errInvalid
		}
		channels, length := int(src[0]), int64(binary.LittleEndian.Uint32(src[1:]))
		if channels > mostChannels || length > int64(len(dst)) {
			return nil, errInvalid
		}
		if src, err = unpackRun(dst[:length], src[headerBytes:], channels); err != nil {
			return nil, err
		}
		dst = dst[length:]
	}
	return src, nil
}

func unpackRun(dst, src []byte, channels int) (rest []byte, err error) {
	if channels == 0 {
		if len(src) < len(dst) {
			return nil, errInvalid
		}
		return src[copy(dst, src):], nil
	}
	var levels [mostChannels][mostLevels]uint32
	for c := range channels {
		if len(src) == 0 || len(src) < 1+(int(src[0])+1)*valueBytes {
			return nil, errInvalid
		}
		count := int(src[0]) + 1
		for i := range count {
			levels[c][i] = binary.LittleEndian.Uint32(src[1+i*valueBytes:])
		}
		src = src[1+count*valueBytes:]
	}
	if len(dst)%valueBytes != 0 || len(src) < len(dst)/valueBytes {
		return nil, errInvalid
	}
	c := 0
	for i, index := range src[:len(dst)/valueBytes] {
		binary.LittleEndian.PutUint32(dst[i*valueBytes:], levels[c][index])
		if c++; c == channels {
			c = 0
		}
	}
	return src[len(dst)/valueBytes:], nil
}
