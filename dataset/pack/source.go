package pack

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Source has the files of a pack, or some of them. Callers pass a check of the content, so a
// source need not be trusted, and one that asks several servers can try the next.
type Source interface {
	// String names the source in errors.
	String() string
	// Whole returns a file of at most limit bytes that passes check. The error is
	// fs.ErrNotExist if there is no such file.
	Whole(ctx context.Context, name string, limit int64, check func(text []byte) error) ([]byte, error)
	// Part fills dst with the bytes of a file from off on. It returns their number n,
	// which may be less than len(dst), after they have passed check.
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

// Keep says where fetched blocks are kept, and how many.
type Keep struct {
	// Dir is created if it is missing. Several processes may share it if Bytes is 0.
	Dir string
	// Bytes is the limit of the kept blocks. 0 keeps all in the format of a pack, so that
	// Dir is a complete pack when every record has been read.
	Bytes int64
	// Warn is called if a block could not be kept. If it is nil, the read fails.
	Warn func(error)
}

// cacheName is the file of a limited number of blocks.
const cacheName = "blocks"

// origin fetches the blocks that are not local.
type origin struct {
	src  Source
	life context.Context // cancelled by Close
	stop context.CancelFunc
	warn func(error)
	runs sync.Pool // *[]byte of runBytes, or one block
}

// OpenFrom opens the pack in src whose index has the digest want. It keeps the blocks that it
// fetches.
func OpenFrom(ctx context.Context, src Source, want Sum, keep Keep) (*Reader, error) {
	if err := os.MkdirAll(keep.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	text, err := kept(ctx, src, keep.Dir, IndexName, want, maxIndexBytes)
	if err != nil {
		return nil, fmt.Errorf("pack: %w", err)
	}
	r, err := newReader(keep.Dir, text)
	if err != nil {
		return nil, err
	}
	r.fetchFrom(ctx, src, keep)
	err = r.readColumns(func(name string, want Sum, limit int64) ([]byte, error) {
		return kept(ctx, src, keep.Dir, name, want, limit)
	})
	if err = errors.Join(err, r.makeStore(keep)); err != nil {
		return nil, errors.Join(fmt.Errorf("pack: %w", err), r.Close())
	}
	return r, nil
}

// fetchFrom sets the source of missing blocks.
func (r *Reader) fetchFrom(ctx context.Context, src Source, keep Keep) {
	r.from = &origin{src: src, warn: keep.Warn}
	r.from.life, r.from.stop = context.WithCancel(context.WithoutCancel(ctx))
	size := max(runBytes, r.index.blockBytes(0))
	r.from.runs.New = func() any {
		b := make([]byte, size)
		return &b
	}
}

func (r *Reader) makeStore(keep Keep) error {
	if keep.Bytes == 0 {
		files := newShards(r)
		r.store = files
		return files.create()
	}
	s, err := openBlockCache(filepath.Join(keep.Dir, cacheName), r.index, keep.Bytes)
	if err == nil {
		r.store = s
	}
	return err
}

// kept returns a small file from dir, or from src, and then keeps it in dir.
func kept(ctx context.Context, src Source, dir, name string, want Sum, limit int64) ([]byte, error) {
	path := filepath.Join(dir, name)
	if text, err := readFile(path, limit); err == nil && Sum(sha256.Sum256(text)) == want {
		return text, nil
	}
	text, err := src.Whole(ctx, name, limit, func(text []byte) error {
		if got := Sum(sha256.Sum256(text)); got != want {
			return fmt.Errorf("SHA-256 is %v, want %v", got, want)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%v: %s: %w", src, name, err)
	}
	return text, ReplaceFile(path, text)
}

// ReplaceFile writes a small file, which appears complete or not at all.
func ReplaceFile(path string, text []byte) error { return files.Replace(path, text) }

// runBytes is the limit of adjacent blocks that are fetched together: a request costs as much
// as some tens of kilobytes.
const runBytes = 1 << 20

// fetch fills block with block b from the source, and keeps it. It also fetches the next blocks
// if there is room for them.
func (r *Reader) fetch(ctx context.Context, b int, block []byte) error {
	f := r.from
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(f.life, func() { cancel(context.Cause(f.life)) })()
	buf := f.runs.Get().(*[]byte)
	defer f.runs.Put(buf)
	s, off := r.index.place(b * r.index.PerBlock)
	dst := (*buf)[:r.runLength(b)]
	n, err := f.src.Part(ctx, shardName(s), off, dst, func(n int) error {
		if n < len(block) {
			return fmt.Errorf("%d of %d bytes", n, len(block))
		}
		return r.index.check(b, dst[:len(block)])
	})
	if err != nil {
		if !errors.As(err, new(*damagedError)) {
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

// runLength returns the number of bytes to fetch from block b on.
func (r *Reader) runLength(b int) int {
	n := r.index.blockBytes(b)
	for next := b + 1; next < r.index.blockEnd(b) && n+r.index.blockBytes(next) <= runBytes && r.store.lacks(next); next++ {
		n += r.index.blockBytes(next)
	}
	return n
}

// keepRest keeps the blocks that were fetched after block b, up to the first damaged one.
func (r *Reader) keepRest(b int, run []byte) error {
	for len(run) > r.index.blockBytes(b) {
		run = run[r.index.blockBytes(b):]
		b++
		n := r.index.blockBytes(b)
		if n > len(run) || r.index.check(b, run[:n]) != nil {
			return nil // an error only when it is read
		}
		if err := r.store.keep(b, run[:n]); err != nil {
			return err
		}
	}
	return nil
}

// HTTP is a Source on a web server that supports range requests.
type HTTP struct {
	Base    string        // URL of the directory
	Client  *http.Client  // nil is http.DefaultClient
	Timeout time.Duration // for one attempt at one block; 0 is a minute
	Retry   time.Duration // pause before the second attempt, doubled for each further one; 0 is 200 ms
}

// attempts is the number of times that a failing request is made.
const attempts = 4

// finalError is an error after which a request is not repeated.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

func final(err error) error {
	if err == nil {
		return nil
	}
	return finalError{err}
}

func (h *HTTP) String() string { return strings.TrimSuffix(h.Base, "/") }

// Whole implements Source.
func (h *HTTP) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) (text []byte, err error) {
	err = h.try(ctx, name, "", func(resp *http.Response) error {
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("the server answered %s, want 200 OK", resp.Status)
		}
		text, err = io.ReadAll(io.LimitReader(resp.Body, limit+1))
		if err == nil && int64(len(text)) > limit {
			return finalError{fmt.Errorf("more than %d bytes", limit)}
		}
		if err == nil {
			err = final(check(text))
		}
		return err
	})
	return text, err
}

// Part implements Source.
func (h *HTTP) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	last := off + int64(len(dst)) - 1
	return len(dst), h.try(ctx, name, fmt.Sprintf("bytes=%d-%d", off, last), func(resp *http.Response) error {
		if resp.StatusCode == http.StatusOK {
			return finalError{errors.New("the server answered with the whole file, want one that supports range requests")}
		}
		if resp.StatusCode != http.StatusPartialContent {
			return fmt.Errorf("the server answered %s, want 206 Partial Content", resp.Status)
		}
		n, err := io.ReadFull(resp.Body, dst)
		if err != nil {
			return fmt.Errorf("after %d of %d bytes: %w", n, len(dst), err)
		}
		return final(check(n))
	})
}

// try repeats a request until use accepts the answer.
func (h *HTTP) try(ctx context.Context, name, span string, use func(*http.Response) error) error {
	pause := h.Retry
	if pause == 0 {
		pause = 200 * time.Millisecond
	}
	for n := 1; ; n++ {
		err := h.once(ctx, name, span, use)
		if err == nil || ctx.Err() != nil || n == attempts || errors.As(err, new(finalError)) {
			return err
		}
		wait := time.NewTimer(pause)
		select {
		case <-wait.C:
		case <-ctx.Done():
			wait.Stop()
		}
		pause *= 2
	}
}

func (h *HTTP) once(ctx context.Context, name, span string, use func(*http.Response) error) error {
	limit, client := h.Timeout, h.Client
	if limit == 0 {
		limit = time.Minute
	}
	if client == nil {
		client = http.DefaultClient
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, h.String()+"/"+name, nil)
	if err != nil {
		return finalError{err}
	}
	req.Header.Set("Accept-Encoding", "identity") // offsets refer to the uncompressed file
	if span != "" {
		req.Header.Set("Range", span)
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() // only read from
	if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusGone {
		return finalError{fmt.Errorf("the server answered %s: %w", resp.Status, os.ErrNotExist)}
	}
	if resp.StatusCode/100 == 4 && resp.StatusCode != http.StatusTooManyRequests {
		return finalError{fmt.Errorf("the server answered %s", resp.Status)}
	}
	return use(resp)
}
