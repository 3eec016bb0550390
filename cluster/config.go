package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// DefaultPort is the default gossip port, the same as memberlist's.
const DefaultPort = 7946

// maxLabelBytes is the maximum length of a label.
const maxLabelBytes = 248

// maxIncarnation is 2⁵³-1, the largest integer that is exact for programs that parse JSON numbers as float64, such as JavaScript.
const maxIncarnation = 1<<53 - 1

// NewIncarnation returns a random incarnation number for a new process.
func NewIncarnation() uint64 { return 1 + rand.Uint64N(maxIncarnation) }

// Config configures gossip: the node's name, its address, and the seeds to join. A zero field below Log gets the default given
// in its comment. All nodes of a cluster should use the same intervals.
type Config struct {
	Name        string // the node's ID; it and Incarnation must match every fact passed to Start and Update
	Incarnation uint64 // random per process, and not 0: see NewIncarnation

	// Bind is the address to listen on, UDP and TCP: "ip:port", "ip", "host:port" or ":port". The port is DefaultPort if
	// it is missing, and chosen by the system if it is 0. Empty: the loopback address, port 0. In place of the host, an interface
	// ("ib0") or a subnet ("10.1.0.0/16") selects this machine's address there.
	Bind string

	// Advertise is the address at which other nodes reach this node, "ip:port" or "ip"; set it behind NAT. The default is the
	// address of Bind or, if that is a wildcard address, the address of this machine on the network of the other nodes; see
	// Reached.
	Advertise string

	// Reached is called on the first contact with another node if AdvertiseIP could only guess this node's address. It is called
	// again if the machine loses that address, or if a node makes contact on another network while this node knows no live node.
	// It receives the address, and returns the Addr to use in this node's facts from then on. It is first called before the first
	// event, from any goroutine. If it is nil, facts are announced unchanged.
	Reached func(ip netip.Addr) (server string)

	Secret   []byte   // its SHA-256 is the AES-256-GCM key of gossip. Empty: no encryption
	Accept   [][]byte // additional secrets to accept during secret rotation
	Insecure bool     // allows addresses other than loopback without a Secret, or with one that is easy to guess
	Label    string   // the same on all nodes of a cluster; separates clusters on the same network

	// Receive is called with each message that another node has sent with Send. It must return quickly, and must not call Send.
	// It may keep the message. nil: messages are dropped.
	Receive func(msg []byte)

	// Exited is called with the last fact of each node whose exit message arrives. Events may lack that fact: if the message is
	// delayed by more than half a second, the node may already have Failed with an older one. It must return quickly, and may be nil.
	Exited func(last view.Fact)

	// Join lists seeds, nodes to join: "host:port", "host", "ip", "[ip6]:port". All addresses of a host name are tried,
	// and the name is resolved again for every attempt.
	Join []string

	// Discover returns more seeds, and is called again for every attempt. They may be stale, so invalid ones are ignored and no failure
	// to join is final. nil: there are none.
	Discover func() []string

	// Wait lets Start succeed even if no seed responds yet, since this node may be the first. Discovery continues until Close;
	// Joined waits for it. Without Wait, Start fails after JoinTimeout.
	Wait bool

	Log *slog.Logger // nil: no log

	// Nodes is the expected number of nodes, 0 if unknown. For every 16 of them, up to 128, the defaults of ProbeInterval, ProbeTimeout
	// and GossipInterval count once: many nodes often share a machine, where false suspicions would cause more of the same.
	Nodes int

	JoinTimeout   time.Duration // how long Start tries to join a seed, and how long a node that is a seed itself waits for others: 10 s
	RejoinEvery   time.Duration // minimum interval between attempts to reach seeds and lost nodes; up to twice as long with jitter: 15 s
	LostFor       time.Duration // how long a lost node is retried: 24 h
	UpdateEvery   time.Duration // minimum interval between announcements of this node's fact: 200 ms
	LeaveTimeout  time.Duration // how long Leave may take: 500 ms
	StreamTimeout time.Duration // for TCP connections, and for each exchange over them: 5 s

	// A silent node fails a probe after about ProbeInterval and is suspected one ProbeInterval later. It counts as failed
	// when it has not refuted the suspicion for SuspicionMult·ProbeInterval, or twice as long if few nodes suspect it: after 3 to
	// 5 s with the defaults. With N > 10 nodes, memberlist multiplies the time to refute by log₁₀ N.
	ProbeInterval  time.Duration // between probes; each probes one node: 500 ms
	ProbeTimeout   time.Duration // for the UDP reply, before TCP and other nodes are tried: 250 ms
	SuspicionMult  int           // 4
	GossipInterval time.Duration // between packets, if there are updates: 50 ms
	GhostFor       time.Duration // how long a failed node is still told that it has failed, so that it can refute this: 30 s

	// Resolve returns the addresses of a host name. Default: the system's resolver.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)

	// Cut reports whether everything sent to a gossip address is dropped, for tests that partition a network. It is called
	// from many goroutines. nil: nothing is dropped.
	Cut func(to netip.AddrPort) bool

	noRepairs bool // for tests: memberlist's periodic exchange of states is off
}

