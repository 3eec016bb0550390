package tensorboard

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// A file is a sequence of records, each with checksums, as TensorFlow's TFRecord files have them:
//
//	length of data  8 bytes, little-endian
//	checksum        4 bytes, of the length
//	data
//	checksum        4 bytes, of the data
//
// The checksum is CRC-32C, masked: a file that holds such records as data must not be mistaken for one.

const (
	headBytes = 12
	tailBytes = 4
	maxRecord = 1 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func maskedChecksum(b []byte) uint32 {
	sum := crc32.Checksum(b, castagnoli)
	return (sum>>15 | sum<<17) + 0xa282ead8
}

func appendRecord(b, data []byte) []byte {
	from := len(b)
	b = binary.LittleEndian.AppendUint64(b, uint64(len(data)))
	b = binary.LittleEndian.AppendUint32(b, maskedChecksum(b[from:]))
	b = append(b, data...)
	return binary.LittleEndian.AppendUint32(b, maskedChecksum(data))
}

// readRecord returns the next record. The error is io.EOF at the end of the readable part: a killed process leaves an incomplete record,
// and TensorBoard reads a file up to the first corrupt one. The data is valid until the next call.
func readRecord(r io.Reader, memory *[]byte) ([]byte, error) {
	var head [headBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, endOfRecords(err)
	}
	n := binary.LittleEndian.Uint64(head[:])
	if maskedChecksum(head[:8]) != binary.LittleEndian.Uint32(head[8:]) || n > maxRecord {
		return nil, io.EOF
	}
	b, err := files.ReadDeclared(r, int(n)+tailBytes, *memory)
	if err != nil {
		return nil, endOfRecords(err)
	}
	*memory = b
	if maskedChecksum(b[:n]) != binary.LittleEndian.Uint32(b[n:]) {
		return nil, io.EOF
	}
	return b[:n], nil
}

func endOfRecords(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return io.EOF
	}
	return err
}
