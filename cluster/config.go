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

	"github.com/dlnode/dlnode/cluster/view"
)

// DefaultPort is the gossip port where none is given, memberlist's own.
const DefaultPort = 7946

// maxLabelBytes is the greatest length of a label.
const maxLabelBytes = 248

// maxIncarnation is 2⁵³-1. Up to there, numbers in JSON are exact for programs that read them as floating-point ones, as JavaScript does.
const maxIncarnation = 1<<53 - 1

// NewIncarnation draws the number of a process.
func NewIncarnation() uint64 { return 1 + rand.Uint64N(maxIncarnation) }

// Config is what gossip needs to know: the node's name, its address, and where to find others. A zero field below Log
// gets the default in its comment; all nodes of a cluster should have the same intervals.
type Config struct {
	Name        string // the node's ID; with Incarnation it must be that of every fact given to Start and Update
	Incarnation uint64 // drawn at random by each process, not 0: see NewIncarnation

	// Bind is the address to listen on, UDP and TCP: "ip:port", "ip", "host:port" or ":port". The port is DefaultPort if
	// it is missing, and chosen by the system if it is 0. Empty: the loopback address, port 0.
	Bind string

	// Advertise is the address under which others reach this node, "ip:port" or "ip", if it is behind a translated
	// address. Empty: the address of Bind. If that stands for all addresses of the machine, it is the one by which this node
	// and the first other one reach each other; see Reached.
	Advertise string

	// Reached is called when this node and another one have reached each other for the first time, with this node's address
	// for the others, if AdvertiseIP could only guess it. It returns the Addr of this node's facts from then on. It is
	// called before the first event, from any goroutine. nil: facts are announced as they are given.
	Reached func(ip netip.Addr) (server string)

	Secret   []byte   // of any length; its SHA-256 is the AES-256-GCM key of gossip. Empty: no encryption
	Accept   [][]byte // other secrets that nodes may have, while Secret is being changed
	Insecure bool     // allows addresses other than loopback without a Secret
	Label    string   // the same on all nodes of a cluster; keeps clusters on one network apart

	// Receive is called with each message that another node has sent by Send. It must return soon, and must not call Send. It may keep
	// the message. nil: messages are dropped.
	Receive func(msg []byte)

	// Join lists seeds, nodes to join: "host:port", "host", "ip", "[ip6]:port". All addresses of a host name are tried,
	// and the name is resolved again for every try.
	Join []string

	// Wait lets Start succeed although no seed answers yet: this node may be the first. The search goes on until Close;
	// Joined waits for it. Without Wait, Start fails after JoinTimeout.
	Wait bool

	Log *slog.Logger // nil: no log

	JoinTimeout   time.Duration // how long Start tries to join a seed, and how long a node that is a seed itself waits for others: 10 s
	RejoinEvery   time.Duration // least time between searches for seeds and lost nodes, at most twice as long: 15 s
	LostFor       time.Duration // how long a lost node is searched for: 24 h
	UpdateEvery   time.Duration // least time between announcements of this node's fact: 200 ms
	LeaveTimeout  time.Duration // how long Leave may take: 500 ms
	StreamTimeout time.Duration // of TCP connections, and of each exchange over them: 5 s

	// A silent node fails a probe after about ProbeInterval and is suspected one ProbeInterval later. It counts as failed
	// when it has not denied that for SuspicionMult·ProbeInterval, or twice as long if few nodes suspect it: after 3 to
	// 5 s with the defaults.
	ProbeInterval  time.Duration // between probes; each is of one node: 500 ms
	ProbeTimeout   time.Duration // for the answer by UDP, before TCP and other nodes are tried: 250 ms
	SuspicionMult  int           // 4
	GossipInterval time.Duration // between packets, if there is news: 50 ms
	GhostFor       time.Duration // how long a failed node is still sent the news that it has failed, so that it can deny it: 30 s

	// Resolve returns the addresses of a host name. Default: the system's resolver.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)

	// Cut reports whether everything sent to a gossip address is lost, for tests that cut a network in two. It is called
	// from many goroutines. nil: nothing is lost.
	Cut func(to netip.AddrPort) bool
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
	c.ProbeInterval = cmp.Or(c.ProbeInterval, 500*time.Millisecond)
	c.ProbeTimeout = cmp.Or(c.ProbeTimeout, 250*time.Millisecond)
	c.SuspicionMult = cmp.Or(c.SuspicionMult, 4)
	c.GossipInterval = cmp.Or(c.GossipInterval, 50*time.Millisecond)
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

// Validate returns what is wrong with a configuration. It opens nothing.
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
		return errors.New("the node's incarnation is 0, want a random number")
	case len(c.Accept) > 0 && len(c.Secret) == 0, slices.ContainsFunc(c.Accept, func(s []byte) bool { return len(s) == 0 }):
		return errors.New("one of several secrets is empty")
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
