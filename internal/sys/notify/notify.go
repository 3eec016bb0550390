// Package notify wakes goroutines that wait for a change of shared state. A notification carries no data, and never blocks the sender.
package notify

import (
	"context"
	"sync"
	"time"
)

// Signal wakes one goroutine, which receives from it. Signals that arrive while that goroutine is busy count as one.
type Signal chan struct{}

// NewSignal returns a Signal that has not been sent.
func NewSignal() Signal { return make(Signal, 1) }

// Send wakes the receiver.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Broadcast wakes any number of goroutines. To miss no change, a goroutine calls Next before it reads the state, or under the same lock.
// The zero value is ready for use.
type Broadcast struct {
	mu   sync.Mutex
	next chan struct{} // nil while nobody waits
}

// Next returns a channel that the next call of Send closes.
func (b *Broadcast) Next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Send wakes all goroutines that wait.
func (b *Broadcast) Send() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}

// Wait waits for a notification, at most for the timeout, and reports whether ctx is still live. A nil channel only waits for the
// timeout, and a timeout of 0 is none.
func Wait(ctx context.Context, woken <-chan struct{}, timeout time.Duration) bool {
	var expired <-chan time.Time
	if timeout > 0 {
		expired = time.After(timeout)
	}
	select {
	case <-woken:
	case <-expired:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Closed reports whether a channel is closed to which nothing is ever sent.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
