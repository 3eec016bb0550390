package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/ports"
)

// TestMain also checks that the tests leave no goroutine behind. It waits for a while, since a probe of memberlist may outlive
// Close.
func TestMain(m *testing.M) {
	code := m.Run()
	var leak error
	for deadline := time.Now().Add(busy); code == 0 && time.Now().Before(deadline); {
		if leak = goleak.Find(); leak == nil {
			break
		}
	}
	if leak != nil {
		fmt.Fprintln(os.Stderr, leak)
		code = 1
	}
	os.Exit(code)
}

// node is a Gossip under test with all its events.
type node struct {
	*Gossip
	fact   view.Fact
	mu     sync.Mutex
	events []Event
}

var incarnations atomic.Uint64

// busy bounds a wait for something that takes milliseconds on an idle machine.
const busy = time.Minute

// quick returns a configuration on loopback whose clocks run eight times as
// fast as the defaults. Its node does not take a slow node for dead.
func quick(name string, join ...string) Config {
	return Config{
		Name: name, Incarnation: incarnations.Add(1), Bind: "127.0.0.1:0", Join: join,
		RejoinEvery: 100 * time.Millisecond, UpdateEvery: 10 * time.Millisecond,
		ProbeInterval: 60 * time.Millisecond, ProbeTimeout: 30 * time.Millisecond,
		GossipInterval: 10 * time.Millisecond, GhostFor: 200 * time.Millisecond,

		SuspicionMult: 10_000, JoinTimeout: busy, LeaveTimeout: busy, StreamTimeout: busy,
	}
}

// alert is quick for a node that has to notice a death. On a busy machine, it can also take a live node for dead,
// until that refutes it.
func alert(name string, join ...string) Config {
	cfg := quick(name, join...)
	cfg.SuspicionMult = 4
	return cfg
}

func factOf(cfg Config) view.Fact {
	return view.Fact{ID: cfg.Name, Incarnation: cfg.Incarnation, Addr: cfg.Name + ":1"}
}

func start(t *testing.T, cfg Config) *node {
	t.Helper()
	n := &node{fact: factOf(cfg)}
	g, err := Start(cfg, n.fact, n.hear)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			n.mu.Lock()
			last := n.events[max(0, len(n.events)-8):]
			t.Logf("%s has the status %+v, and the last events %+v", cfg.Name, g.Status(), last)
			n.mu.Unlock()
		}
		g.Close()
	})
	n.Gossip = g
	return n
}

func (n *node) hear(ev Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, ev)
}

// last returns n's last event about a node.
func (n *node) last(about view.Node) (ev Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.events {
		if e.Fact.Node() == about {
			ev = e
		}
	}
	return ev
}

func (n *node) sees(other *node) bool {
	k := n.last(other.fact.Node()).Kind
	return k == Up || k == Update
}

func eventually(t *testing.T, what string, holds func() bool) time.Duration {
	t.Helper()
	begin := time.Now()
	for !holds() {
		if time.Since(begin) > busy {
			t.Fatalf("after %v still not: %s", time.Since(begin), what)
		}
		time.Sleep(2 * time.Millisecond)
	}
	return time.Since(begin)
}

func everyoneSees(nodes ...*node) func() bool {
	return func() bool {
		for _, a := range nodes {
			for _, b := range nodes {
				if a != b && !a.sees(b) {
					return false
				}
			}
		}
		return true
	}
}

func TestAllFindEachOtherThroughOneSeed(t *testing.T) {
	t.Parallel()
	nodes := []*node{start(t, quick("n0"))}
	for i := 1; i < 5; i++ {
		nodes = append(nodes, start(t, quick(fmt.Sprint("n", i), nodes[0].Addr())))
	}
	eventually(t, "all five see each other", everyoneSees(nodes...))
	if got := nodes[2].last(nodes[4].fact.Node()).Fact; got != nodes[4].fact {
		t.Errorf("n2 knows %+v of n4, want %+v", got, nodes[4].fact)
	}
	if got := nodes[3].Status(); got.Live != 4 || got.Lost != 0 || !got.Joined {
		t.Errorf("status %+v, want 4 live, 0 lost, joined", got)
	}
	if ev := nodes[0].last(nodes[0].fact.Node()); ev.Kind != 0 {
		t.Errorf("n0 has an event about itself: %+v", ev)
	}
}

