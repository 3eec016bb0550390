// Package feed reads lines from a writer that may wait for their answers before it writes more.
package feed

import (
	"bufio"
	"bytes"
	"io"
	"time"
)

// Head returns the next n bytes without consuming them. It returns fewer instead of waiting at the end of a line with
// content. An error recurs when b is read.
func Head(b *bufio.Reader, n int) []byte {
	const noContent = "\ufeff \t\r\n["
	for least := 1; ; {
		_, err := b.Peek(least)
		head, _ := b.Peek(min(n, b.Buffered()))
		if err != nil || len(head) == n || endsLine(head) && len(bytes.TrimLeft(head, noContent)) > 0 {
			return head
		}
		least = len(head) + 1
	}
}

func endsLine(text []byte) bool { return bytes.HasSuffix(text, []byte{'\n'}) }

// patience is the silence after which a writer is assumed to wait. The format of a table is detected in its first
// block, which must not end early only because the writer was descheduled.
const patience = 200 * time.Millisecond

// A Reader notices when its writer pauses at the end of a line.
type Reader struct {
	in    io.Reader
	flush func() error

	atLineEnd bool
	hasWaited bool // the writer has paused before, so that it is answered without delay

	pending chan chunk // delivers the read that Paused has begun, if any
	ahead   chunk      // the rest of that read
	buffer  [4 << 10]byte
}

type chunk struct {
	text []byte
	err  error
}

// NewReader returns a reader that calls flush before it waits for a writer that has paused. If the reader is abandoned
// in a pause, one read of in may remain pending.
func NewReader(in io.Reader, flush func() error) *Reader { return &Reader{in: in, flush: flush} }

// Paused reports whether the writer may be waiting for answers to all that has been read.
func (r *Reader) Paused() bool {
	if !r.atLineEnd || len(r.ahead.text) > 0 || r.ahead.err != nil {
		return false
	}
	if r.hasWaited {
		return true
	}
	next := make(chan chunk, 1)
	go func() { // no portable call tells whether a read would block
		n, err := r.in.Read(r.buffer[:])
		next <- chunk{r.buffer[:n], err}
	}()
	select {
	case r.ahead = <-next:
	case <-time.After(patience):
		r.pending, r.hasWaited = next, true
	}
	return r.hasWaited
}

// Read implements [io.Reader]. It also returns the error of flush.
func (r *Reader) Read(p []byte) (n int, err error) {
	if r.Paused() {
		if err := r.flush(); err != nil {
			return 0, err
		}
	}
	if r.pending != nil {
		r.ahead, r.pending = <-r.pending, nil
	}
	switch {
	case len(r.ahead.text) > 0:
		n = copy(p, r.ahead.text)
		r.ahead.text = r.ahead.text[n:]
	case r.ahead.err != nil:
		err = r.ahead.err
	default:
		n, err = r.in.Read(p)
	}
	r.atLineEnd = err == nil && endsLine(p[:n])
	return n, err
}
