// Package pack is the low-level on-disk format of packed datasets behind package dataset; most users don't need it. A pack holds
// records in a few large files, which are read in place. Checksums cover every byte.
//
//	DIR/index.json   record size and count, the SHA-256 of every block
//	DIR/ids          the ids of the records, 8 bytes each; only if they are not consecutive
//	DIR/weights      the weights of the records, a float32 each; only if there are any
//	DIR/lengths      the lengths of their payloads, a uint32 each; only if they may vary
//	DIR/00000.shard  a header, then the records
//	DIR/00001.shard  …
//
// A record is its id (8 bytes) and a payload, which the writer describes in the meta field of the index. A block holds PerBlock
// records and a shard PerShard; the last of each may hold fewer. All integers are little-endian. The shard header is 64 bytes:
//
//	offset  0  "dlnode pack 1\n", two zero bytes
//	offset 16  number of the shard, uint32
//	offset 20  length of a record, or its maximum, uint32
//	offset 24  number of its first record, uint64
//	offset 32  number of its records, uint64
//	offset 40  zeros
//
// A [Reader] keeps the index in memory, but not the records. It verifies a block the first time one of its records is read;
// Verify checks all blocks. The SHA-256 of the index ([Sum]) identifies a pack.
//
// A pack can also be read from a [Source] such as [HTTP]. The reader then caches the downloaded blocks: either all of them, in a
// directory of the same format, or a bounded number in one file. A cached block is used only if its checksum matches. A Reader is
// itself a Source of its local blocks, and so is a [Virtual] pack, whose records are generated on demand.
package pack

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sort"
)

// The file names of a pack, apart from the shards.
const (
	IndexName   = "index.json"
	IDsName     = "ids"
	WeightsName = "weights"
	LengthsName = "lengths"
)

const (
	version    = 1
	headerSize = 64
	idSize     = 8
	weightSize = 4
	lengthSize = 4

	// Limits on the values in an index, so that a corrupt one cannot cause huge allocations.
	maxIndexBytes = 256 << 20
	maxRecord     = 1 << 30
	maxBlock      = 1 << 30
	maxRecords    = 1 << 40
)

var magic = [16]byte{'d', 'l', 'n', 'o', 'd', 'e', ' ', 'p', 'a', 'c', 'k', ' ', '1', '\n'}

// Sum is a SHA-256 digest. Its text form is lower-case hex.
type Sum [32]byte

func (s Sum) String() string { return hex.EncodeToString(s[:]) }

// MarshalText returns the hex digits.
func (s Sum) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads 64 hex digits.
func (s *Sum) UnmarshalText(text []byte) error {
	if len(text) != 2*len(s) {
		return fmt.Errorf("SHA-256 digest has %d hex digits, want %d", len(text), 2*len(s))
	}
	_, err := hex.Decode(s[:], text)
	return err
}

// check returns an error unless s is the digest of text.
func (s Sum) check(text []byte) error {
	if got := Sum(sha256.Sum256(text)); got != s {
		return fmt.Errorf("SHA-256 is %v, want %v", got, s)
	}
	return nil
}

// Index describes a pack.
type Index struct {
	Version  int             `json:"version"`           // of the format: 1
	Record   int             `json:"record"`            // length of a record with its id, in bytes; the maximum if Lengths is set
	Records  int             `json:"records"`           // at least 1
	PerBlock int             `json:"records_per_block"` // at least 1
	PerShard int             `json:"records_per_shard"` // a multiple of PerBlock
	FirstID  uint64          `json:"first_id"`          // the id of record 0; record i has FirstID+i
	IDs      *Sum            `json:"ids,omitempty"`     // checksum of the ids file; if set, FirstID is unused
	Weights  *Sum            `json:"weights,omitempty"` // checksum of the weights file; nil if there are no weights
	Lengths  *Sum            `json:"lengths,omitempty"` // checksum of the lengths file; nil if the length is fixed
	Blocks   []Sum           `json:"blocks"`            // checksum of each block
	Meta     json.RawMessage `json:"meta"`              // the writer's description of the payloads

	starts []int64 // total length of the records before each one, and of all; nil if the length is fixed
}

