package rig

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// NetworkConfig describes a Network.
type NetworkConfig struct {
	Nodes int
	Seed  uint64 // of the losses

	// Stretch, if not 0, makes the network part of a scale model in which everything takes Stretch times as long. The kernel's
	// clock is not slowed, so its timers are kept out of the result: queues and the timeout for retransmissions are stretched,
	// ARP is not used, and the congestion control is Reno, which unlike CUBIC and BBR counts round trips and not seconds.
	Stretch float64
}

// Network is a network namespace for each node, and one for the switch that connects them. It has no route to anything else, and
// does not change this computer's own network. Set and Close must not be called concurrently.
//
//	eth0 ── token bucket ──► port ── bridge ── port ── token bucket ──► eth0
type Network struct {
	cfg   NetworkConfig
	hub   string // namespace of the switch; "" until it exists
	hosts []*host
}

// host is the namespace of a node.
type host struct {
	*wire
	namespace string
	cable     *cable // nil until the link has had a delay or losses
}

const (
	namespaceDir = "/var/run/netns"
	subnet       = "10.79.0.0/24"
	queueTime    = 100 * time.Millisecond // of a token bucket at its rate; further frames are dropped
	minRTO       = 200 * time.Millisecond // Linux's least timeout for a retransmission

	// learnedNeighbors is the largest number of nodes that use ARP. All namespaces share one table, in which Linux keeps at most
	// 1024 entries that it has learned, and it drops packets to further addresses.
	learnedNeighbors = 16
)

func mac(i int) string  { return fmt.Sprintf("02:00:00:00:00:%02x", i+1) }
func port(i int) string { return fmt.Sprint("port", i) }

// NewNetwork creates a network whose links have no limits. It needs root, and the programs ip and tc.
func NewNetwork(cfg NetworkConfig) (*Network, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("creating network namespaces needs root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return nil, errors.New("ip is not installed (package iproute2)")
	}
	removeStale(namespaceDir, func(path string) error { return batch("ip", "", "netns delete "+filepath.Base(path)) })
	n := &Network{cfg: cfg}
	if err := n.create(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Network) create() (err error) {
	if n.hub, err = addNamespace(); err != nil {
		return err
	}
	ports := []string{"link add bridge0 type bridge", "link set bridge0 up"}
	for i := range n.cfg.Nodes {
		name, err := addNamespace()
		if err != nil {
			return err
		}
		n.hosts = append(n.hosts, &host{wire: newWire(n.cfg.Seed, i), namespace: name})
		ports = append(ports, "link add "+port(i)+" type veth peer name eth0 netns "+name, "link set "+port(i)+" master bridge0 up")
	}
	if err := batch("ip", n.hub, ports...); err != nil {
		return err
	}
	for i := range n.hosts {
		setup := []string{"link set lo up", "link set eth0 address " + mac(i) + " up", "address add " + n.IP(i) + "/24 dev eth0 noprefixroute", n.route(i, "eth0")}
		for peer := range n.hosts {
			if n.cfg.Stretch > 0 || n.cfg.Nodes > learnedNeighbors {
				setup = append(setup, "neighbour add "+n.IP(peer)+" lladdr "+mac(peer)+" dev eth0")
			}
		}
		if err := n.Configure(i, setup...); err != nil {
			return err
		}
	}
	return nil
}

func addNamespace() (name string, err error) {
	name = newName()
	if err := batch("ip", "", "netns add "+name); err != nil {
		return "", err
	}
	return name, nil
}

// route returns the command of ip that sends the packets of the i-th node to a device.
func (n *Network) route(i int, device string) string {
	route := "route replace " + subnet + " dev " + device + " src " + n.IP(i)
	if n.cfg.Stretch > 0 {
		route += fmt.Sprintf(" congctl reno rto_min %.0fms", n.cfg.Stretch*Millis(minRTO))
	}
	return route
}

// IP returns the address of the i-th node, from 0, on its device eth0.
func (n *Network) IP(i int) string { return fmt.Sprint("10.79.0.", i+1) }

// Exec returns the command that runs a program, given as further arguments, in the i-th node's namespace.
func (n *Network) Exec(i int) []string { return []string{"ip", "netns", "exec", n.hosts[i].namespace} }

// Enter is like Exec, but the program still sees the cgroups.
func (n *Network) Enter(i int) []string {
	return []string{"nsenter", "--net=" + filepath.Join(namespaceDir, n.hosts[i].namespace)}
}

// Place returns the place of the i-th node, which has the default ports and needs no secret.
func (n *Network) Place(i int) Place {
	return Place{Exec: n.Exec(i), Gossip: n.IP(i) + ":7946", Server: n.IP(i) + ":7947"}
}

// Configure runs commands of ip in the i-th node's namespace.
func (n *Network) Configure(i int, commands ...string) error {
	return batch("ip", n.hosts[i].namespace, commands...)
}

// Do calls f in the i-th node's namespace, to which the sockets that f opens belong.
func (n *Network) Do(i int, f func() error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close() // only read
	there, err := os.Open(filepath.Join(namespaceDir, n.hosts[i].namespace))
	if err == nil {
		err = errors.Join(unix.Setns(int(there.Fd()), unix.CLONE_NEWNET), there.Close())
	}
	if err == nil {
		err = f()
	}
	if stuck := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); stuck != nil {
		return errors.Join(err, stuck) // the thread stays locked, so that no other goroutine runs in the namespace
	}
	runtime.UnlockOSThread()
	return err
}

