package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Limits of one round of the search.
const (
	firstRetry = 100 * time.Millisecond // pause after the first round that found no node; then twice as long each time
	lastRetry  = 2 * time.Second        // the longest of these pauses before the first node is found
	maxSeeds   = 16                     // addresses of seeds that are tried in one round, drawn at random
	firstSeeds = 2                      // how many of these seeds are tried first
	maxRetried = 8                      // lost nodes that are tried in one round
)

// search joins seeds and lost nodes until Close. It continues after the first join, since memberlist forgets failed nodes.
// Seeds that are live nodes already cost a look-up of their names and no more.
type search struct {
	cfg     Config
	seeds   []seed
	self    func(netip.AddrPort) bool  // reports whether an address is this node's
	join    func(netip.AddrPort) error // tries to join the node at an address
	peers   *peers
	started time.Time
	rand    *rand.Rand    // jitter, drawn from the incarnation
	met     notify.Signal // another node has found this one
	moved   notify.Signal // the address of this node has changed
	backoff time.Duration // the next pause of a node that is alone

	mu      sync.Mutex
	joined  bool             // another node was found, or there are no seeds
	tries   []Try            // the failed attempts of the last round
	changed notify.Broadcast // joined or tries has changed
}

func newSearch(cfg Config, seeds []seed, p *peers) *search {
	return &search{
		cfg: cfg, seeds: seeds, peers: p, started: time.Now(),
		rand:    rand.New(rand.NewPCG(cfg.Incarnation, 0)),
		met:     notify.NewSignal(),
		moved:   notify.NewSignal(),
		backoff: firstRetry,
		joined:  len(seeds) == 0 && cfg.Discover == nil,
	}
}

// run searches until ctx ends: often while the node is alone, else every RejoinEvery.
func (s *search) run(ctx context.Context) {
	for {
		s.round(ctx)
		pause := s.cfg.RejoinEvery + time.Duration(s.rand.Int64N(int64(s.cfg.RejoinEvery)))
		if live, _ := s.peers.count(); live == 0 && (len(s.seeds) > 0 || s.cfg.Discover != nil) {
			pause = min(pause, s.backoff)
			s.backoff = 2 * pause
			if joined, _, _ := s.state(); !joined {
				pause = min(pause, lastRetry)
			}
		} else {
			s.backoff = firstRetry
		}
		if !s.pause(ctx, pause) {
			return
		}
	}
}

// pause waits for d or a change of the address, and notes whether another node finds this one meanwhile. It reports whether ctx is still active.
func (s *search) pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return ctx.Err() == nil
		case <-s.moved:
			s.backoff = firstRetry
			return true
		case <-s.met:
			if joined, _, _ := s.state(); !joined {
				s.record(true, nil)
			}
		case <-ctx.Done():
			return false
		}
	}
}

// foundBy is called when another node has found this one. It does not block.
func (s *search) foundBy() { s.met.Send() }

// round tries all targets once.
func (s *search) round(ctx context.Context) {
	targets, tries := s.targets(ctx)
	tries = append(tries, s.attempt(targets)...)
	if ctx.Err() != nil {
		return // the attempts failed because of that
	}
	live, _ := s.peers.count()
	self := selves(tries)
	alone := self > 0 && (self == len(tries) || time.Since(s.started) >= s.cfg.JoinTimeout)
	if s.cfg.Discover != nil {
		alone = self == len(tries) // stale seeds disappear, so the others are worth reporting for as long as they don't answer
		for i, t := range tries {
			tries[i].Err = errors.New(t.Err.Error()) // no longer a final cause, such as ErrSecret
		}
	}
	s.record(live > 0 || alone, tries)
	for _, t := range tries {
		s.cfg.Log.Debug("join failed", "tried", t.String())
	}
}

// selves returns how many attempts led to this node. If all did, as for the first pod of a Kubernetes service, it is the first of
// its cluster. If some did, others will look for it here, so the addresses are right and it need not wait forever.
func selves(tries []Try) (n int) {
	for _, t := range tries {
		if errors.Is(t.Err, errSelf) {
			n++
		}
	}
	return n
}

// targets returns the attempts to make: the seeds and lost nodes that are not live nodes. Seeds that can't be tried are returned as
// failed attempts.
func (s *search) targets(ctx context.Context) (targets []Try, failed []Try) {
	seen := map[netip.AddrPort]bool{}
	for _, seed := range slices.Concat(s.seeds, s.discover()) {
		addrs, err := s.resolve(ctx, seed)
		if err != nil {
			failed = append(failed, Try{Seed: seed.text(), Err: explainLookup(err)})
		}
		for _, a := range addrs {
			switch {
			case seen[a] || s.peers.at(a):
			case s.self(a):
				failed = append(failed, Try{seed.text(), a, errSelf})
			default:
				targets = append(targets, Try{Seed: seed.text(), Addr: a})
			}
			seen[a] = true
		}
	}
	s.rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	targets = targets[:min(len(targets), maxSeeds)]
	for _, a := range s.peers.search(time.Now(), s.cfg.LostFor, maxRetried) {
		if !seen[a] {
			targets = append(targets, Try{Addr: a})
		}
	}
	return targets, failed
}

// discover returns the valid seeds of Config.Discover.
func (s *search) discover() (seeds []seed) {
	if s.cfg.Discover == nil {
		return nil
	}
	for _, text := range s.cfg.Discover() {
		if one, err := parseSeeds([]string{text}); err == nil {
			seeds = append(seeds, one...)
		}
	}
	return seeds
}

func (s *search) resolve(ctx context.Context, seed seed) ([]netip.AddrPort, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.StreamTimeout)
	defer cancel()
	return seed.resolve(ctx, s.cfg.Resolve)
}

// attempt tries the targets and returns the failed attempts. The first few usually introduce all other nodes, which then need no
// attempt. That spares the seeds of a large cluster: memberlist rejects joins while 128 are in progress.
func (s *search) attempt(targets []Try) (failed []Try) {
	var first, rest sync.WaitGroup
	headStart, end := context.WithTimeout(context.Background(), s.cfg.ProbeInterval) // the first targets may be stale
	defer end()
	for i := range targets {
		t := &targets[i]
		if i < firstSeeds || t.Seed == "" {
			first.Go(func() { s.try(t) })
			continue
		}
		rest.Go(func() {
			<-headStart.Done()
			if !s.peers.at(t.Addr) {
				s.try(t)
			}
		})
	}
	first.Wait()
	end()
	rest.Wait()
	return slices.DeleteFunc(targets, func(t Try) bool { return t.Err == nil })
}

// try joins the node at t.Addr, and sets t.Err if that fails.
func (s *search) try(t *Try) {
	if err := s.join(t.Addr); err != nil {
		t.Err = explain(err)
	} else {
		s.record(true, nil) // wait need not wait for the slower ones
	}
}

func (s *search) record(joined bool, tries []Try) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.joined = s.joined || joined
	s.tries = tries
	s.changed.Send()
}

// state returns the state, and a channel that is closed when it changes.
func (s *search) state() (joined bool, tries []Try, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.joined, s.tries, s.changed.Next()
}

// wait returns nil when another node was found, and a *JoinError when ctx ends before that or retrying would not help.
func (s *search) wait(ctx context.Context) error {
	for {
		joined, tries, changed := s.state()
		failed := &JoinError{Tries: tries}
		switch {
		case joined:
			return nil
		case errors.Is(failed, ErrSecret), errors.Is(failed, ErrLoopback):
			return failed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			_, failed.Tries, _ = s.state()
			return failed
		}
	}
}
