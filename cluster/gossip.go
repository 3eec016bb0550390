package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// directTimeout is how long Leave tries to reach each node directly. Nodes that it does not reach learn of the exit from
// gossip.
const directTimeout = 500 * time.Millisecond

// Gossip is this node's participant in the gossip protocol.
type Gossip struct {
	cfg    Config
	self   view.Node
	net    *transport
	log    *logBridge
	mail   *mailbox
	peers  *peers
	search *search
	tcp    *tcpPeers
	emit   func(Event)

	starting sync.Mutex // held while memberlist starts
	addr     atomic.Pointer[netip.AddrPort]
	list     atomic.Pointer[memberlist.Memberlist] // nil until the address is known

	fact   sync.Mutex    // guards the next three
	said   view.Fact     // the newest fact
	server string        // replaces its Addr, unless it is empty; from Config.Reached
	meta   []byte        // the encoded fact; replaced, never written to
	fresh  notify.Signal // meta has changed

	exit   sync.Mutex // guards closed, left and adding to tasks
	closed bool
	left   bool

	ctx      context.Context // ends in Close
	stop     context.CancelFunc
	work     context.Context // ends in Leave, for searching and announcing
	stopWork context.CancelFunc
	tasks    sync.WaitGroup
	once     sync.Once
}

// Start listens, announces fact and begins to join the seeds. emit gets the events about other nodes, one after another, from
// one goroutine; the first may come before Start returns. emit must return quickly. It may call Update, but not Close or Leave.
//
// Start fails if the configuration is invalid, if it can't listen on the address, and, without cfg.Wait, with a *JoinError if
// no seed could be joined within JoinTimeout.
func Start(cfg Config, fact view.Fact, emit func(Event)) (*Gossip, error) {
	cfg = cfg.withDefaults()
	bind, advertise, seeds, err := cfg.check()
	if err != nil {
		return nil, err
	}
	if host, _ := splitPort(cfg.Bind); bind.Addr().IsLoopback() && host != "localhost" && net.ParseIP(host) == nil {
		cfg.Log.Warn("the bind host name resolves to a loopback address (see /etc/hosts): other machines cannot reach this node",
			"name", host, "address", bind.Addr())
	}
	g := newGossip(cfg, seeds, emit)
	g.said, g.meta = fact, g.encode(fact)
	if err := g.open(bind, advertise); err != nil {
		return nil, err
	}
	g.tasks.Go(g.deliver)
	g.tasks.Go(g.announce)
	g.tasks.Go(g.gossipOverTCP)
	g.tasks.Go(func() { g.search.run(g.work) })
	if cfg.Wait {
		return g, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), cfg.JoinTimeout)
	defer cancel()
	if err := g.search.wait(ctx); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

func newGossip(cfg Config, seeds []seed, emit func(Event)) *Gossip {
	g := &Gossip{
		cfg: cfg, self: cfg.node(), emit: emit,
		log:   newLogBridge(cfg.Log),
		mail:  newMailbox(),
		peers: newPeers(),
		tcp:   newTCPPeers(),
		fresh: notify.NewSignal(),
	}
	g.search = newSearch(cfg, seeds, g.peers)
	g.search.self, g.search.join = g.isSelf, g.join
	g.ctx, g.stop = context.WithCancel(context.Background())
	g.work, g.stopWork = context.WithCancel(g.ctx)
	return g
}

// open listens, and starts memberlist if the address to advertise is known.
func (g *Gossip) open(bind, advertise netip.AddrPort) (err error) {
	if g.net, err = listen(g.ctx, g.cfg, bind, g.log, g.reachedAt); err != nil {
		return err
	}
	port := g.net.bound.Port()
	if advertise.Port() != 0 {
		port = advertise.Port()
	}
	at := netip.AddrPortFrom(advertise.Addr(), port)
	g.addr.Store(&at)
	if g.floats() { // the first contact determines the address
		g.tasks.Go(g.watchAddress)
	} else if err = g.begin(at); err != nil {
		g.stop()
		return errors.Join(err, g.net.stop())
	}
	g.net.serve()
	return nil
}

