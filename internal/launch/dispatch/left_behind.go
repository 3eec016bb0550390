package dispatch

import (
	"context"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
)

// The nodes drop a frozen or cut-off machine within a second, but its connection ends only much later. The checkpoints
// of a feed and the states of epochs must not wait for it meanwhile. So a machine is left behind once it is silent and
// another one reports a later view. Silence alone would also be that of a slow link.

// leftBehindAfter is how long such a machine has not answered a poll.
const leftBehindAfter = 1500 * time.Millisecond

var errLeftBehind = fmt.Errorf("%w: the other machines continue without it", pipe.ErrLost)

// A presence says whether a machine is left behind. It belongs to the goroutine that owns the client.
type presence struct {
	heard      time.Time
	generation uint64          // of its node's view; 0 if it has none
	current    context.Context // ends when the machine is left behind
	leave      context.CancelFunc
}

// hear records a report.
func (p *presence) hear(now time.Time, r host.Report) {
	if p.current == nil || p.isLeftBehind() {
		p.current, p.leave = context.WithCancel(context.Background())
	}
	p.heard, p.generation = now, 0
	if r.Phase == host.Running && r.Progress != nil {
		p.generation = r.Progress.Generation
	}
}

// compare leaves the machine behind if another one, which has just reported, continues without it.
func (p *presence) compare(other *presence) {
	if 0 < p.generation && p.generation < other.generation && other.heard.Sub(p.heard) >= leftBehindAfter {
		p.leave()
	}
}

func (p *presence) isLeftBehind() bool { return p.current != nil && p.current.Err() != nil }

// guard returns a peer whose calls fail once the machine is left behind.
func (p *presence) guard(peer host.Peer) host.Peer {
	current := p.current
	if current == nil { // it has not reported yet
		return peer
	}
	return func(ctx context.Context, r pipe.Request) ([]byte, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(current, func() { cancel(errLeftBehind) })()
		return peer(ctx, r)
	}
}
