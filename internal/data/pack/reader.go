package pack

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Reader provides random access to the records of a pack. It is safe for concurrent use, and does not allocate once each block
// has been read.
type Reader struct {
	index   *Index
	sum     Sum
	dir     string
	store   store
	ids     []byte    // the content of their file; nil if they are consecutive
	weights []float32 // nil if there are none
	from    *origin   // the source of missing blocks; nil if the whole pack is local
	locks   locks
	blocks  *sync.Pool // *[]byte of a whole block

	locality atomic.Pointer[locality] // nil before Localize
	relays   atomic.Bool              // see Relay
}

// store holds the local blocks of a pack.
type store interface {
	// record fills rec with record i, if its block is local, verified and readable. Otherwise block reports why not.
	record(i int, rec []byte) (here bool)
	// block fills dst with block b and verifies it. It fails if the block is missing or corrupt.
	block(b int, dst []byte) error
	// wants reports whether block b appears to be missing and could be stored without evicting another.
	wants(b int) bool
	// keep stores a verified block.
	keep(b int, block []byte) error
	// prefetch asks the kernel to load record i, if it is local.
	prefetch(i int)
	close() error
}

// Open opens the pack in a directory. It checks the sizes and headers of the shards; blocks are verified when they are read.
func Open(dir string) (*Reader, error) {
	text, err := files.ReadRegular(filepath.Join(dir, IndexName), maxIndexBytes)
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	r, err := newReader(dir, text)
	if err != nil {
		return nil, err
	}
	err = r.readColumns(func(name string, _ Sum, limit int64) ([]byte, error) {
		return files.ReadRegular(filepath.Join(dir, name), limit)
	})
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	files := newShards(r)
	r.store = files
	if err := files.open(os.O_RDONLY, checkShard); err != nil {
		return nil, errors.Join(fmt.Errorf("pack: %w", err), r.Close())
	}
	files.mapSmallRecords()
	return r, nil
}

func newReader(dir string, text []byte) (*Reader, error) {
	x, err := decodeIndex(text)
	if err != nil {
		return nil, fmt.Errorf("pack: %s: %w", filepath.Join(dir, IndexName), err)
	}
	return &Reader{index: x, sum: sha256.Sum256(text), dir: dir}, nil
}

// newBuffers returns a pool of *[]byte of the given length.
func newBuffers(size int) *sync.Pool {
	return &sync.Pool{New: func() any { return new(make([]byte, size)) }}
}