// begin starts memberlist under an address, in place of the instance that runs. The caller holds starting, or is Start.
func (g *Gossip) begin(at netip.AddrPort) error {
	if g.ctx.Err() != nil {
		return errClosed
	}
	old, was := g.list.Load(), *g.addr.Swap(&at)
	if old != nil {
		if err := old.Shutdown(); err != nil {
			return fmt.Errorf("cluster: end gossip at %s: %w", was, err)
		}
		g.forgetPeers()
		g.cfg.Log.Info(fmt.Sprintf("the address of this node has changed from %s to %s", was.Addr(), at.Addr()))
	} else if at != was {
		g.cfg.Log.Info("other nodes reach this node at a different address than the auto-detected one", "gossip", at, "not", was)
	}
	if g.cfg.Reached != nil && g.floats() {
		g.moveServer(g.cfg.Reached(at.Addr()))
	}
	list, err := memberlist.Create(g.settings(at))
	if err != nil {
		return fmt.Errorf("cluster: start gossip on %s: %w", g.net.bound, err)
	}
	g.list.Store(list)
	if old == nil {
		close(g.net.started)
	} else {
		g.search.moved.Send()
	}
	return nil
}

var errClosed = errors.New("cluster: closed")

// maxPacketBytes fits the 1,280-byte MTU of Tailscale, which is also IPv6's minimum, so packets are not fragmented.
const maxPacketBytes = 1200

// settings returns memberlist's configuration: its defaults for a local network with our changes.
func (g *Gossip) settings(at netip.AddrPort) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = g.self.String()
	c.Transport = g.net
	c.BindAddr, c.BindPort = g.net.bound.Addr().String(), int(g.net.bound.Port())
	c.AdvertiseAddr, c.AdvertisePort = at.Addr().String(), int(at.Port())
	c.Label = wireLabel(g.cfg.Label)
	c.SkipInboundLabelCheck = false
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = true, true
	c.Keyring = keyring(g.cfg.Secrets())
	c.ProbeInterval, c.ProbeTimeout = g.cfg.ProbeInterval, g.cfg.ProbeTimeout
	c.SuspicionMult, c.SuspicionMaxTimeoutMult = g.cfg.SuspicionMult, 2
	c.GossipInterval, c.GossipToTheDeadTime = g.cfg.GossipInterval, g.cfg.GhostFor
	c.DeadNodeReclaimTime = time.Nanosecond // a failed node may return at another address
	c.TCPTimeout = g.cfg.StreamTimeout
	c.UDPBufferSize = maxPacketBytes
	c.PushPullInterval = min(30*g.cfg.ProbeInterval, 15*time.Second) // repairs announcements that were lost
	c.EnableCompression = false                                      // a fact is mostly a hash
	c.Logger = g.log.logger()
	c.Delegate, c.Events = delegate{g}, delegate{g}
	c.Ping, c.DisableTcpPingsForNode = g.tcp, g.tcp.probeFailed
	if g.cfg.noRepairs {
		c.PushPullInterval = 0
	}
	return c
}

// keyring returns the keys of gossip: it encrypts with that of the first secret, and decrypts with all. nil is no encryption.
func keyring(secrets [][]byte) *memberlist.Keyring {
	if len(secrets) == 0 {
		return nil
	}
	var keys [][]byte
	for _, s := range secrets {
		key := sha256.Sum256(s)
		keys = append(keys, key[:])
	}
	ring, err := memberlist.NewKeyring(keys, keys[0])
	if err != nil {
		panic("cluster: " + err.Error()) // the length is valid
	}
	return ring
}

// Addr returns the gossip address at which other nodes reach this node, "ip:port". It may change: see Config.Reached.
func (g *Gossip) Addr() string { return g.addr.Load().String() }

