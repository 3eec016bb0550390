package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Scoring lets the nodes that have finished a run compute its scores only once. Scoring needs the memory that training
// used, so it starts when the node has ended, or only hashes its model. All nodes agree on an order. Each node asks the
// earlier nodes for the scores, and computes them itself only if no earlier node is left.
//
// If the scores need generated answers, the nodes of a [Team] compute them while they ask, and exchange their answers.
type Scoring struct {
	payload pull.Payload
	before  []view.Fact
	after   int   // number of the other nodes
	team    *Team // nil if this node is not in a team
	client  *rpc.Client
	stop    func() // ends the server

	// stepsBack is set if the node has lost its place in the order, since its source fails. The others may not know
	// that yet, and must not wait for a node that waits for them.
	stepsBack bool

	ctx    context.Context // of calls, until Close
	cancel func()
	calls  sync.WaitGroup
	asked  chan struct{}   // closed once copied is final; nil before Compute
	copied *scorecard.Card // the scores of an earlier node

	mu     sync.Mutex
	scores []byte // nil until Offer
	served int    // requests that were answered with the scores
}

const (
	scoresPoll     = 100 * time.Millisecond
	scoresLimit    = 30 * time.Minute // for a live node to compute the scores, since its disk may hang
	scoresPatience = 3 * time.Second  // for a node to answer, and for the others to ask once the scores are computed
)

// noteScorers records the nodes that take part in scoring: this node, and the nodes that it knows when the run is
// finished.
func (a *agent) noteScorers() {
	n := a.host.Node()
	if a.cfg.Scoring == nil || a.scorers != nil || !n.Ended() {
		return
	}
	a.scorers = []view.Fact{n.Views().Fact()}
	for _, f := range n.Views().PeersAtEnd() {
		if f.Scores && f.Trajectory == a.task.Trajectory && !f.Leaving {
			a.scorers = append(a.scorers, f)
		}
	}
	slices.SortFunc(a.scorers, func(f, g view.Fact) int { // the machine with the original data comes first
		return cmp.Or(cmp.Compare(f.Data, g.Data), cmp.Compare(f.ID, g.ID))
	})
}

// beginScoring calls Config.Scoring, unless it has done that before. While the node runs, its own server answers the
// other scorers.
func (a *agent) beginScoring() {
	if a.cfg.Scoring == nil || a.server.scoring.Load() != nil {
		return
	}
	a.noteScorers()
	own := slices.IndexFunc(a.scorers, func(f view.Fact) bool { return f.Node() == a.self.Node() })
	s := &Scoring{
		payload: pull.Scores.Join(fmt.Sprintf("%x", a.task.Trajectory)),
		before:  a.scorers[:own],
		after:   len(a.scorers) - own - 1,
		client:  rpc.NewClient(rpc.ClientConfig{TLS: a.cfg.TLS, TrustUser: a.cfg.TLS != nil}),
		stop:    func() {},
	}
	s.stepsBack = a.isHelped() && own > 0
	s.team = newTeam(s.payload.Join(fmt.Sprintf("/%d/answers", a.host.Node().State().Transition)), a.scorers, own)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	a.server.scoring.Store(s)
	a.cfg.Scoring(s)
}

// serveScorers starts a server for the other scorers, at the address that the node's own server had.
func (a *agent) serveScorers() {
	s := a.server.scoring.Load()
	if s == nil {
		return
	}
	if othersAsk := s.after > 0 || s.team != nil; !othersAsk {
		return
	}
	// The server outlasts the node, and must not keep the task in memory.
	cfg := Config{Gossip: a.cfg.Gossip, GRPC: a.server.rpc.Addr(), TLS: a.cfg.TLS, Log: a.log}
	waiting := func() string { return "the scores of the final model" }
	stop, err := ServeIdle(cfg, a.task.Job.Name, "finished", waiting, s.answer)
	if err != nil {
		a.log.Warn("cannot share the scores, so the other machines compute them too", "error", err)
		return
	}
	s.stop = stop
}

func (s *Scoring) answer(r rpc.PartRequest) ([]byte, error) {
	if s.team != nil && r.Name == s.team.payload.Name {
		return s.team.encode(r.Offset)
	}
	if r.Name != s.payload.Name {
		return nil, errors.New("the node there is finished")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scores != nil {
		s.served++
	} else if s.stepsBack {
		return nil, errors.New("the node there cannot read the data")
	}
	return s.scores, nil
}

// Team returns the team with which this node generates answers. It is nil if the node has no team, and after a call of
// Compute.
func (s *Scoring) Team() *Team {
	if s.asked != nil {
		return nil
	}
	return s.team
}

// Compute calls compute while it copies the answers of the [Scoring.Team], which must exist. If an earlier node has the
// scores sooner, Compute cancels compute and returns that node's scores. If compute fails, it is like Await.
func (s *Scoring) Compute(ctx context.Context, waiting func(node string), compute func(context.Context) (*scorecard.Card, error)) (*scorecard.Card, error) {
	for _, addr := range s.team.others {
		s.calls.Go(func() { s.team.copyFrom(s.ctx, s.client, addr) })
	}
	computing, cancel := context.WithCancel(ctx)
	defer cancel()
	s.asked = make(chan struct{})
	s.calls.Go(func() {
		s.copied = s.Await(s.ctx, func(string) {})
		close(s.asked)
		if s.copied != nil {
			cancel()
		}
	})
	card, err := compute(computing)
	if err == nil || ctx.Err() != nil || len(s.before) == 0 {
		return card, err
	}
	if !notify.Closed(s.asked) {
		waiting(s.before[0].ID)
	}
	if notify.Wait(ctx, s.asked, 0) && s.copied != nil {
		return s.copied, nil
	}
	return nil, err
}

// Await returns the scores of another node, or nil if this node has to compute them or ctx ends. It calls waiting for
// each node that it waits for.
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

// Close gives the other nodes a moment to copy the answers and the scores that this node offers, and stops answering
// them. Call it after Run has returned.
func (s *Scoring) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, scoresPatience)
	defer cancel()
	offers := s.scores != nil
	if offers && s.asked != nil && notify.Wait(ctx, s.asked, 0) && s.copied != nil { // an earlier node has all answers, and serves the scores
		offers = false
	}
	for awaited := offers && s.after > 0; awaited && ctx.Err() == nil; {
		s.mu.Lock()
		awaited = s.served < s.after
		s.mu.Unlock()
		notify.Wait(ctx, nil, scoresPoll) // also after the last request, whose answer is on its way
	}
	s.cancel()
	s.calls.Wait()
	s.stop()
	s.client.Close()
}
