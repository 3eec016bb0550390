package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// peerData reads the dataset from other nodes. It tries one node after another until an answer passes the caller's check. If none does, it
// retries until the caller's context ends, since the node with the data may return. It backs off from a node that fails or sends corrupt
// data. It is safe for concurrent use.
type peerData struct {
	client  *rpc.Client
	log     *slog.Logger
	changed notify.Broadcast // a node has appeared, changed or gone
	copied  atomic.Int64     // bytes of parts of files, decompressed

	mu     sync.Mutex
	nodes  map[view.Node]*dataNode
	run    [32]byte // only nodes with this run fingerprint are asked; zero is all that have one
	stuck  int      // number of reads that no node has answered so far
	reason string   // why the last of them was not answered

	pending  int       // requests for data or for pieces of the model
	received uint64    // bytes, as of the last call of waiting
	movedAt  time.Time // when received last grew, or the oldest pending request began
}

var _ dataset.Source = (*peerData)(nil)

// dataNode is a node that may have data.
type dataNode struct {
	view.Fact
	hits    float64       // moving average of the fraction of requests for which it had the data
	retryAt time.Time     // end of its backoff
	backoff time.Duration // after the last failure; 0 after a success
}

const (
	wholeSilence = 4 * time.Minute // before a whole file, which the other node may have to prepare
	minBackoff   = 250 * time.Millisecond
	maxBackoff   = 5 * time.Second
	minPause     = 50 * time.Millisecond // between two rounds in which no node had the data
	maxPause     = 2 * time.Second
	stallAfter   = 5 * time.Second // a copy that receives no byte for this long counts as stalled
	warnAfter    = time.Second     // a read that waits longer is logged
)

func newPeerData(client *rpc.Client, log *slog.Logger) *peerData {
	return &peerData{client: client, log: log, nodes: map[view.Node]*dataNode{}}
}

// up adds a node that gossip has found, or updates it.
func (p *peerData) up(f view.Fact) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.nodes[f.Node()]; known != nil {
		known.Fact = f
	} else {
		p.nodes[f.Node()] = &dataNode{Fact: f, hits: 1}
	}
	p.changed.Send()
}

// down removes a node that has left or failed.
func (p *peerData) down(f view.Fact) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.nodes, f.Node())
	p.changed.Send()
}

// training returns the nodes that have a run fingerprint, and so data, by name.
func (p *peerData) training() []view.Fact {
	return slices.DeleteFunc(p.all(), func(f view.Fact) bool { return f.Trajectory == [32]byte{} })
}

// all returns the live nodes, by name.
func (p *peerData) all() (all []view.Fact) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range p.nodes {
		all = append(all, n.Fact)
	}
	slices.SortFunc(all, func(a, b view.Fact) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// restrict makes peerData ask only nodes with this run fingerprint.
func (p *peerData) restrict(run [32]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.run = run
}

// lost reports whether no node is left of the run to which restrict has bound this one.
func (p *peerData) lost() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range p.nodes {
		if n.Trajectory == p.run {
			return false
		}
	}
	return p.run != [32]byte{}
}

// waiting says what a read waits for; "" if none waits.
func (p *peerData) waiting() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if received := p.client.BulkBytes(); received != p.received {
		p.received, p.movedAt = received, time.Now()
	}
	switch {
	case p.stuck > 0:
		return "data: " + p.reason
	case p.pending > 0 && time.Since(p.movedAt) >= stallAfter:
		return "a copy that makes no progress: the other node is still preparing the data, or is down, or " + MTUAdvice
	}
	return ""
}

// isStuck reports whether a read is being repeated because no node has answered it. A slow answer does not count.
func (p *peerData) isStuck() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stuck > 0
}

// request counts a request as pending until done is called.
func (p *peerData) request() (done func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending++; p.pending == 1 {
		p.movedAt = time.Now()
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.pending--
	}
}

// addStuck adds n to the number of waiting reads. reason says why the last of them waits.
func (p *peerData) addStuck(n int, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stuck += n
	p.reason = cmp.Or(reason, p.reason)
}

// candidates returns the nodes to ask, in order. Nodes that often had the data come first, but the order is partly random, so
// the node that had the data first doesn't get all requests.
func (p *peerData) candidates(now time.Time) []view.Fact {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []view.Fact
	score := map[view.Node]float64{}
	for id, n := range p.nodes {
		if n.Trajectory != [32]byte{} && (p.run == [32]byte{} || n.Trajectory == p.run) && !now.Before(n.retryAt) {
			all, score[id] = append(all, n.Fact), n.hits+float64(rand.Float64()/2)
		}
	}
	slices.SortFunc(all, func(a, b view.Fact) int { return cmp.Compare(score[b.Node()], score[a.Node()]) })
	return all
}

