package tuner

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/tune"
)

// peers exchanges results with other machines that run the same search. Each sends its new results, and periodically a checksum
// of all its results: a peer with a different checksum replies with the whole list, so a lost message is harmless.
type peers struct {
	t      *Tuner
	gossip *cluster.Gossip
	mail   chan []byte   // messages of others
	wake   notify.Signal // there is something to send

	// The mutex of the Tuner guards these.
	unsent []tune.Result
	known  map[string]view.Node    // live peers, by name
	lack   map[string]view.Node    // the peers that need the whole list
	gone   map[string]cluster.Kind // how each former peer has gone: Left or Failed
}

func newPeers(t *Tuner) *peers {
	return &peers{
		t: t, mail: make(chan []byte, 1024), wake: notify.NewSignal(),
		known: map[string]view.Node{}, lack: map[string]view.Node{}, gone: map[string]cluster.Kind{},
	}
}

// A message is what a machine sends to the others.
type message struct {
	tune.Message
	Models []int `json:"models,omitempty"` // as in Tuner
}

const (
	tellEvery  = 5 * time.Second  // between two messages without news
	joinWithin = 10 * time.Second // how long the first trial waits for the others
)

// connect finds the other workers. It returns when it has their results, or after a timeout.
func (t *Tuner) connect(ctx context.Context, cfg cluster.Config) (*peers, error) {
	p := newPeers(t)
	run := sha256.Sum256(fmt.Appendf(nil, "%s %s", t.cfg.Search.ID(), t.origin.label()))
	cfg.Label = fmt.Sprintf("tune/%x", run[:16]) // keeps other searches on the network apart
	cfg.Wait = true
	cfg.Receive = func(msg []byte) {
		select {
		case p.mail <- msg:
		default: // the next message of the same worker has the same sum
		}
	}
	gossip, err := cluster.Start(cfg, view.Fact{ID: cfg.Name, Incarnation: cfg.Incarnation, Trajectory: run}, p.event)
	if err != nil {
		return nil, err
	}
	p.gossip = gossip
	if g := t.cfg.Guest; g != nil {
		g.Listening(gossip.Addr())
	}
	if err := p.meet(ctx); err != nil {
		gossip.Close()
		return nil, err
	}
	return p, nil
}

// meet waits for what the workers at the addresses of Join know.
func (p *peers) meet(ctx context.Context) error {
	if len(p.t.cfg.Gossip.Join) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, joinWithin)
	defer cancel()
	if err := p.gossip.Joined(ctx); err != nil {
		if errors.Is(err, cluster.ErrSecret) || errors.Is(err, cluster.ErrLoopback) {
			return err
		}
		p.t.cfg.Warn(fmt.Errorf("running the search locally until a worker with the same search file, data, initial weights and dlnode release responds: %w", err))
		return nil
	}
	select {
	case msg := <-p.mail:
		return p.hear(msg)
	case <-ctx.Done():
		return nil
	}
}

// event is called by gossip.
func (p *peers) event(e cluster.Event) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	name := e.Fact.Node().String()
	switch e.Kind {
	case cluster.Up:
		delete(p.gone, name)
		p.known[name], p.lack[name] = e.Fact.Node(), e.Fact.Node()
		p.wake.Send()
		if g := p.t.cfg.Guest; g != nil {
			g.Met()
		}
	case cluster.Left, cluster.Failed:
		if e.Kind == cluster.Failed {
			delete(p.t.othersModels, name)
		}
		delete(p.known, name)
		p.gone[name] = e.Kind
		p.t.board.Gone(name)
		p.t.changed.Send()
	}
}

// listen receives messages from peers until ctx ends.
func (p *peers) listen(ctx context.Context) error {
	for {
		select {
		case msg := <-p.mail:
			if err := p.hear(msg); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// hear handles a message. It returns an error if a result can't be saved.
func (p *peers) hear(msg []byte) error {
	var m message
	if err := json.Unmarshal(msg, &m); err != nil {
		p.t.cfg.Warn(fmt.Errorf("dropped a message from another worker: %w", err))
		return nil
	}
	for _, r := range m.Results {
		if err := r.Check(); err != nil {
			p.t.cfg.Warn(fmt.Errorf("dropped a message from %s: %w", m.From, err))
			return nil
		}
	}
	twice, err := p.take(m)
	for _, r := range twice {
		r.yield()
	}
	return err
}

// take merges a message into the board. It returns the trials that this machine should leave to another one.
func (p *peers) take(m message) (twice []*trial, err error) {
	t := p.t
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.changed.Send()
	if how, ok := p.gone[m.From]; ok { // the message was still on its way
		m.Runs = nil
		if how == cluster.Failed {
			m.Models = nil
		}
	}
	if len(m.Models) > len(t.othersModels[m.From]) { // the list only grows, but messages may overtake each other
		t.othersModels[m.From] = m.Models
	}
	news, lacks, errs := t.board.Hear(m.Message)
	for _, err := range errs {
		t.cfg.Warn(err)
	}
	for _, r := range news {
		if err := t.keep(r, 0); err != nil {
			return nil, err
		}
	}
	if n, ok := p.known[m.From]; ok && lacks {
		p.lack[m.From] = n
		p.wake.Send()
	}
	for _, r := range t.running {
		if t.isNeedless(r) || t.board.Yields(r.announcement()) {
			twice = append(twice, r)
		}
	}
	return twice, nil
}

// talk sends messages until ctx ends.
func (p *peers) talk(ctx context.Context) error {
	for p.tell(); notify.Wait(ctx, p.wake, tellEvery); {
		p.tell()
	}
	return nil
}

// tell sends new results to all peers, and the whole list to those that are missing some.
func (p *peers) tell() {
	p.t.mu.Lock()
	runs := p.t.own()
	news := message{p.t.board.Say(runs, p.unsent), p.t.models}
	whole := message{p.t.board.Say(runs, p.t.board.List()), p.t.models}
	to := slices.Collect(maps.Values(p.lack))
	clear(p.lack)
	p.unsent = nil
	p.t.mu.Unlock()
	p.send(news)
	if len(to) > 0 {
		p.send(whole, to...)
	}
}

func (p *peers) send(m message, to ...view.Node) {
	b, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("tuner: message: %v", err)) // results have finite numbers only
	}
	_ = p.gossip.Send(b, to...) // who missed it gets the whole list later
}

// leave sends pending results and leaves the cluster.
func (p *peers) leave() {
	p.tell()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = p.gossip.Leave(ctx) // the others notice in any case
	p.gossip.Close()
}

// host returns the address at which other machines reach the nodes of trials, and "" if this worker can't be reached itself.
func (p *peers) host() string {
	if p == nil {
		return ""
	}
	host, _, err := net.SplitHostPort(p.gossip.Addr())
	if ip, bad := netip.ParseAddr(host); err != nil || bad != nil || ip.IsUnspecified() {
		return ""
	}
	return host
}