// readColumns reads the files of lengths, ids and weights, if there are any. Blocks can be located only afterwards.
func (r *Reader) readColumns(read func(name string, want Sum, limit int64) ([]byte, error)) error {
	n := r.index.Records
	column := func(name string, want *Sum, size int) ([]byte, error) {
		if want == nil {
			return nil, nil
		}
		text, err := read(name, *want, int64(n)*int64(size))
		if err != nil {
			return nil, err
		}
		path := filepath.Join(r.dir, name)
		if len(text) != n*size {
			return nil, fmt.Errorf("%s: %d bytes, want %d", path, len(text), n*size)
		}
		if err := want.check(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		return text, nil
	}
	lengths, err := column(LengthsName, r.index.Lengths, lengthSize)
	if err != nil {
		return err
	}
	if lengths != nil {
		if err := r.index.setLengths(lengths); err != nil {
			return fmt.Errorf("%s: %w", filepath.Join(r.dir, LengthsName), err)
		}
	}
	r.blocks = newBuffers(r.index.longestBlock())
	if r.ids, err = column(IDsName, r.index.IDs, idSize); err != nil {
		return err
	}
	weights, err := column(WeightsName, r.index.Weights, weightSize)
	if err != nil || weights == nil {
		return err
	}
	r.weights = make([]float32, n)
	for i := range r.weights {
		w := math.Float32frombits(binary.LittleEndian.Uint32(weights[weightSize*i:]))
		if !(w >= 0 && w <= math.MaxFloat32) {
			return fmt.Errorf("%s: record %d: weight is %v, want a finite number of at least 0", filepath.Join(r.dir, WeightsName), i, w)
		}
		r.weights[i] = w
	}
	return nil
}

// Trust turns off the verification of blocks for a reader from [Open], before its first read. It is meant for the
// process that has just written the pack.
func (r *Reader) Trust() { r.store.(*shards).trusted = true }

// Index returns the index. The caller must not modify it.
func (r *Reader) Index() *Index { return r.index }

// Sum returns the SHA-256 of the index, which identifies the pack.
func (r *Reader) Sum() Sum { return r.sum }

// ID returns the id of record i from the index.
func (r *Reader) ID(i int) uint64 {
	if r.ids != nil {
		return binary.LittleEndian.Uint64(r.ids[idSize*i:])
	}
	return r.index.FirstID + uint64(i)
}

// Weights returns the record weights, or nil if there are none. The caller must not modify them.
func (r *Reader) Weights() []float32 { return r.weights }

// Bytes returns the size of all records.
func (r *Reader) Bytes() int64 { return r.index.span(0, r.index.Records) }

// RecordLen returns the length of a record with its id, in bytes, or the maximum if the lengths vary.
func (r *Reader) RecordLen() int { return r.index.Record }

// PayloadLen returns the length of record i without its id, in bytes.
func (r *Reader) PayloadLen(i int) int { return int(r.index.span(i, 1)) - idSize }

// Prefetch asks the operating system to start loading record i, which will be read soon. Disks are faster with several requests
// in flight.
func (r *Reader) Prefetch(i int) {
	if r.ids != nil {
		kernel.PrefetchNow(r.ids[idSize*i:][:idSize])
	}
	r.store.prefetch(i)
}

// Read is ReadContext without a context.
func (r *Reader) Read(i int, rec []byte) (payload []byte, err error) {
	return r.ReadContext(context.Background(), i, rec)
}

// ReadContext fills rec [RecordLen] with record i and returns its payload, a subslice of rec. It downloads the block if
// necessary, until ctx is done. Errors name the file and the corrupt block.
func (r *Reader) ReadContext(ctx context.Context, i int, rec []byte) (payload []byte, err error) {
	if i < 0 || i >= r.index.Records || len(rec) != r.index.Record {
		panic(fmt.Sprintf("pack: record %d of %d into %d bytes, want %d", i, r.index.Records, len(rec), r.index.Record))
	}
	rec = rec[:r.index.span(i, 1)]
	if !r.store.record(i, rec) {
		if err := r.readUnverified(ctx, i, rec); err != nil {
			return nil, err
		}
	}
	return rec[idSize:], r.checkID(i, rec)
}

// readUnverified verifies the block of record i, downloading it if necessary, and copies the record. Only one goroutine at a time
// does this for a given block.
func (r *Reader) readUnverified(ctx context.Context, i int, rec []byte) error {
	b := i / r.index.PerBlock
	for {
		others := r.locks.begin(b)
		if others == nil {
			defer r.locks.end(b)
			return r.copyRecord(ctx, b, i, rec)
		}
		select {
		case <-others:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if r.store.record(i, rec) {
			return nil
		}
	}
}

// copyRecord loads block b and copies record i.
func (r *Reader) copyRecord(ctx context.Context, b, i int, rec []byte) error {
	buf := r.blocks.Get().(*[]byte)
	defer r.blocks.Put(buf)
	block := (*buf)[:r.index.blockBytes(b)]
	if err := r.load(ctx, b, block); err != nil {
		return err
	}
	copy(rec, block[r.index.inBlock(i):])
	return nil
}

// load fills block with block b from the store, or from the source if the local copy is missing or corrupt.
func (r *Reader) load(ctx context.Context, b int, block []byte) error {
	err := r.store.block(b, block)
	if err == nil || r.from == nil {
		return err
	}
	return r.download(ctx, b, block)
}

// check returns an error if the SHA-256 of block b does not match the index.
func (x *Index) check(b int, block []byte) error {
	if Sum(sha256.Sum256(block)) == x.Blocks[b] {
		return nil
	}
	return &corruptError{b}
}

// corruptError reports a checksum mismatch in a block.
type corruptError struct{ block int }

func (e *corruptError) Error() string {
	return fmt.Sprintf("block %d is corrupt: its SHA-256 does not match the index", e.block)
}

// Verify checks every block. If progress is not nil, it is called after each block with the verified and the total number of
// bytes.
func (r *Reader) Verify(ctx context.Context, progress func(done, total int64)) error {
	block := make([]byte, r.index.longestBlock())
	total := r.index.span(0, r.index.Records)
	var done int64
	for b := range r.index.Blocks {
		if err := ctx.Err(); err != nil {
			return err
		}
		part := block[:r.index.blockBytes(b)]
		if err := r.load(ctx, b, part); err != nil {
			return err
		}
		done += int64(len(part))
		if progress != nil {
			progress(done, total)
		}
	}
	return nil
}

// Each calls use for the records [lo, hi) in order. The payload is valid until use returns. Each reads and verifies whole blocks,
// which avoids a system call per record, and loads the next block while use processes the current one.
func (r *Reader) Each(ctx context.Context, lo, hi int, use func(i int, payload []byte) error) error {
	if lo < 0 || hi > r.index.Records {
		panic(fmt.Sprintf("pack: records [%d, %d) of %d", lo, hi, r.index.Records))
	}
	type loaded struct {
		buf *[]byte
		err error
	}
	x := r.index
	first, end := lo/x.PerBlock, (hi+x.PerBlock-1)/x.PerBlock
	ahead := make(chan loaded, 2)
	ctx, stop := context.WithCancel(ctx)
	var loader sync.WaitGroup
	defer loader.Wait()
	defer stop()
	loader.Go(func() {
		defer close(ahead)
		for b := first; b < end && ctx.Err() == nil; b++ {
			buf := r.blocks.Get().(*[]byte)
			select {
			case ahead <- loaded{buf, r.load(ctx, b, (*buf)[:x.blockBytes(b)])}:
			case <-ctx.Done():
			}
		}
	})
	for b := first; b < end; b++ {
		next := <-ahead
		if err := cmp.Or(ctx.Err(), next.err); err != nil {
			return err
		}
		part := (*next.buf)[:x.blockBytes(b)]
		begin := b * x.PerBlock
		for i := max(lo, begin); i < min(hi, begin+x.blockRecords(b)); i++ {
			rec := part[x.span(begin, i-begin):][:x.span(i, 1)]
			if err := r.checkID(i, rec); err != nil {
				return err
			}
			if err := use(i, rec[idSize:]); err != nil {
				return err
			}
		}
		r.blocks.Put(next.buf)
	}
	return nil
}

// checkID returns an error if the id of record i does not match the index.
func (r *Reader) checkID(i int, rec []byte) error {
	if got, want := binary.LittleEndian.Uint64(rec), r.ID(i); got != want {
		return fmt.Errorf("%s: record %d has id %d, but the index lists id %d", r.dir, i, got, want)
	}
	return nil
}

// Close closes the files and cancels downloads. Later reads fail.
func (r *Reader) Close() error {
	if r.from != nil {
		r.from.stop()
	}
	if r.store == nil {
		return nil
	}
	return r.store.close()
}

// locks lets one goroutine at a time work on a block.
type locks struct {
	mu sync.Mutex
	at map[int]chan struct{}
}

// begin locks block b. If it is locked, begin returns a channel that is closed when it is free.
func (l *locks) begin(b int) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if busy, ok := l.at[b]; ok {
		return busy
	}
	if l.at == nil {
		l.at = map[int]chan struct{}{}
	}
	l.at[b] = make(chan struct{})
	return nil
}

func (l *locks) end(b int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.at[b])
	delete(l.at, b)
}
