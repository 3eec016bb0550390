package pack

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Layout specifies the record, block and shard sizes of a pack.
type Layout struct {
	Payload    int   // length of a record without its id, at least 1
	BlockBytes int   // approximate block size; 0 means 64 KiB
	ShardBytes int64 // approximate shard size; 0 means 1 GiB
	Varying    bool  // payloads may be shorter than Payload
}

// assumedRecord is the length in bytes from which the number of records per block and shard is derived if their lengths vary.
const assumedRecord = 1 << 10

// blockDefault is small, since reading one record downloads and verifies its whole block. Adjacent blocks are downloaded
// together; see runBytes.
const blockDefault = 64 << 10

// index returns the Index of a pack without records.
func (l Layout) index() (Index, error) {
	if l.Payload < 1 || l.Payload > maxRecord-idSize {
		return Index{}, fmt.Errorf("invalid record size: %d bytes, want 1 to %d", l.Payload, maxRecord-idSize)
	}
	block, shard := cmp.Or(l.BlockBytes, blockDefault), cmp.Or(l.ShardBytes, 1<<30)
	x := Index{Version: version, Record: idSize + l.Payload}
	record := x.Record
	if l.Varying {
		record = min(record, assumedRecord)
	}
	x.PerBlock = max(1, min(block/record, maxBlock/x.Record))
	x.PerShard = x.PerBlock * int(max(1, shard/(int64(x.PerBlock)*int64(record))))
	return x, nil
}

// Writer writes a pack, record by record. The pack is complete when Finish has written the
// index.
type Writer struct {
	dir     string
	index   Index
	varying bool // as in Layout
	columns
	block []byte   // the records of the current block
	shard *os.File // the one being written; nil before the first record
	buf   *bufio.Writer
}

// Create starts a pack in an existing directory that does not contain one yet.
func Create(dir string, l Layout) (*Writer, error) {
	x, err := l.index()
	if err != nil {
		return nil, fmt.Errorf("pack %s: %w", dir, err)
	}
	return &Writer{dir: dir, index: x, varying: l.Varying, buf: bufio.NewWriterSize(nil, 256<<10)}, nil
}

// Add appends a record. Ids must be distinct. The payload is copied.
func (w *Writer) Add(id uint64, payload []byte) error {
	x := &w.index
	if spare := x.Record - idSize - len(payload); spare < 0 || spare > 0 && !w.varying {
		panic(fmt.Sprintf("pack: a payload of %d bytes, want %d", len(payload), x.Record-idSize))
	}
	if err := w.nextShard(); err != nil {
		return err
	}
	w.block = append(binary.LittleEndian.AppendUint64(w.block, id), payload...)
	w.ids = append(w.ids, id)
	if w.varying {
		w.lengths = binary.LittleEndian.AppendUint32(w.lengths, uint32(len(payload)))
	}
	x.Records++
	if x.Records%x.PerBlock == 0 {
		return w.endBlock()
	}
	return nil
}

// AddAll appends one record per id; payloads holds their concatenated payloads, each of the full length. It builds several blocks
// concurrently.
func (w *Writer) AddAll(ids []uint64, payloads []byte) error {
	x := &w.index
	size := x.Record - idSize
	if len(payloads) != len(ids)*size {
		panic(fmt.Sprintf("pack: %d payloads of %d bytes in %d bytes", len(ids), size, len(payloads)))
	}
	w.ids = slices.Grow(w.ids, len(ids))
	add := func(n int) error {
		for i, id := range ids[:n] {
			if err := w.Add(id, payloads[i*size:(i+1)*size]); err != nil {
				return err
			}
		}
		ids, payloads = ids[n:], payloads[n*size:]
		return nil
	}
	if w.varying {
		return add(len(ids))
	}
	if partial := x.Records % x.PerBlock; partial > 0 {
		if err := add(min(len(ids), x.PerBlock-partial)); err != nil {
			return err
		}
	}
	type block struct {
		records *[]byte
		sum     Sum
	}
	buffers, whole := newBuffers(x.PerBlock*x.Record), len(ids)/x.PerBlock
	err := parallel.Ordered(context.Background(), whole, func(k int) (block, error) {
		buf := buffers.Get().(*[]byte)
		b := (*buf)[:0]
		for i := k * x.PerBlock; i < (k+1)*x.PerBlock; i++ {
			b = append(binary.LittleEndian.AppendUint64(b, ids[i]), payloads[i*size:(i+1)*size]...)
		}
		return block{buf, sha256.Sum256(b)}, nil
	}, func(k int, b block) error {
		defer buffers.Put(b.records)
		if err := w.nextShard(); err != nil {
			return err
		}
		w.ids = append(w.ids, ids[k*x.PerBlock:][:x.PerBlock]...)
		x.Records = x.Records + x.PerBlock
		return w.writeBlock(*b.records, b.sum)
	})
	if err != nil {
		return err
	}
	ids, payloads = ids[whole*x.PerBlock:], payloads[whole*x.PerBlock*size:]
	return add(len(ids))
}

