package swarm

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/big"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Config connects a copy to the other nodes.
type Config struct {
	// Index returns the index of the run's initial state. It may wait until a member is there.
	Index func(context.Context) ([]byte, error)
	// Peers returns the addresses of the other nodes, with or without pieces.
	Peers func() []string
	// Get returns at most PieceBytes of what State.Answer returns on the node at addr.
	Get func(ctx context.Context, addr, name string, i int64) ([]byte, error)
	// Progress is called after each piece, one call at a time, with the bytes that were copied and those that were missing at first.
	Progress func(done, total int64)

	Cache Cache
	Log   *slog.Logger
}

const (
	workers     = 8                      // pieces that are requested or verified at a time
	perPeer     = 2                      // concurrent requests to one node
	minRequests = 4                      // to all nodes, however few: fewer leave gaps on a fast link
	idlePause   = 100 * time.Millisecond // until a node that had no new piece is asked again
	errorPause  = time.Second            // likewise after an error
	stallLimit  = 5 * time.Second        // without a piece, until the index is read again
)

// copier is a call of Copy. State.mu guards its fields.
type copier struct {
	*State
	Config
	peers       map[string]*peer // by address
	claimed     big.Int          // the pieces that are there or requested
	done, total int64
	changed     notify.Broadcast // a request has ended
	warnOnce    sync.Once        // that the cache can't be written
}

// peer is what is known about another node.
type peer struct {
	addr    string
	have    *big.Int  // its last bitmap, which is replaced and never modified
	busy    int       // requests in flight
	retryAt time.Time // it is not asked before
}

// Copy fills the missing pieces and returns the snapshot. It waits for nodes that have them, and fails if Index does or has changed.
func (s *State) Copy(ctx context.Context, cfg Config) (*checkpoint.Snapshot, error) {
	c := &copier{State: s, Config: cfg, peers: map[string]*peer{}}
	c.loadCached()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	complete, completed := context.WithCancel(ctx)
	defer completed()
	for range workers {
		running.Go(func() {
			if c.work(ctx) {
				completed()
			}
		})
	}
	for before := int64(0); ; {
		notify.Wait(complete, nil, stallLimit)
		s.mu.Lock()
		done := c.done
		s.mu.Unlock()
		switch {
		case done == c.total:
			return s.snap, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case done > before:
			before = done
			continue
		}
		switch index, err := c.Index(complete); {
		case err != nil && complete.Err() == nil:
			return nil, err
		case err == nil && !bytes.Equal(index, s.index):
			return nil, errors.New("the other nodes have changed to a different initial state while it was copied; restart this node to retry")
		}
	}
}

// work copies pieces until all are there, which it reports, or ctx ends.
func (c *copier) work(ctx context.Context) bool {
	for ctx.Err() == nil {
		changed := c.changed.Next()
		p, complete := c.choosePeer(c.Peers())
		switch {
		case complete:
			return true
		case p == nil:
			notify.Wait(ctx, changed, idlePause)
			continue
		}
		c.copyFrom(ctx, p)
	}
	return false
}

// choosePeer reserves a request to one of the nodes, or returns nil if none may be asked.
func (c *copier) choosePeer(addrs []string) (_ *peer, complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done == c.total {
		return nil, true
	}
	for _, i := range rand.Perm(len(addrs)) {
		p := c.peers[addrs[i]]
		if p == nil {
			p = &peer{addr: addrs[i], have: new(big.Int)}
			c.peers[p.addr] = p
		}
		if p.busy < max(perPeer, minRequests/len(addrs)) && !time.Now().Before(p.retryAt) {
			p.busy++
			return p, false
		}
	}
	return nil, false
}

// release ends the request that choosePeer has reserved. The node is not asked again during the pause.
func (c *copier) release(p *peer, pause time.Duration) {
	c.mu.Lock()
	p.busy--
	if pause > 0 {
		p.retryAt = time.Now().Add(pause)
	}
	c.mu.Unlock()
	c.changed.Send()
}

// copyFrom copies a piece from a node. It releases the node before it verifies and stores the piece: concurrent requests share a
// connection and end together, so the link would be idle meanwhile.
func (c *copier) copyFrom(ctx context.Context, p *peer) {
	i := c.claim(p, c.bitmapOf(ctx, p))
	if i < 0 {
		c.release(p, idlePause)
		return
	}
	b, err := c.Get(ctx, p.addr, c.pieceName(), int64(i))
	if err != nil {
		c.release(p, errorPause)
	} else {
		c.release(p, 0)
	}
	ok := err == nil && c.pieces[i].fill(b)
	switch {
	case ok:
		c.keep(c.pieces[i], b)
	case err == nil:
		c.Log.Warn("a node sent a corrupt piece of the model; asking another one", "addr", p.addr)
	default:
		c.Log.Debug("reading a piece of the model failed", "addr", p.addr, "error", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ok {
		c.claimed.SetBit(&c.claimed, i, 0)
		p.have = new(big.Int) // it may have restarted
		p.retryAt = time.Now().Add(errorPause)
		return
	}
	c.have.SetBit(&c.have, i, 1)
	c.done += c.pieces[i].size()
	c.Progress(c.done, c.total)
}

// bitmapOf returns the pieces that a node has. A node that has all of them is not asked again, which saves a round trip for each piece.
func (c *copier) bitmapOf(ctx context.Context, p *peer) *big.Int {
	c.mu.Lock()
	have := p.have
	c.mu.Unlock()
	if firstMissing := new(big.Int).Not(have).TrailingZeroBits(); firstMissing >= uint(len(c.pieces)) {
		return have
	}
	bitmap, err := c.Get(ctx, p.addr, c.bitmapName(), 0)
	if err != nil { // the node may not have begun to copy
		bitmap = nil
	}
	return new(big.Int).SetBytes(bitmap)
}

// claim records the bitmap of a node. Of its unclaimed pieces, it claims a random one of those that the fewest nodes have, or returns -1.
func (c *copier) claim(p *peer, have *big.Int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.have = have
	best, fewest := -1, uint(len(c.peers)+1)
	for k, first := 0, rand.IntN(len(c.pieces)); k < len(c.pieces) && fewest > 1; k++ {
		i, holders := (first+k)%len(c.pieces), uint(0)
		if have.Bit(i) == 0 || c.claimed.Bit(i) == 1 {
			continue
		}
		for _, other := range c.peers {
			holders += other.have.Bit(i)
		}
		if holders < fewest {
			best, fewest = i, holders
		}
	}
	if best >= 0 {
		c.claimed.SetBit(&c.claimed, best, 1)
	}
	return best
}
