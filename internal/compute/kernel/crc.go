package kernel

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"unsafe"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// foldLen is the number of bytes folded at a time, and minFold the length from which folding is faster than one CRC instruction
// per eight bytes.
const (
	foldLen   = 256
	minFold   = 4 * foldLen
	foldPiece = 1 << 16 // of one call in assembly, see piece
)

var (
	foldCRCKernel      = define[func(state *[foldLen]byte, p []byte)]("foldCRC", nil)
	rowChecksumsKernel = define("rowChecksums", rowChecksumsGeneric)
)

// CRC32C extends the checksum crc, initially 0, by p. It equals crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), p).
func CRC32C(crc uint32, p []byte) uint32 {
	if len(p) < minFold || foldCRCKernel.run == nil {
		return crc32.Update(crc, castagnoli, p)
	}
	// Continuing from a CRC is the same as starting from zero with that CRC XORed into the first bits of the message. The CRC of whole
	// blocks is that of the state into which they are folded.
	state := onStack(&[foldLen]byte{})
	copy(state[:], p)
	binary.LittleEndian.PutUint32(state[:], binary.LittleEndian.Uint32(state[:])^^crc)
	whole := len(p) &^ (foldLen - 1)
	for part := range slices.Chunk(p[foldLen:whole], foldPiece) {
		foldCRCKernel.run(state, part)
	}
	crc = crc32.Update(^uint32(0), castagnoli, state[:])
	return crc32.Update(crc, castagnoli, p[whole:])
}

// onStack returns its argument, but hides that from escape analysis, which would move any argument of an indirect call
// to the heap. Nothing may keep the result after the caller has returned.
//
//go:nosplit
func onStack(state *[foldLen]byte) *[foldLen]byte {
	address := uintptr(unsafe.Pointer(state))
	return *(**[foldLen]byte)(unsafe.Pointer(&address))
}

// CRC32CFar is CRC32C for bytes that are probably in no cache. The standard library reads three short runs at a time, a pattern that the
// hardware does not prefetch.
func CRC32CFar(crc uint32, p []byte) uint32 {
	const run = 1008 // twice the shortest length that the library splits in three
	for ; foldCRCKernel.run == nil && len(p) > 3*run; p = p[run:] {
		PrefetchNow(p[2*run : 3*run])
		crc = crc32.Update(crc, castagnoli, p[:run])
	}
	return CRC32C(crc, p)
}

// RowChecksums sets each checksum to the CRC32C of the memory of a row of rows [len(checksums), width].
func RowChecksums(checksums []uint32, rows []float32, width int) {
	same("RowChecksums", len(rows), len(checksums)*width)
	const longRow = 128 // from this width on, the processor no longer overlaps the instructions of several rows
	if width >= longRow {
		rowChecksumsGeneric(checksums, rows, width)
		return
	}
	for some := range slices.Chunk(checksums, pieceElements/width) {
		rowChecksumsKernel.run(some, rows, width)
		rows = rows[len(some)*width:]
	}
}

func rowChecksumsGeneric(checksums []uint32, rows []float32, width int) {
	for i := range checksums {
		row := rows[i*width:][:width]
		checksums[i] = CRC32C(0, unsafe.Slice((*byte)(unsafe.Pointer(&row[0])), 4*width))
	}
}
