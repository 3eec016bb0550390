package gpu

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"

	"github.com/dlnode/dlnode/internal/compute/crc"
	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// A checksum is linear in the words of its vector: see package crc. So each block of one launch computes the share of a
// segment, which is a part of one buffer within one piece, and adds it to the result.
//
// A thread has every crcThreads-th word, and applies Horner's rule. It multiplies by looking up digits of five bits,
// whose tables have one entry in each bank of shared memory.

const (
	crcThreads  = 64
	mostWords   = 1 << 13 // of a segment
	crcUnrolled = 8       // words that a thread loads at a time
	digitBits   = 5
	digits      = (32 + digitBits - 1) / digitBits
	digitValues = 1 << digitBits
)

// A segment is a row of the table.
type segment struct {
	Address uint64
	Words   uint32
	Factor  uint32 // that moves its sum to the end of the message of CRCs
	IsBytes uint32
	_       uint32
}

// The places of a segment's fields in a row of uint32, and the length of that.
const (
	wordsWord = 2 + iota
	factorWord
	isBytesWord
	_
	segmentWords
)

// A checksum has three buffers: the table of segments, the crcTables, and the result.
type checksum struct {
	fixed
	ofZeros []byte // the result for a vector of zeros
}

// NewChecksum implements device.Device.
func (d *Device) NewChecksum(v device.Vector) (device.Checksum, error) {
	segments, ofZeros := segmentsOf(v)
	c := &checksum{fixed{device: d}, binary.LittleEndian.AppendUint32(nil, ofZeros)}
	table, err := binary.Append(nil, binary.LittleEndian, segments)
	err = cmp.Or(err, c.add(table), c.add(crcTables()), c.add(c.ofZeros))
	if err == nil {
		err = c.record(writeChecksum(), len(segments))
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *checksum) Run(result *uint32) {
	d, raw := c.device, make([]byte, 4)
	d.Write(c.buffers[2], c.ofZeros)
	c.launch()
	d.Read(raw, c.buffers[2])
	d.unpack = append(d.unpack, func() { *result = binary.LittleEndian.Uint32(raw) })
}

// segmentsOf returns the segments of a vector, and the checksum that it would have with only zeros.
func segmentsOf(v device.Vector) (segments []segment, ofZeros uint32) {
	words := 0
	for _, p := range v.Parts {
		words += p.Len()
	}
	pieces, at := ceilDiv(words, v.PieceLen), 0
	for _, p := range v.Parts {
		for done := 0; done < p.Len(); {
			piece := at / v.PieceLen
			end := min((piece+1)*v.PieceLen, words)
			n := min(p.Len()-done, end-at, mostWords)
			s := segment{Address: p.Address + uint64(4*done), Words: uint32(n)}
			s.Factor = crc.Shift(end - at - n + pieces - piece)
			if p.IsBytes {
				s.Address, s.IsBytes = p.Address+uint64(done), 1
			}
			segments, done, at = append(segments, s), done+n, at+n
		}
	}
	var crcs []byte
	for first := 0; first < words; first += v.PieceLen {
		crcs = binary.LittleEndian.AppendUint32(crcs, crc.OfZeros(min(v.PieceLen, words-first)))
	}
	return segments, crc32.Checksum(crcs, crc32.MakeTable(crc32.Castagnoli))
}

// crcTables returns the factor that moves each thread's last word to the end, and then the product of each value of
// each digit with the factor of Horner's rule.
func crcTables() (tables []byte) {
	for thread := range crcThreads {
		tables = binary.LittleEndian.AppendUint32(tables, crc.Shift(crcThreads-thread))
	}
	horner := crc.Shift(crcThreads)
	for i := range digits * digitValues {
		digit := uint32(i%digitValues) << (i / digitValues * digitBits)
		tables = binary.LittleEndian.AppendUint32(tables, crc.Times(digit, horner))
	}
	return tables
}

func writeChecksum() *ptx.Kernel {
	const mostBlocks, round = 1 << 28, crcThreads * crcUnrolled
	k := ptx.New(crcThreads)
	table, tables, result := k.Param(), readOnly(k.Param(), ptx.U32), ptx.Array{Address: k.Param(), Type: ptx.U32}
	always, thread, row := k.Bool(true), k.Thread(), k.Block(mostBlocks).Times(segmentWords/2)
	address := k.Load(readOnly(table, ptx.U64), row, always)
	field := func(i int) ptx.Value { return k.Load(readOnly(table, ptx.U32), row.Times(2).Next(i), always) }
	words, isBytes := field(wordsWord).As(ptx.S32), field(isBytesWord).NotEqual(0)

	products := k.Share(ceilDiv(digits*digitValues, crcThreads) * crcThreads)
	for first := 0; first < digits*digitValues; first += crcThreads {
		i := thread.Next(first)
		product := k.Load(tables, i.Next(crcThreads), k.Below(i, digits*digitValues))
		k.StoreShared(products.Plus(i), product.As(ptx.F32))
	}
	k.Barrier()

	// The rounds end with the segment. Zeros before its first word change nothing.
	first := k.Variable(words.Sub(1).And(round - 1).Add(1 - round).Add(k.Int(thread)))
	sum := k.Variable(k.Const(ptx.U32, 0))
	k.Repeat(func() ptx.Value {
		at, loaded := first.Get(), make([]ptx.Value, crcUnrolled)
		for j := range loaded {
			i := at.Add(j * crcThreads)
			index, exists := ptx.Atom(i, 1<<30), i.AtLeast(0)
			bytes := ptx.Array{Address: address, Type: ptx.U32, IsBytes: true, ReadOnly: true}
			loaded[j] = k.Load(readOnly(address, ptx.U32), index, exists.And(isBytes.Not()))
			loaded[j] = loaded[j].Or(k.Load(bytes, index, exists.And(isBytes)).To(ptx.F32).As(ptx.U32))
		}
		total := sum.Get()
		for _, word := range loaded {
			for i := range digits {
				digit := ptx.Atom(total.Shr(i*digitBits).And(digitValues-1), digitValues)
				word = word.Xor(k.LoadShared(products.Plus(digit).Next(i*digitValues), 1)[0].As(ptx.U32))
			}
			total = word
		}
		sum.Set(total)
		first.Set(at.Add(round))
		return at.Add(round).Less(words)
	})

	total := timesPolynomial(sum.Get(), k.Load(tables, thread, always))
	for mask := ptx.WarpSize / 2; mask > 0; mask /= 2 {
		total = total.Xor(k.FromLane(total, mask))
	}
	_, lane := k.DivMod(thread, ptx.WarpSize)
	k.Accumulate(ptx.XorU32, result, ptx.At(0), timesPolynomial(total, field(factorWord)), k.Below(lane, 1))
	return k
}

// timesPolynomial is crc.Times.
func timesPolynomial(a, b ptx.Value) ptx.Value {
	product := a.Like(0)
	for bit := 31; bit >= 0; bit-- {
		product = product.Xor(a.Shr(bit).And(1).Mul(b))
		b = b.Shr(1).Xor(b.And(1).Mul(uint64(crc32.Castagnoli)))
	}
	return product
}
