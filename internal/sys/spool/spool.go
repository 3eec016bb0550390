// Package spool writes to a stream whose reader may stall, such as a pager or a sleeping SSH client, without stalling the writer.
package spool

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

const (
	// patience is how long a Write waits for a stream that has kept up so far. Waiting keeps its output in order with
	// other streams, and gets it written before a crash.
	patience = 20 * time.Millisecond
	// capacity is the number of pending bytes beyond which the oldest writes are dropped. The newest write, such as a
	// result, is never dropped.
	capacity = 1 << 20
)

// A Writer queues what its stream does not accept at once. It is safe for concurrent use.
type Writer struct {
	to     io.Writer
	notice func(lines int) []byte

	mu      sync.Mutex
	queue   [][]byte
	bytes   int           // in queue
	dropped int           // lines before queue[0]
	err     error         // the stream's error, until a call has returned it
	drained chan struct{} // closed when the queue is written; nil while the queue is empty
}

// New returns a Writer for a stream. notice returns what the stream gets in place of some lines that were dropped.
func New(to io.Writer, notice func(lines int) []byte) *Writer { return &Writer{to: to, notice: notice} }

// Write implements io.Writer. It may return the error of an earlier call.
func (w *Writer) Write(b []byte) (int, error) {
	if drained := w.add(bytes.Clone(b)); drained != nil {
		notify.Wait(context.Background(), drained, patience)
	}
	if err := w.takeError(); err != nil {
		return 0, err
	}
	return len(b), nil
}

// add queues b. If the stream was idle, it returns a channel that is closed when the stream is idle again.
func (w *Writer) add(b []byte) (drained chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.bytes > capacity {
		w.dropped += bytes.Count(w.pop(), []byte("\n"))
	}
	w.queue, w.bytes = append(w.queue, b), w.bytes+len(b)
	if w.drained != nil {
		return nil
	}
	w.drained = make(chan struct{})
	go w.drain()
	return w.drained
}

func (w *Writer) pop() []byte {
	b := w.queue[0]
	w.queue[0] = nil
	w.queue, w.bytes = w.queue[1:], w.bytes-len(b)
	return b
}

// drain writes until the queue is empty.
func (w *Writer) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 {
		b, dropped := w.pop(), w.dropped
		w.dropped = 0
		w.mu.Unlock()
		if dropped > 0 {
			b = append(w.notice(dropped), b...)
		}
		_, err := w.to.Write(b)
		w.mu.Lock()
		if err != nil {
			w.err = err
		}
	}
	close(w.drained)
	w.drained = nil
}

func (w *Writer) takeError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.err
	w.err = nil
	return err
}

// Flush waits until the queue is written, or for the timeout unless that is 0. It returns an error of the stream that
// no Write has returned.
func (w *Writer) Flush(timeout time.Duration) error {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained != nil {
		notify.Wait(context.Background(), drained, timeout)
	}
	return w.takeError()
}