func TestTheNewestFactArrives(t *testing.T) {
	t.Parallel()
	a := start(t, quick("a"))
	b := start(t, quick("b", a.Addr()))
	fact := a.fact
	for i := range uint64(1000) {
		fact.Transition, fact.Speed = i, float32(i)
		a.Update(fact)
	}
	eventually(t, "b knows a's last fact", func() bool { return b.last(fact.Node()).Fact == fact })
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.events) > 100 {
		t.Errorf("b has %d events for 1000 quick updates", len(b.events))
	}
}

func TestAnExitIsSeenAtOnceAndIsFinal(t *testing.T) {
	t.Parallel()
	var exits atomic.Int32 // exit messages that have arrived
	patient := func(name string, join ...string) *node {
		cfg := quick(name, join...)
		cfg.Exited = func(view.Fact) {
			time.Sleep(directTimeout / 20) // a slow receiver
			exits.Add(1)
		}
		return start(t, cfg)
	}
	a := patient("a")
	b := patient("b", a.Addr())
	c := patient("c", a.Addr())
	eventually(t, "three see each other", everyoneSees(a, b, c))

	// Leave gossips when sendExit returns. Unless that has timed out, the others must have handled the message by then.
	began := time.Now()
	c.sendExit(t.Context(), c.list.Load())
	if n := exits.Load(); n < 2 && time.Since(began) < directTimeout {
		t.Errorf("%d of 2 nodes have handled the exit message", n)
	}
	eventually(t, "a and b have the exit message", func() bool { return exits.Load() == 2 })
	eventually(t, "c has left", func() bool { return a.last(c.fact.Node()).Kind == Left && b.last(c.fact.Node()).Kind == Left })

	if err := c.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "Leave has sent the message too", func() bool { return exits.Load() == 4 })
	c.Close()
	for _, n := range []*node{a, b} {
		// memberlist reports an exit like a failure, and nothing about the node afterwards.
		eventually(t, "memberlist has removed c", func() bool { return n.list.Load().NumMembers() == 2 })
		<-n.mail.settled()
		if ev := n.last(c.fact.Node()); ev.Kind != Left {
			t.Errorf("%s: after the exit came %v", n.fact.ID, ev.Kind)
		}
		if s := n.Status(); s.Live != 1 || s.Lost != 0 {
			t.Errorf("%s: status %+v, want 1 live, 0 lost", n.fact.ID, s)
		}
	}
}

// A leaving node that can't reach all others directly has announced its exit in its fact.
func TestANodeWithALeavingFactHasLeft(t *testing.T) {
	t.Parallel()
	a := start(t, alert("a"))
	b := start(t, quick("b", a.Addr()))
	eventually(t, "a and b see each other", everyoneSees(a, b))
	fact := b.fact
	fact.Leaving = true
	b.Update(fact)
	eventually(t, "a knows that b leaves", func() bool { return a.last(fact.Node()).Fact.Leaving })
	b.Close()
	eventually(t, "b is gone", func() bool { k := a.last(fact.Node()).Kind; return k == Left || k == Failed })
	if k := a.last(fact.Node()).Kind; k != Left {
		t.Errorf("the end of b is %v, want left", k)
	}
}

// With the defaults, since the time they need is the point.
func TestASilentDeathIsNoticedWithinSeconds(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	var nodes []*node
	for i := range 4 {
		cfg := Config{Name: fmt.Sprint("n", i), Incarnation: incarnations.Add(1)}
		if i > 0 {
			cfg.Join = []string{nodes[0].Addr()}
		}
		nodes = append(nodes, start(t, cfg))
	}
	eventually(t, "four see each other", everyoneSees(nodes...))
	dead := nodes[3].fact.Node()
	nodes[3].Close()
	took := eventually(t, "the dead node has failed", func() bool {
		return !slices.ContainsFunc(nodes[:3], func(n *node) bool { return n.last(dead).Kind != Failed })
	})
	t.Logf("all noticed after %v", took)
	// That time depends on the load. Its cause is a failed probe, the start of a suspicion, and the longest wait for a refutation.
	c := nodes[0].settings(netip.MustParseAddrPort(nodes[0].Addr()))
	if limit := time.Duration(2+c.SuspicionMult*c.SuspicionMaxTimeoutMult) * c.ProbeInterval; limit > 5*time.Second {
		t.Errorf("with the defaults, a silent death may go unnoticed for %v", limit)
	}
	eventually(t, "2 nodes live, and 1 is lost", func() bool {
		s := nodes[0].Status()
		return s.Live == 2 && s.Lost == 1
	})
}