// Traffic returns the bytes that the i-th node's link has carried.
func (n *Network) Traffic(i int) (received, sent uint64, err error) {
	err = n.Do(i, func() error {
		text, err := os.ReadFile("/proc/thread-self/net/dev")
		if err != nil {
			return err
		}
		_, counters, _ := strings.Cut(string(text), "eth0:")
		var other uint64
		_, err = fmt.Sscan(counters, &received, &other, &other, &other, &other, &other, &other, &other, &sent)
		return err
	})
	return received, sent, err
}

// SetAll sets the links of all nodes.
func (n *Network) SetAll(l Link) error {
	for i := range n.hosts {
		if err := n.Set(i, l); err != nil {
			return err
		}
	}
	return nil
}

// Set changes the link of the i-th node. It fails if the kernel has no token buckets for a rate, or no tun devices for a delay
// or losses.
func (n *Network) Set(i int, l Link) (err error) {
	h := n.hosts[i]
	old, hadCable := h.get(), h.cable != nil
	if h.cable == nil && l.impaired() {
		if h.cable, err = n.newCable(i); err != nil {
			return err
		}
	}
	if h.cable != nil {
		// A real link loses single frames, so with losses the cable must not get whole packets.
		if err := h.cable.offload(l.Loss == 0); err != nil {
			return fmt.Errorf("setting the offloads of a device: %w", err)
		}
	}
	newCable := h.cable != nil && !hadCable
	if l.Rate != old.Rate || l.Burst != old.Burst || newCable {
		if err := n.limit(i, old, l); err != nil {
			return err
		}
	}
	h.set(l)
	if l.Down != old.Down { // at the switch, so that the node loses the carrier
		state := " up"
		if l.Down {
			state = " down"
		}
		if err := batch("ip", n.hub, "link set "+port(i)+state); err != nil {
			return err
		}
	}
	return n.Configure(i, n.reroute(i, old, l)...)
}

// impaired reports whether the packets of a link pass through a cable.
func (l Link) impaired() bool { return l.Delay > 0 || l.Loss > 0 }

// reroute returns the commands of ip that change the routes of the i-th node from one link to another.
func (n *Network) reroute(i int, from, to Link) (commands []string) {
	if from.impaired() != to.impaired() {
		device := "eth0"
		if to.impaired() {
			device = cableDevice
		}
		commands = append(commands, n.route(i, device))
	}
	for peer := range n.hosts {
		cut := n.IP(peer) + "/32 dev lo src " + n.IP(i) // a route by lo to an address that isn't lo's loses the packets
		switch was, is := slices.Contains(from.Cut, peer), slices.Contains(to.Cut, peer); {
		case is && !was:
			commands = append(commands, "route add "+cut)
		case was && !is:
			commands = append(commands, "route del "+cut)
		}
	}
	return commands
}

// limit replaces the token buckets of the i-th node. A cable gets one as well, because only a queue before the delay makes a
// sender wait. Two equal buckets in a row act as one.
func (n *Network) limit(i int, from, to Link) error {
	h, burst := n.hosts[i], cmp.Or(to.Burst, Burst(to.Rate))
	segments := burst - 2 // packets that fit into the burst are not cut into frames, which saves much CPU time
	if to.Rate == 0 && to.Burst == 0 {
		segments = 1<<16 - 1
	}
	queue := max(to.Rate/8*queueTime.Seconds()*max(1, n.cfg.Stretch), float64(2*burst*frameBytes))
	bucket := fmt.Sprintf("tbf rate %.0fbit burst %d limit %.0f", to.Rate, burst*frameBytes, queue)
	if to.Rate == 0 {
		bucket = "pfifo limit 10000"
	}
	devices := [][2]string{{n.hub, port(i)}, {h.namespace, "eth0"}}
	if h.cable != nil {
		devices = append(devices, [2]string{h.namespace, cableDevice})
	}
	for _, d := range devices {
		namespace, device := d[0], d[1]
		if err := batch("ip", namespace, fmt.Sprint("link set ", device, " gso_max_segs ", segments)); err != nil {
			return err
		}
		if to.Rate == 0 && from.Rate == 0 {
			continue
		}
		if err := batch("tc", namespace, "qdisc replace dev "+device+" root "+bucket); err != nil {
			return err
		}
	}
	return nil
}

// Close removes the network.
func (n *Network) Close() (err error) {
	var commands []string
	for _, h := range n.hosts {
		if h.cable != nil {
			err = errors.Join(err, h.cable.close())
		}
		commands = append(commands, "netns delete "+h.namespace)
	}
	if n.hub != "" {
		commands = append(commands, "netns delete "+n.hub)
	}
	n.hub, n.hosts = "", nil
	return errors.Join(err, batch("ip", "", commands...))
}

// batch runs commands of ip or tc, if there are any, in a namespace; "" is that of this process.
func batch(program, namespace string, commands ...string) error {
	if len(commands) == 0 {
		return nil
	}
	args := []string{"-batch", "-"}
	if namespace != "" {
		args = append([]string{"-netns", namespace}, args...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", program, commands, err, bytes.TrimSpace(out))
	}
	return nil
}