// decodeIndex decodes and checks an index.
func decodeIndex(text []byte) (*Index, error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	x := &Index{}
	if err := dec.Decode(x); err != nil {
		return nil, fmt.Errorf("offset %d: %w", dec.InputOffset(), err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("offset %d: trailing bytes after the index", dec.InputOffset())
	}
	return x, x.validate()
}

func (x *Index) validate() error {
	check := func(ok bool, field string, value int, want string) error {
		if ok {
			return nil
		}
		return fmt.Errorf("%s is %d, want %s", field, value, want)
	}
	blocks := 0
	if x.PerBlock > 0 && x.Records > 0 {
		blocks = (x.Records-1)/x.PerBlock + 1
	}
	return errors.Join(
		check(x.Version == version, "version", x.Version, "1"),
		check(x.Record > idSize && x.Record <= maxRecord, "record", x.Record, fmt.Sprintf("%d to %d bytes", idSize+1, maxRecord)),
		check(x.Records >= 1 && x.Records <= maxRecords, "records", x.Records, fmt.Sprintf("1 to %d", maxRecords)),
		check(x.PerBlock >= 1 && x.PerBlock <= maxBlock/max(1, x.Record), "records_per_block", x.PerBlock,
			fmt.Sprintf("at least 1, with at most %d bytes per block", maxBlock)),
		check(x.PerShard >= 1 && x.PerShard <= maxRecords && x.PerShard%max(1, x.PerBlock) == 0, "records_per_shard", x.PerShard,
			"a multiple of records_per_block"),
		check(len(x.Blocks) == blocks, "number of blocks", len(x.Blocks), fmt.Sprintf("%d for %d records", blocks, x.Records)),
	)
}

// setLengths locates the records by the content of the lengths file.
func (x *Index) setLengths(file []byte) error {
	x.starts = make([]int64, x.Records+1)
	for i := range x.Records {
		n := int64(binary.LittleEndian.Uint32(file[lengthSize*i:]))
		if n > int64(x.Record-idSize) {
			return fmt.Errorf("record %d: the payload has %d bytes, want at most %d", i, n, x.Record-idSize)
		}
		x.starts[i+1] = x.starts[i] + idSize + n
	}
	return nil
}

// span returns the total length of n records, starting at record first.
func (x *Index) span(first, n int) int64 {
	if x.starts == nil {
		return int64(n) * int64(x.Record)
	}
	return x.starts[first+n] - x.starts[first]
}

// inBlock returns the offset of record i in its block.
func (x *Index) inBlock(i int) int64 { return x.span(i-i%x.PerBlock, i%x.PerBlock) }

// shards returns how many shards there are.
func (x *Index) shards() int { return (x.Records-1)/x.PerShard + 1 }

// shardRecords returns the number of records in shard s.
func (x *Index) shardRecords(s int) int { return min(x.PerShard, x.Records-s*x.PerShard) }

// shardBytes returns the length of the file of shard s.
func (x *Index) shardBytes(s int) int64 {
	return headerSize + x.span(s*x.PerShard, x.shardRecords(s))
}

// blockRecords returns the number of records in block b.
func (x *Index) blockRecords(b int) int { return min(x.PerBlock, x.Records-b*x.PerBlock) }

// place returns the shard and the offset of record i.
func (x *Index) place(i int) (shard int, offset int64) {
	return i / x.PerShard, headerSize + x.span(i-i%x.PerShard, i%x.PerShard)
}

// header returns the header of shard s.
func (x *Index) header(s int) []byte {
	b := append(make([]byte, 0, headerSize), magic[:]...)
	b = binary.LittleEndian.AppendUint32(b, uint32(s))
	b = binary.LittleEndian.AppendUint32(b, uint32(x.Record))
	b = binary.LittleEndian.AppendUint64(b, uint64(s)*uint64(x.PerShard))
	b = binary.LittleEndian.AppendUint64(b, uint64(x.shardRecords(s)))
	return b[:headerSize]
}

// blockBytes returns the length of block b.
func (x *Index) blockBytes(b int) int { return int(x.span(b*x.PerBlock, x.blockRecords(b))) }

// longestBlock returns the maximum length of the blocks.
func (x *Index) longestBlock() (n int) {
	for b := range x.Blocks {
		n = max(n, x.blockBytes(b))
	}
	return n
}

// blockEnd returns the first block after b that is not in b's shard.
func (x *Index) blockEnd(b int) int {
	perShard := x.PerShard / x.PerBlock
	return min(len(x.Blocks), (b/perShard+1)*perShard)
}

// run returns the blocks [lo, hi) that fit into length bytes starting at offset off of a shard.
func (x *Index) run(name string, off int64, length int) (lo, hi int, err error) {
	var s int
	if _, err := fmt.Sscanf(name, "%d.shard", &s); err != nil || s < 0 || s >= x.shards() || name != shardName(s) {
		return 0, 0, fmt.Errorf("%s: not a file of this pack: %w", name, fs.ErrNotExist)
	}
	first := s * (x.PerShard / x.PerBlock)
	before, found := sort.Find(x.blockEnd(first)-first, func(k int) int {
		_, at := x.place((first + k) * x.PerBlock)
		return cmp.Compare(off, at)
	})
	if !found {
		return 0, 0, fmt.Errorf("%s: offset %d: not at a block boundary", name, off)
	}
	lo = first + before
	for hi = lo; hi < x.blockEnd(lo) && x.blockBytes(hi) <= length; hi++ {
		length -= x.blockBytes(hi)
	}
	return lo, hi, nil
}

func shardName(s int) string { return fmt.Sprintf("%05d.shard", s) }