func TestARestartedNodeJoinsBeforeItsFormerProcessHasFailed(t *testing.T) {
	t.Parallel()
	a := start(t, alert("a"))
	cfg := quick("b", a.Addr())
	cfg.Bind = ports.Reserve(t)
	former := start(t, cfg)
	eventually(t, "a sees b", func() bool { return a.sees(former) })
	former.Close()
	cfg.Incarnation = incarnations.Add(1)
	again := start(t, cfg)
	eventually(t, "a sees the new b", func() bool { return a.sees(again) })
	eventually(t, "the former process has failed", func() bool { return a.last(former.fact.Node()).Kind == Failed })
	eventually(t, "a knows the new process alone", func() bool {
		s := a.Status()
		return s.Live == 1 && s.Lost == 0 && a.sees(again)
	})
}

func TestDifferentSecretsAreExplained(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, theirs, ours, words string }{
		{"both", "right", "wrong", "the secrets differ)"},
		{"theirs", "right", "", "the peer has a secret, but this node has none"},
		{"ours", "", "wrong", "this node has a secret, but the peer has none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cfg := quick("a")
			cfg.Secret = []byte(c.theirs)
			a := start(t, cfg)
			cfg = quick("b", a.Addr())
			cfg.Secret = []byte(c.ours)
			_, err := Start(cfg, factOf(cfg), func(Event) {})
			if !errors.Is(err, ErrSecret) || !strings.Contains(err.Error(), c.words) || !strings.Contains(err.Error(), a.Addr()) {
				t.Errorf("got %v, want ErrSecret, %q and %s", err, c.words, a.Addr())
			}
			if s := a.Status(); s.Live != 0 {
				t.Errorf("a node without the secret is a member: %+v", s)
			}
		})
	}
}

// The seed leaves before the cut, so only the addresses of lost nodes can bring the halves together.
func TestTwoHalvesFindEachOtherAgain(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	var cut atomic.Bool
	var half sync.Map // of each address
	seed := start(t, quick("seed"))
	var nodes []*node
	for i := range 4 {
		cfg := alert(fmt.Sprint("n", i), seed.Addr())
		cfg.Cut = func(to netip.AddrPort) bool {
			h, _ := half.Load(to.String())
			return cut.Load() && h != i/2
		}
		n := start(t, cfg)
		half.Store(n.Addr(), i/2)
		nodes = append(nodes, n)
	}
	eventually(t, "all see each other", everyoneSees(append(nodes, seed)...))
	if err := seed.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	seed.Close()
	cut.Store(true)
	halves := func() bool {
		for i, a := range nodes {
			for j, b := range nodes {
				if i != j && a.sees(b) != (i/2 == j/2) {
					return false
				}
			}
		}
		return true
	}
	eventually(t, "two halves", halves)
	time.Sleep(500 * time.Millisecond) // memberlist forgets the other half
	cut.Store(false)
	t.Logf("healed after %v", eventually(t, "all see each other again", everyoneSees(nodes...)))
}