// withDefaults returns c with its zero fields filled in.
func (c Config) withDefaults() Config {
	if c.Bind == "" {
		c.Bind = netip.AddrPortFrom(loopbackIP(), 0).String()
	}
	c.Bind = Bracket(c.Bind)
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	c.JoinTimeout = cmp.Or(c.JoinTimeout, 10*time.Second)
	c.RejoinEvery = cmp.Or(c.RejoinEvery, 15*time.Second)
	c.LostFor = cmp.Or(c.LostFor, 24*time.Hour)
	c.UpdateEvery = cmp.Or(c.UpdateEvery, 200*time.Millisecond)
	c.LeaveTimeout = cmp.Or(c.LeaveTimeout, 500*time.Millisecond)
	c.StreamTimeout = cmp.Or(c.StreamTimeout, 5*time.Second)
	slower := time.Duration(min(max((c.Nodes+15)/16, 1), 8))
	c.ProbeInterval = cmp.Or(c.ProbeInterval, slower*500*time.Millisecond)
	c.ProbeTimeout = cmp.Or(c.ProbeTimeout, slower*250*time.Millisecond)
	c.SuspicionMult = cmp.Or(c.SuspicionMult, 4)
	c.GossipInterval = cmp.Or(c.GossipInterval, slower*50*time.Millisecond)
	c.GhostFor = cmp.Or(c.GhostFor, 30*time.Second)
	if c.Resolve == nil {
		c.Resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if c.Cut == nil {
		c.Cut = func(netip.AddrPort) bool { return false }
	}
	return c
}

// Validate returns an error if the configuration is invalid. It opens no sockets.
func (c Config) Validate() error {
	_, _, _, err := c.withDefaults().check()
	return err
}

// check validates a configuration that has its defaults. It returns the address to listen on, the one to advertise (port 0
// stands for the port that is listened on), and the seeds.
func (c Config) check() (bind, advertise netip.AddrPort, seeds []seed, err error) {
	fail := func(err error) (netip.AddrPort, netip.AddrPort, []seed, error) {
		return netip.AddrPort{}, netip.AddrPort{}, nil, fmt.Errorf("cluster: %w", err)
	}
	if err := c.checkFields(); err != nil {
		return fail(err)
	}
	if bind, err = c.bind(); err != nil {
		return fail(err)
	}
	if advertise, err = c.advertise(bind); err != nil {
		return fail(err)
	}
	if seeds, err = parseSeeds(c.Join); err != nil {
		return fail(err)
	}
	return bind, advertise, seeds, nil
}

func (c Config) checkFields() error {
	switch {
	case c.Name == "":
		return errors.New("the node has no name")
	case c.Incarnation == 0:
		return errors.New("the node's incarnation is 0; it must be a random nonzero number")
	case len(c.Accept) > 0 && len(c.Secret) == 0, slices.ContainsFunc(c.Accept, func(s []byte) bool { return len(s) == 0 }):
		return errors.New("one of the secrets is empty")
	case len(c.Label) > maxLabelBytes:
		return fmt.Errorf("the label has %d bytes, at most %d are allowed", len(c.Label), maxLabelBytes)
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"JoinTimeout", c.JoinTimeout},
		{"RejoinEvery", c.RejoinEvery},
		{"LostFor", c.LostFor},
		{"UpdateEvery", c.UpdateEvery},
		{"LeaveTimeout", c.LeaveTimeout},
		{"StreamTimeout", c.StreamTimeout},
		{"ProbeInterval", c.ProbeInterval},
		{"ProbeTimeout", c.ProbeTimeout},
		{"GossipInterval", c.GossipInterval},
		{"GhostFor", c.GhostFor},
		{"SuspicionMult", time.Duration(c.SuspicionMult)},
	} {
		if d.value < 0 {
			return fmt.Errorf("%s is negative", d.name)
		}
	}
	return nil
}

// Secrets returns Secret and those of Accept, nil without a Secret.
func (c Config) Secrets() [][]byte {
	if len(c.Secret) == 0 {
		return nil
	}
	return append([][]byte{c.Secret}, c.Accept...)
}

// node returns the process that the configuration is for.
func (c Config) node() view.Node { return view.Node{ID: c.Name, Incarnation: c.Incarnation} }
