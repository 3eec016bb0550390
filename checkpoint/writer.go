package checkpoint

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// WriterConfig configures a Writer.
type WriterConfig struct {
	Store *Store
	Keep  int // as in Policy; 0 keeps all

	// Prepare is optional. It is called on the writer's goroutine before any snapshot is written, and Close waits for it.
	Prepare func()

	// Done is called with the result for each snapshot that Submit accepted and did not return, in order, on the writer's goroutine.
	// It should return quickly and must not call Close.
	Done func(Result)
}

// Result is the outcome of saving a snapshot.
type Result struct {
	Snapshot *Snapshot // owned by the caller again
	Saved    Saved     // zero if Err is set
	Err      error     // why it was not saved
	Took     time.Duration

	Pruned   []string // paths of older checkpoints that were removed
	PruneErr error    // why pruning, or sweeping up after other processes, failed
}

// Writer saves snapshots in the background, one at a time. At most one is pending: if snapshots arrive faster than the disk can write
// them, older ones are dropped.
//
//	Submit ──► pending (0 or 1) ──► Save, Prune ──► Done
//	   │            │
//	   ◄── replaced ┘
type Writer struct {
	cfg  WriterConfig
	gone chan struct{} // closed when the goroutine has exited

	mu      sync.Mutex
	wake    sync.Cond // pending or closed has changed
	pending *Snapshot
	writing *Snapshot
	closed  bool
	giveUp  error // why pending must not be written; usually nil
}

// NewWriter starts a writer. Close stops it.
func NewWriter(cfg WriterConfig) *Writer {
	if cfg.Store == nil || cfg.Done == nil {
		panic("checkpoint: WriterConfig.Store and Done are required")
	}
	w := &Writer{cfg: cfg, gone: make(chan struct{})}
	w.wake.L = &w.mu
	go w.run()
	return w
}

// Submit passes a snapshot to the writer without copying it and returns immediately. The writer owns the snapshot until it is passed
// to Done or returned by Submit, which happens if a newer one replaces it before it is written, or immediately if the writer is
// closed.
func (w *Writer) Submit(s *Snapshot) (replaced *Snapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return s
	}
	replaced, w.pending = w.pending, s
	w.wake.Signal()
	return replaced
}

// Close stops accepting snapshots and waits until the accepted ones are written and the goroutine has exited. If ctx is done first,
// the pending snapshot is dropped and the error says what is unfinished. A blocked write can't be interrupted: the goroutine exits
// once it returns. Close may be called again to wait for that.
func (w *Writer) Close(ctx context.Context) error {
	w.mu.Lock()
	w.closed = true
	w.wake.Signal()
	w.mu.Unlock()
	select {
	case <-w.gone:
		return nil
	case <-ctx.Done():
		return w.interrupt(ctx.Err())
	}
}

// interrupt drops the pending snapshot and returns an error that says what is unfinished.
func (w *Writer) interrupt(cause error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.giveUp = cause
	err := fmt.Errorf("checkpoint: close: %w", cause)
	if w.pending != nil {
		err = fmt.Errorf("%w; state version %d was not written", err, w.pending.Transition)
	}
	if w.writing != nil {
		err = fmt.Errorf("%w; state version %d is still being written", err, w.writing.Transition)
	}
	return err
}

// run is the writer's goroutine. It first sweeps the leftovers of dead processes, which may use a lot of disk space.
func (w *Writer) run() {
	defer close(w.gone)
	swept := w.cfg.Store.Sweep()
	if w.cfg.Prepare != nil {
		w.cfg.Prepare()
	}
	for {
		s, giveUp := w.next()
		if s == nil {
			return
		}
		r := Result{Snapshot: s, Err: giveUp}
		if giveUp == nil {
			r = w.write(s)
		}
		if r.PruneErr == nil {
			r.PruneErr = swept
		}
		swept = nil
		w.cfg.Done(r)
	}
}

// next waits for a snapshot and returns nil if there will be no more. If giveUp is not nil, the snapshot must not be written.
func (w *Writer) next() (s *Snapshot, giveUp error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writing = nil
	for w.pending == nil && !w.closed {
		w.wake.Wait()
	}
	w.writing, w.pending = w.pending, nil
	return w.writing, w.giveUp
}

func (w *Writer) write(s *Snapshot) Result {
	start := time.Now()
	r := WriteOne(w.cfg.Store, w.cfg.Keep, s)
	r.Took = time.Since(start)
	return r
}

// WriteOne saves a snapshot and prunes older ones as a Writer does, but in the calling goroutine. Took is zero.
func WriteOne(store *Store, keep int, s *Snapshot) Result {
	r := Result{Snapshot: s}
	r.Saved, r.Err = store.put(s)
	if r.Err == nil {
		r.Pruned, r.PruneErr = store.Prune(s.Trajectory, s.Transition, keep)
	}
	return r
}