func TestAllAddressesOfANameAreTried(t *testing.T) {
	t.Parallel()
	a := start(t, quick("a"))
	port := netip.MustParseAddrPort(a.Addr()).Port()
	var asked atomic.Int32
	cfg := quick("b", fmt.Sprintf("trainer.example:%d", port))
	cfg.Resolve = func(_ context.Context, host string) ([]netip.Addr, error) {
		if host != "trainer.example" {
			t.Errorf("asked for %q", host)
		}
		if asked.Add(1) == 1 {
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.77"), netip.MustParseAddr("::ffff:127.0.0.1")}, nil
	}
	b := start(t, cfg)
	eventually(t, "a and b see each other", everyoneSees(a, b))
	if asked.Load() < 2 {
		t.Error("the name was not resolved again")
	}
}

// The first pod of a headless service finds only itself under the service's name.
func TestANodeThatIsItsOnlySeedHasJoined(t *testing.T) {
	t.Parallel()
	cfg := quick("a")
	cfg.Bind = ports.Reserve(t)
	port := netip.MustParseAddrPort(cfg.Bind).Port()
	cfg.Join = []string{fmt.Sprintf("trainer.example:%d", port)}
	cfg.Resolve = func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
	if s := start(t, cfg).Status(); s.Live != 0 || !s.Joined || len(s.Failed) != 1 || !errors.Is(s.Failed[0].Err, errSelf) {
		t.Errorf("status %+v", s)
	}
}

func TestLoopbackIsThisNodeIfAllAddressesAreBound(t *testing.T) {
	t.Parallel()
	_, port, _ := net.SplitHostPort(ports.Reserve(t))
	cfg := quick("a", "127.0.0.1:"+port)
	cfg.Bind, cfg.Advertise, cfg.Insecure = ":"+port, "127.0.0.2", true
	if s := start(t, cfg).Status(); s.Live != 0 || s.Addr != "127.0.0.2:"+port || len(s.Failed) != 1 || !errors.Is(s.Failed[0].Err, errSelf) {
		t.Errorf("status %+v", s)
	}
}

// everywhere returns a configuration that listens on all addresses, so that the address for others is a guess at first.
func everywhere(name string, reached chan netip.Addr, join ...string) Config {
	cfg := quick(name, join...)
	cfg.Bind, cfg.Insecure = "0.0.0.0:0", true
	cfg.Reached = func(ip netip.Addr) string {
		reached <- ip
		return ip.String() + ":77"
	}
	return cfg
}

func TestTheFirstContactDeterminesTheAddress(t *testing.T) {
	t.Parallel()
	atA, atB := make(chan netip.Addr, 9), make(chan netip.Addr, 9)
	a := start(t, everywhere("a", atA))
	port := a.Gossip.net.bound.Port()
	here := fmt.Sprintf("127.0.0.1:%d", port)

	probe, err := net.Dial("tcp", here) // as a load balancer does: it says nothing
	if err != nil {
		t.Fatal(err)
	}
	probe.Close()
	b := start(t, everywhere("b", atB, here))
	eventually(t, "a and b see each other", everyoneSees(a, b))
	if len(atA) != 1 || len(atB) != 1 {
		t.Errorf("a was told its address %d times, b %d times", len(atA), len(atB))
	}
	if got, want := b.last(a.fact.Node()).Fact.Addr, (<-atA).String()+":77"; got != want {
		t.Errorf("b knows a's server at %s, want %s", got, want)
	}
	a.Update(a.fact) // which still has the address from before
	fact := b.fact
	fact.Speed = 5
	b.Update(fact)
	eventually(t, "a has b's new fact, with the right address", func() bool {
		f := a.last(fact.Node()).Fact
		return f.Speed == 5 && f.Addr != fact.Addr
	})
}

func TestAnUnreachedNodeCloses(t *testing.T) {
	t.Parallel()
	a := start(t, everywhere("a", nil))
	silent, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", a.Gossip.net.bound.Port()))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if err := a.Leave(t.Context()); err != nil {
		t.Error(err)
	}
	a.Close()
}