// answered updates the statistics of a node after a request that ended with err.
func (p *peerData) answered(f view.Fact, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.nodes[f.Node()]
	if n == nil {
		return
	}
	switch {
	case err == nil:
		n.hits += float64((1 - n.hits) / 16)
		n.backoff = 0
	case errors.Is(err, fs.ErrNotExist):
		n.hits -= float64(n.hits / 16)
		n.backoff = 0
	default:
		n.backoff = min(maxBackoff, max(minBackoff, 2*n.backoff))
		n.retryAt = time.Now().Add(n.backoff)
	}
}

// String implements dataset.Source.
func (p *peerData) String() string { return "peers" }

// Whole implements dataset.Source.
func (p *peerData) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) (text []byte, err error) {
	err = p.read(ctx, name, func(ctx context.Context, addr string) error {
		got, err := pull.Payload{Name: name, Limit: limit, Silence: wholeSilence}.Get(ctx, p.client, addr, 0, 0)
		if err != nil {
			return err
		}
		text = got
		return corrupt(check(got))
	})
	return text, err
}

// Part implements dataset.Source.
func (p *peerData) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (n int, err error) {
	if len(dst) > rpc.MaxPart { // no node would ever answer
		return 0, fmt.Errorf("a read of %d bytes from %s exceeds the limit of %d for peer transfers", len(dst), name, rpc.MaxPart)
	}
	err = p.read(ctx, name, p.partOf(name, off, dst, check, &n))
	return n, err
}

// partOf returns a function that asks one node for a part of a file. It sets *n to the length of the answer.
func (p *peerData) partOf(
	name string, off int64, dst []byte, check func(int) error, n *int,
) func(ctx context.Context, addr string) error {
	return func(ctx context.Context, addr string) error {
		request := rpc.PartRequest{Name: name, Offset: off, Length: len(dst)}
		got, err := p.client.Part(ctx, addr, request, pull.CompressedLimit(len(dst)), pull.Data.Silence)
		if err != nil {
			return err
		}
		if *n, err = pull.Decompress(dst, got); err != nil {
			return corrupt(err)
		}
		p.copied.Add(int64(*n))
		return corrupt(check(*n))
	}
}

var errCorrupt = errors.New("corrupt data")

// corrupt wraps the error of a check in errCorrupt.
func corrupt(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errCorrupt, err)
}

// read calls get with the address of one node after another until it succeeds or ctx ends.
func (p *peerData) read(ctx context.Context, file string, get func(ctx context.Context, addr string) error) error {
	var since time.Time // end of the first round without success
	warned := false
	defer func() {
		if !since.IsZero() {
			p.addStuck(-1, "")
		}
		if warned {
			p.log.Info("no longer waiting for data", "waited", time.Since(since).Round(time.Millisecond))
		}
	}()
	policy := retry.Policy{Pause: minPause, MaxPause: maxPause, Woken: p.changed.Next}
	policy.Pausing = func(err error, pause time.Duration) time.Duration {
		added := 0
		if since.IsZero() {
			since, added = time.Now(), 1
		}
		p.addStuck(added, err.Error())
		if !warned && time.Since(since) >= warnAfter {
			warned = true
			p.log.Warn("waiting for data: no node is serving it", "reason", err)
		}
		return pause
	}
	if policy.Do(ctx, func() error { return retry.Transient(p.round(ctx, file, get)) }) != nil {
		return context.Cause(ctx)
	}
	return nil
}

// round asks each candidate once. The error is that of the last one.
func (p *peerData) round(ctx context.Context, file string, get func(ctx context.Context, addr string) error) error {
	if file == startIndex.Name {
		file = "the model"
	}
	last := fmt.Errorf("cannot find a node that has %s", file)
	for _, f := range p.candidates(time.Now()) {
		done := p.request()
		err := get(ctx, f.Addr)
		done()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		p.answered(f, err)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errCorrupt):
			p.log.Warn("a node sent corrupt data; asking another one", "peer", f.ID, "addr", f.Addr, "file", file, "error", err)
			last = fmt.Errorf("%s sent %w", f.ID, err)
		case errors.Is(err, fs.ErrNotExist):
			last = fmt.Errorf("%s does not have %s", f.ID, file)
		case wire.KindOf(err) == wire.Timeout:
			last = fmt.Errorf("the copy of %s from %s makes no progress: that node is down or overloaded, or %s", file, f.ID, MTUAdvice)
		default:
			p.log.Debug("reading data from a node failed", "peer", f.ID, "addr", f.Addr, "file", file, "error", err)
			last = fmt.Errorf("reading %s from %s: %w", file, f.ID, err)
		}
	}
	return last
}
