package pack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Source provides some or all of the files of a pack. Callers pass a function that validates the content, so a source need not be
// trusted, and a source backed by several servers can fail over to the next.
type Source interface {
	// String names the source in errors.
	String() string
	// Whole returns a file of at most limit bytes that passes check. The error is
	// fs.ErrNotExist if there is no such file.
	Whole(ctx context.Context, name string, limit int64, check func(text []byte) error) ([]byte, error)
	// Part fills dst with the bytes of a file starting at off. It returns the number of bytes n, which may be less than len(dst),
	// once they have passed check.
	Part(ctx context.Context, name string, off int64, dst []byte, check func(n int) error) (n int, err error)
}

// Sub returns the source of the files in a directory of src.
func Sub(src Source, dir string) Source { return &sub{src, dir} }

type sub struct {
	src Source
	dir string
}

func (s *sub) String() string { return s.src.String() + "/" + s.dir }

func (s *sub) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) ([]byte, error) {
	return s.src.Whole(ctx, s.dir+"/"+name, limit, check)
}

func (s *sub) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	return s.src.Part(ctx, s.dir+"/"+name, off, dst, check)
}

// Keep configures the local cache of downloaded blocks.
type Keep struct {
	// Dir is created if it is missing. Several processes may share it if Bytes is 0.
	Dir string
	// Bytes is the size limit of the cache. With 0, all blocks are cached in the pack format, so Dir is a complete pack once every
	// record has been read.
	Bytes int64
	// Warn is called if a block could not be cached. If it is nil, the read fails instead.
	Warn func(error)
}

// cacheName is the file name of a size-limited cache.
const cacheName = "blocks"

// origin downloads the blocks that are not local.
type origin struct {
	src  Source
	life context.Context // cancelled by Close
	stop context.CancelFunc
	warn func(error)
	runs *sync.Pool // *[]byte of runBytes, or one block
}

// OpenFrom opens the pack in src whose index has the digest want. It caches the blocks that it downloads.
func OpenFrom(ctx context.Context, src Source, want Sum, keep Keep) (*Reader, error) {
	if err := files.MkdirPrivate(keep.Dir); err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	text, err := cachedFile(ctx, src, keep.Dir, IndexName, want, maxIndexBytes)
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	r, err := newReader(keep.Dir, text)
	if err != nil {
		return nil, err
	}
	err = r.readColumns(func(name string, want Sum, limit int64) ([]byte, error) {
		return cachedFile(ctx, src, keep.Dir, name, want, limit)
	})
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	r.from = &origin{src: src, warn: keep.Warn, runs: newBuffers(max(runBytes, r.index.longestBlock()))}
	r.from.life, r.from.stop = context.WithCancel(context.WithoutCancel(ctx))
	if err := r.makeStore(keep); err != nil {
		return nil, errors.Join(fmt.Errorf("pack: %w", err), r.Close())
	}
	return r, nil
}

func (r *Reader) makeStore(keep Keep) error {
	if keep.Bytes == 0 {
		files := newShards(r)
		r.store = files
		return files.open(os.O_RDWR|os.O_CREATE, formatShard)
	}
	s, err := openBlockCache(filepath.Join(keep.Dir, cacheName), r.index, keep.Bytes)
	if err == nil {
		r.store = s
	}
	return err
}

// cachedFile returns a small file from dir, downloading it from src first if necessary.
func cachedFile(ctx context.Context, src Source, dir, name string, want Sum, limit int64) ([]byte, error) {
	path := filepath.Join(dir, name)
	if text, err := files.ReadRegular(path, limit); err == nil && want.check(text) == nil {
		return text, nil
	}
	text, err := src.Whole(ctx, name, limit, want.check)
	if err != nil {
		return nil, fmt.Errorf("%v: %s: %w", src, name, err)
	}
	return text, ReplaceFile(path, text)
}

// ReplaceFile writes a small file atomically.
func ReplaceFile(path string, text []byte) error { return files.Replace(path, text) }

// runBytes is the maximum size of adjacent blocks downloaded in one request. A request costs as much as transferring some tens of
// kilobytes.
const runBytes = 1 << 20

// download fills block with block b from the source, and caches it. It also downloads the following blocks if the cache has room
// for them.
func (r *Reader) download(ctx context.Context, b int, block []byte) error {
	f := r.from
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.life, func() { cancel(context.Cause(f.life)) })()
	buf := f.runs.Get().(*[]byte)
	defer f.runs.Put(buf)
	s, off := r.index.place(b * r.index.PerBlock)
	end, length := r.claimRun(b)
	defer r.releaseRun(b, end)
	dst := (*buf)[:length]
	n, err := f.src.Part(ctx, shardName(s), off, dst, func(n int) error {
		if n < len(block) {
			return fmt.Errorf("%d of %d bytes", n, len(block))
		}
		return r.index.check(b, dst[:len(block)])
	})
	if err != nil {
		if !errors.As(err, new(*corruptError)) {
			err = fmt.Errorf("block %d: %w", b, err)
		}
		return fmt.Errorf("%v: %s: offset %d: %w", f.src, shardName(s), off, err)
	}
	copy(block, dst)
	if err = r.store.keep(b, block); err == nil {
		err = r.keepRest(b, dst[:n])
	}
	if err != nil && f.warn != nil {
		f.warn(err)
		return nil
	}
	return err
}

// claimRun returns the end of the blocks to download, starting at block b, and their length in bytes. It locks those
// after b, so that no other goroutine downloads them too.
func (r *Reader) claimRun(b int) (end, length int) {
	length = r.index.blockBytes(b)
	for end = b + 1; end < r.index.blockEnd(b) && length+r.index.blockBytes(end) <= runBytes; end++ {
		if !r.readsAhead(end-1) || r.locks.begin(end) != nil {
			break
		}
		length += r.index.blockBytes(end)
	}
	return end, length
}

// releaseRun unlocks what claimRun has locked.
func (r *Reader) releaseRun(b, end int) {
	for next := b + 1; next < end; next++ {
		r.locks.end(next)
	}
}

// keepRest caches the blocks that were downloaded after block b, up to the first corrupt one.
func (r *Reader) keepRest(b int, run []byte) error {
	for len(run) > r.index.blockBytes(b) {
		run = run[r.index.blockBytes(b):]
		b++
		n := r.index.blockBytes(b)
		if n > len(run) || r.index.check(b, run[:n]) != nil {
			return nil // reported only when the block is read
		}
		if err := r.store.keep(b, run[:n]); err != nil {
			return err
		}
	}
	return nil
}

// Fetch downloads all blocks that are not local, so that the pack no longer needs its source. Records can be read meanwhile. Fetch
// fails at once if the cache is too small for the pack.
func (r *Reader) Fetch(ctx context.Context) error {
	if c, limited := r.store.(*blockCache); limited && len(c.owner) < len(r.index.Blocks) {
		return fmt.Errorf("the cache has room for %d of %d bytes", int64(len(c.owner))*c.size, int64(len(r.index.Blocks))*c.size)
	}
	if err := r.Verify(ctx, nil); err != nil {
		return err
	}
	for b := range r.index.Blocks {
		if r.store.wants(b) { // Keep.Warn has received the cause
			return errors.New("not all blocks could be written to the cache")
		}
	}
	return nil
}
