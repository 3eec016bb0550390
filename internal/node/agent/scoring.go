package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Scoring lets the nodes that have finished a run compute its scores once. That needs the memory of training, so it follows the end of the
// node. All nodes agree on an order. Each asks those before it for the scores, and computes them only if none of these is left.
type Scoring struct {
	payload pull.Payload
	before  []view.Fact
	after   int // number of the other nodes
	client  *rpc.Client
	stop    func() // ends the server

	mu     sync.Mutex
	scores []byte // nil until Offer
	served int    // requests that got them
}

const (
	scoresPoll     = 100 * time.Millisecond
	scoresLimit    = 30 * time.Minute // for a node that answers to compute them, since its disk may hang
	scoresPatience = 3 * time.Second  // for a node to answer, and for the others to ask once the scores are computed
)

// noteScorers records, once the run is finished, the nodes that take part in scoring. They are this node, and those that it knows then.
func (a *agent) noteScorers() {
	n := a.host.Node()
	if a.cfg.Scoring == nil || a.scorers != nil || !n.Ended() {
		return
	}
	a.scorers = append(n.Views().PeersThat(func(f *view.Fact) bool {
		return f.Scores && f.Trajectory == a.task.Trajectory && !f.Leaving
	}), n.Views().Fact())
	slices.SortFunc(a.scorers, func(f, g view.Fact) int { // the machine with the original data comes first
		return cmp.Or(cmp.Compare(f.Data, g.Data), cmp.Compare(f.ID, g.ID))
	})
}

// beginScoring starts to answer the other scorers at the address that the node's server had.
func (a *agent) beginScoring() *Scoring {
	a.noteScorers()
	own := slices.IndexFunc(a.scorers, func(f view.Fact) bool { return f.Node() == a.self.Node() })
	s := &Scoring{payload: pull.Scores.Join(fmt.Sprintf("%x", a.task.Trajectory)), before: a.scorers[:own], after: len(a.scorers) - own - 1, stop: func() {}}
	s.client = rpc.NewClient(rpc.ClientConfig{TLS: a.cfg.TLS, TrustUser: a.cfg.TLS != nil})
	if s.after == 0 {
		return s
	}
	cfg := Config{Gossip: a.cfg.Gossip, GRPC: a.server.rpc.Addr(), TLS: a.cfg.TLS, Log: a.log} // it must not refer to the task
	stop, err := serveIdle(cfg, a.task.Job.Name, "finished", func() string { return "the scores of the final model" }, s.answer)
	if err != nil {
		a.log.Warn("cannot share the scores, so the other machines compute them too", "error", err)
		s.after = 0
		return s
	}
	s.stop = stop
	return s
}

func (s *Scoring) answer(name string) ([]byte, bool) {
	if name != s.payload.Name {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scores != nil {
		s.served++
	}
	return s.scores, true
}

// Await returns the scores of another node, or nil if this one has to compute them or ctx ends. It calls waiting for each node that it
// waits for.
func (s *Scoring) Await(ctx context.Context, waiting func(node string)) *scorecard.Card {
	for _, f := range s.before {
		var card *scorecard.Card
		if json.Unmarshal(s.await(ctx, f, sync.OnceFunc(func() { waiting(f.ID) })), &card) == nil {
			return card
		}
	}
	return nil
}

// await returns the scores of a node, or nil if it is gone or takes too long.
func (s *Scoring) await(ctx context.Context, f view.Fact, waiting func()) []byte {
	ctx, cancel := context.WithTimeout(ctx, scoresLimit)
	defer cancel()
	for heard := time.Now(); time.Since(heard) < scoresPatience && ctx.Err() == nil; notify.Wait(ctx, nil, scoresPoll) {
		scores, err := s.payload.Get(ctx, s.client, f.Addr, 0, 0)
		if err != nil {
			continue // it may be about to open its server
		}
		if len(scores) > 0 {
			return scores
		}
		heard = time.Now()
		waiting()
	}
	return nil
}

// Offer serves the scores to the other nodes.
func (s *Scoring) Offer(card *scorecard.Card) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scores, err = json.Marshal(card)
	return err
}

// Close gives the other nodes a moment to copy the scores that this one offers, and stops answering them.
func (s *Scoring) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, scoresPatience)
	defer cancel()
	for awaited := s.scores != nil && s.after > 0; awaited && ctx.Err() == nil; {
		s.mu.Lock()
		awaited = s.served < s.after
		s.mu.Unlock()
		notify.Wait(ctx, nil, scoresPoll) // also after the last request, whose answer is on its way
	}
	s.stop()
	s.client.Close()
}