// Joined waits until another node was found, or returns at once if there are no seeds. When it returns nil, emit has handled
// the events of all nodes that were found. It returns a *JoinError when ctx ends before that, and immediately when retrying
// would not help: errors.Is ErrSecret or ErrLoopback. Discovery continues in any case. Don't call Joined from emit.
func (g *Gossip) Joined(ctx context.Context) error {
	if err := g.search.wait(ctx); err != nil {
		return err
	}
	select {
	case <-g.mail.settled():
		return nil
	case <-g.ctx.Done():
		return errClosed
	case <-ctx.Done():
		return fmt.Errorf("cluster: timed out processing membership events after joining: %w", context.Cause(ctx))
	}
}

// Status summarizes the state of gossip, for display.
type Status struct {
	Addr   string // gossip address at which other nodes reach this node
	Joined bool   // another node was found at some time, or there are no seeds
	Live   int    // other nodes that seem alive
	Lost   int    // failed nodes that are being retried
	Health int    // memberlist's health score of this node: 0 is healthy, higher values mean slow responses
	Failed []Try  // failed join attempts of the last discovery round
}

// Status returns a summary of the current state.
func (g *Gossip) Status() Status {
	s := Status{Addr: g.Addr()}
	if list := g.list.Load(); list != nil {
		s.Health = list.GetHealthScore()
	}
	s.Joined, s.Failed, _ = g.search.state()
	s.Live, s.Lost = g.peers.count()
	return s
}

// Others returns the gossip addresses, "ip:port", of the other live nodes. The next process of this node can use them as
// seeds. Once this node has trained, they include no node of another run.
func (g *Gossip) Others() (addrs []string) {
	for n, addr := range g.peers.all() {
		if !g.isForeign(g.mail.factOf(n)) {
			addrs = append(addrs, addr.String())
		}
	}
	slices.Sort(addrs)
	return addrs
}

// isForeign reports whether a node belongs to another run, which this node will never join since it has trained.
func (g *Gossip) isForeign(f view.Fact) bool {
	g.fact.Lock()
	defer g.fact.Unlock()
	return g.said.Transition > 0 && f.Trajectory != g.said.Trajectory && f.Trajectory != [32]byte{}
}

// Update replaces the announced fact. It returns at once; the newest fact is announced at most every UpdateEvery.
func (g *Gossip) Update(fact view.Fact) {
	g.fact.Lock()
	defer g.fact.Unlock()
	g.said = fact
	meta := g.encode(fact)
	if bytes.Equal(g.meta, meta) {
		return
	}
	g.meta = meta
	g.fresh.Send()
}

// moveServer replaces the Addr of all facts.
func (g *Gossip) moveServer(addr string) {
	g.fact.Lock()
	defer g.fact.Unlock()
	g.server = addr
	g.meta = g.encode(g.said)
}

// encode returns the wire form of a fact about this node.
func (g *Gossip) encode(fact view.Fact) []byte {
	if g.server != "" {
		fact.Addr = g.server
	}
	meta := fact.Append(nil)
	if fact.Node() != g.self || len(meta) > view.MaxFactBytes {
		panic(fmt.Sprintf("cluster: %v announces a fact of %d bytes about %v", g.self, len(meta), fact.Node()))
	}
	return meta
}

func (g *Gossip) newest() []byte {
	g.fact.Lock()
	defer g.fact.Unlock()
	return g.meta
}

// announce passes new facts to memberlist.
func (g *Gossip) announce() {
	for notify.Wait(g.work, g.fresh, 0) {
		if list := g.list.Load(); list != nil { // else it starts with the newest fact
			// UpdateNode queues the fact and waits until it is sent. We don't wait, so its timeout error is expected.
			_ = list.UpdateNode(time.Nanosecond)
		}
		if !notify.Wait(g.work, nil, g.cfg.UpdateEvery) {
			return
		}
		g.fact.Lock()
		if g.said.Stopped { // an announcement can be lost, and no later fact would make up for this one
			g.fresh.Send()
		}
		g.fact.Unlock()
	}
}