// Each node lists all machines, so one of its seeds is this node.
func TestANodeAmongItsSeedsDoesNotWaitForEver(t *testing.T) {
	t.Parallel()
	cfg := quick("a")
	cfg.Bind, cfg.Wait, cfg.JoinTimeout = ports.Reserve(t), true, 50*time.Millisecond
	cfg.Join = []string{cfg.Bind, ports.Reserve(t)}
	if err := start(t, cfg).Joined(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestIPv6(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("no IPv6 here: ", err)
	}
	l.Close()
	cfg := quick("a")
	cfg.Bind = "[::1]:0"
	a := start(t, cfg)
	cfg.Name, cfg.Incarnation, cfg.Join = "b", incarnations.Add(1), []string{a.Addr()}
	b := start(t, cfg)
	eventually(t, "a and b see each other", everyoneSees(a, b))
}

func TestUnreachableSeedsAreNamed(t *testing.T) {
	t.Parallel()
	closed := ports.Reserve(t)
	cfg := quick("a", closed, "nowhere.example")
	cfg.JoinTimeout = 200 * time.Millisecond
	cfg.Resolve = func(_ context.Context, host string) ([]netip.Addr, error) {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	_, err := Start(cfg, factOf(cfg), func(Event) {})
	var failed *JoinError
	if !errors.As(err, &failed) {
		t.Fatalf("got %v, want a JoinError", err)
	}
	for _, want := range []string{closed + " (connection refused)", "nowhere.example:7946 (no such host)"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not say %q", err, want)
		}
	}
}

func TestTheFirstNodeWaits(t *testing.T) {
	t.Parallel()
	later := ports.Reserve(t)
	cfg := quick("a", later)
	cfg.Wait = true
	a := start(t, cfg)
	for tries := 0; tries == 0; { // until the first attempt has failed
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		err := a.Joined(ctx)
		cancel()
		failed, ok := errors.AsType[*JoinError](err)
		if !ok || len(failed.Tries) > 1 {
			t.Fatalf("got %v, want a JoinError with one try", err)
		}
		tries = len(failed.Tries)
	}
	cfg = quick("b")
	cfg.Bind = later
	b := start(t, cfg)
	if err := a.Joined(t.Context()); err != nil {
		t.Error(err)
	}
	eventually(t, "a and b see each other", everyoneSees(a, b))
}

func TestAPortInUseIsNamed(t *testing.T) {
	t.Parallel()
	a := start(t, quick("a"))
	cfg := quick("b")
	cfg.Bind = a.Addr()
	_, err := Start(cfg, factOf(cfg), func(Event) {})
	if want := "gossip port " + a.Addr() + " is in use by another process"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestAForeignAddressIsNamed(t *testing.T) {
	t.Parallel()
	cfg := quick("a")
	cfg.Bind, cfg.Insecure = "192.0.2.7:0", true
	_, err := Start(cfg, factOf(cfg), func(Event) {})
	if want := "this machine has no such address"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// A node that has joined and knows no other one would train alone.
func TestJoinedWaitsForTheEventsOfAllNodes(t *testing.T) {
	t.Parallel()
	a := start(t, quick("a"))
	b := start(t, quick("b", a.Addr()))
	eventually(t, "two know each other", everyoneSees(a, b))
	cfg := quick("c", a.Addr())
	cfg.Wait = true
	var handled atomic.Int32
	c, err := Start(cfg, factOf(cfg), func(ev Event) {
		time.Sleep(20 * time.Millisecond)
		if ev.Kind == Up {
			handled.Add(1)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	ctx, cancel := context.WithTimeout(context.Background(), busy)
	defer cancel()
	if err := c.Joined(ctx); err != nil {
		t.Fatal(err)
	}
	if n := handled.Load(); n != 2 {
		t.Errorf("joined after the events of %d nodes, want 2", n)
	}
}

func TestCloseMayBeCalledAgainAndConcurrently(t *testing.T) {
	t.Parallel()
	a := start(t, quick("a"))
	b := start(t, quick("b", a.Addr()))
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(b.Close)
		wg.Go(func() { _ = b.Leave(t.Context()) })
	}
	wg.Wait()
	b.Close()
	if err := b.Leave(t.Context()); err != nil {
		t.Errorf("leave after close: %v", err)
	}
	b.Update(b.fact)
	cfg := quick("c")
	cfg.Bind = b.Addr()
	start(t, cfg) // the port is free
}

func TestLeaveEndsWithItsContext(t *testing.T) {
	t.Parallel()
	a := start(t, quick("a"))
	b := start(t, quick("b", a.Addr()))
	eventually(t, "a and b see each other", everyoneSees(a, b))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := a.Leave(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func TestDiscoveredSeedsMayBeStaleOrLate(t *testing.T) {
	t.Parallel()
	foreign := quick("foreign")
	foreign.Secret = []byte("of another cluster")
	var seeds atomic.Value
	seeds.Store([]string{"torn:", start(t, foreign).Addr()})
	cfg := quick("a")
	cfg.Wait, cfg.Discover = true, func() []string { return seeds.Load().([]string) }
	a := start(t, cfg)
	eventually(t, "a has tried the stale seed", func() bool { return len(a.Status().Failed) == 1 })
	b := start(t, quick("b"))
	seeds.Store([]string{b.Addr()})
	if err := a.Joined(t.Context()); err != nil || !a.sees(b) {
		t.Errorf("a has not joined b: %v", err)
	}
}

// The address of such a node would be searched for a day, and be a seed after a restart.
func TestANodeThatHasTrainedForgetsANodeOfAnotherRun(t *testing.T) {
	t.Parallel()
	a := start(t, alert("a"))
	b := start(t, quick("b", a.Addr()))
	a.fact.Trajectory, a.fact.Transition, b.fact.Trajectory = [32]byte{1}, 5, [32]byte{2}
	a.Update(a.fact)
	b.Update(b.fact)
	eventually(t, "both know the runs", func() bool {
		return a.last(b.fact.Node()).Fact == b.fact && b.last(a.fact.Node()).Fact == a.fact
	})
	if len(a.Others()) != 0 || len(b.Others()) != 1 { // the new node may still adopt the other run
		t.Errorf("a lists %v, and b lists %v", a.Others(), b.Others())
	}
	b.Close()
	eventually(t, "b has failed", func() bool { return a.Status().Live == 0 })
	if s := a.Status(); s.Lost != 0 {
		t.Errorf("status %+v, want no lost node", s)
	}
}