// endBlock writes the current block.
func (w *Writer) endBlock() error {
	block := w.block
	w.block = block[:0]
	return w.writeBlock(block, sha256.Sum256(block))
}

func (w *Writer) writeBlock(block []byte, sum Sum) error {
	w.index.Blocks = append(w.index.Blocks, sum)
	_, err := w.buf.Write(block)
	return err
}

// nextShard starts a shard, with room for the header, if the next record is the first of one.
func (w *Writer) nextShard() error {
	if w.index.Records%w.index.PerShard != 0 {
		return nil
	}
	if err := w.endShard(); err != nil {
		return err
	}
	name := shardName(w.index.Records / w.index.PerShard)
	f, err := files.Root(w.dir).OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	w.shard = f
	w.buf.Reset(f)
	_, err = w.buf.Write(make([]byte, headerSize))
	return err
}

// endShard writes the header of the shard and syncs it.
func (w *Writer) endShard() error {
	if w.shard == nil {
		return nil
	}
	err := w.buf.Flush()
	if err == nil {
		_, err = w.shard.WriteAt(w.index.header((w.index.Records-1)/w.index.PerShard), 0)
	}
	if err == nil {
		err = w.shard.Sync()
	}
	err = errors.Join(err, w.shard.Close())
	w.shard = nil
	return err
}

// Finish writes the index with meta, which is JSON, and returns the digest of the index.
func (w *Writer) Finish(meta []byte) (Sum, error) {
	x := &w.index
	if x.Records == 0 {
		return Sum{}, fmt.Errorf("pack %s: zero records, want at least 1", w.dir)
	}
	var err error
	if x.Records%x.PerBlock != 0 {
		err = w.endBlock()
	}
	small, invalid := w.encode(x, meta)
	err = errors.Join(err, w.endShard(), invalid)
	for _, name := range []string{IDsName, WeightsName, LengthsName, IndexName} { // the index completes the pack
		if err == nil && small[name] != nil {
			err = files.Replace(filepath.Join(w.dir, name), small[name])
		}
	}
	if err != nil {
		return Sum{}, fmt.Errorf("pack %s: %w", w.dir, err)
	}
	return sha256.Sum256(small[IndexName]), nil
}

// Weigh sets the record weights, which must be finite and non-negative. Call it before Finish.
func (w *Writer) Weigh(weights []float32) { w.weights = weights }

// columns holds the per-record values that are stored outside the shards.
type columns struct {
	ids     []uint64
	weights []float32 // nil: none
	lengths []byte    // content of their file; nil if the length is fixed
}

// encode adds the columns and meta to the index, and returns the files other than the shards by name, with nil for one that is not
// needed.
func (c *columns) encode(x *Index, meta []byte) (map[string][]byte, error) {
	var ids, weights []byte
	x.FirstID, x.Meta = c.ids[0], meta
	runs := true
	for i, id := range c.ids {
		runs = runs && id == c.ids[0]+uint64(i)
	}
	if !runs {
		ids = make([]byte, 0, idSize*len(c.ids))
		for _, id := range c.ids {
			ids = binary.LittleEndian.AppendUint64(ids, id)
		}
		x.IDs, x.FirstID = new(Sum(sha256.Sum256(ids))), 0
		if id, twice := repeated(c.ids); twice {
			return nil, fmt.Errorf("duplicate record id %d; ids must be unique", id)
		}
	}
	if c.weights != nil {
		if len(c.weights) != len(c.ids) {
			return nil, fmt.Errorf("got %d weights for %d records, expected one per record", len(c.weights), len(c.ids))
		}
		weights = floats.Values{Float32: c.weights}.Bytes()
		x.Weights = new(Sum(sha256.Sum256(weights)))
	}
	if c.lengths != nil {
		x.Lengths = new(Sum(sha256.Sum256(c.lengths)))
	}
	text, err := json.Marshal(x)
	if len(text) >= maxIndexBytes {
		err = fmt.Errorf("the index has %d bytes (the limit is %d; use larger blocks)", len(text), maxIndexBytes)
	}
	return map[string][]byte{IndexName: append(text, '\n'), IDsName: ids, WeightsName: weights, LengthsName: c.lengths}, err
}

// repeated returns an id that occurs twice.
func repeated(ids []uint64) (id uint64, twice bool) {
	least, most := slices.Min(ids), slices.Max(ids)
	if most-least < 64*uint64(len(ids)) { // dense ids, as in a shuffled file: a bitset is faster than sorting
		seen := make([]uint64, (most-least)/64+1)
		for _, id := range ids {
			word, bit := &seen[(id-least)/64], uint64(1)<<((id-least)%64)
			if *word&bit != 0 {
				return id, true
			}
			*word |= bit
		}
		return 0, false
	}
	sorted := slices.Sorted(slices.Values(ids))
	for i := 1; i < len(sorted); i++ {
		if sorted[i] == sorted[i-1] {
			return sorted[i], true
		}
	}
	return 0, false
}

// Close closes the current shard. The caller must remove an unfinished pack. After Finish, Close does nothing.
func (w *Writer) Close() error {
	if w.shard == nil {
		return nil
	}
	err := w.shard.Close()
	w.shard = nil
	return err
}