// deliver passes events from the mailbox to emit.
func (g *Gossip) deliver() {
	for notify.Wait(g.ctx, g.mail.wake, 0) {
		for ev, ok := g.mail.take(); ok && g.ctx.Err() == nil; ev, ok = g.mail.take() {
			g.emit(ev)
		}
	}
}

// join exchanges states with the node at addr.
func (g *Gossip) join(addr netip.AddrPort) error {
	if g.cfg.Advertise == "" && hiddenFrom(addr, g.net.bound) {
		return ErrLoopback
	}
	if g.list.Load() == nil {
		conn, err := g.net.DialTimeout(addr.String(), g.cfg.StreamTimeout)
		if err != nil {
			return err
		}
		if err := errors.Join(g.reachedAt(conn.LocalAddr()), conn.Close()); err != nil {
			return err
		}
	}
	_, err := g.list.Load().Join([]string{addr.String()})
	return err
}

// isSelf reports whether addr is an address of this process.
func (g *Gossip) isSelf(addr netip.AddrPort) bool {
	return addr == *g.addr.Load() || isLocal(addr, g.net.bound)
}

// Leave announces this node's exit: to each node directly, which takes milliseconds, and by gossip. After that it neither
// searches nor announces, but answers until Close. An error means that no node confirmed the exit within LeaveTimeout, or that
// ctx ended. A second call, or one after Close, does nothing.
func (g *Gossip) Leave(ctx context.Context) error {
	g.stopWork()
	done := make(chan error, 1)
	g.starting.Lock()
	list := g.list.Load() // it is not replaced any more, as work has ended
	g.starting.Unlock()
	g.exit.Lock()
	if g.closed || g.left || list == nil {
		g.exit.Unlock()
		return nil
	}
	g.left = true
	g.tasks.Go(func() {
		g.sendExit(ctx, list)
		if g.hasFinished() { // the others exit too, and gossip that nobody receives would take all of LeaveTimeout
			done <- nil
			return
		}
		done <- list.Leave(g.cfg.LeaveTimeout)
	})
	g.exit.Unlock()
	select {
	case err := <-done:
		if err != nil {
			return fmt.Errorf("cluster: leave: %w", err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("cluster: leave: %w", ctx.Err())
	}
}

// hasFinished reports whether this node has announced that it has the final state.
func (g *Gossip) hasFinished() bool {
	g.fact.Lock()
	defer g.fact.Unlock()
	return g.said.Finished
}

// sendExit sends an exit message to all nodes, and waits until they have handled it, for directTimeout at most. Gossip about the
// exit must not overtake the message, since it looks like a failure.
func (g *Gossip) sendExit(ctx context.Context, list *memberlist.Memberlist) {
	g.net.exiting.Store(true)
	ctx, sent := context.WithTimeout(ctx, directTimeout)
	g.tasks.Go(func() {
		defer sent()
		if err := sendAll(list, append([]byte{exitMsg}, g.newest()...), g.peers.all()); err != nil {
			g.cfg.Log.Debug("exit message not sent", "err", err)
		}
	})
	<-ctx.Done()
}

// Close ends gossip without an announcement, as a crash does. When it returns, the port is free and no more events are emitted.
// It is idempotent. A running probe of memberlist may outlive it by a few ProbeIntervals; it holds nothing but a timer.
func (g *Gossip) Close() {
	g.once.Do(func() {
		g.exit.Lock()
		g.closed = true
		g.exit.Unlock()
		g.stop()
		g.tasks.Wait()
		g.log.silent.Store(true)
		if err := g.shutdown(); err != nil {
			g.cfg.Log.Warn("closing gossip failed", "err", err)
		}
	})
}

// shutdown stops the listeners and memberlist.
func (g *Gossip) shutdown() error {
	defer g.net.relays.Wait()
	g.starting.Lock()
	list := g.list.Load() // it does not start any more, as ctx has ended
	g.starting.Unlock()
	if list == nil {
		return g.net.stop()
	}
	return errors.Join(g.net.stop(), list.Shutdown())
}
