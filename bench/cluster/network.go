package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// network is a namespace for each node, and one for the switch that connects them. It has no route to anything else.
//
//	eth0 ── token bucket ── delay ──► bridge ── token bucket ──► eth0
type network struct {
	nodes      int
	namespaces []string // that exist
	cables     []*cable
}

const (
	frameBytes = 1514
	tapFrames  = 10_000                 // that a tap device holds until its cable reads them
	queueTime  = 100 * time.Millisecond // at the link's rate; further frames are dropped
	minRTO     = 200 * time.Millisecond // Linux's least timeout for a retransmission
)

// burstFrames returns how many frames a link may send faster than its rate: 4, or at rates for which the kernel's timers are too
// coarse for that, those of 125 µs. These are 10 at an unscaled 1 Gbit/s.
func burstFrames(m model) int { return max(4, int(float64(m.link)/m.stretch()/8*125e-6/frameBytes)) }

func namespace(node int) string { return fmt.Sprintf("dlc%d-%d", os.Getpid(), node) }
func hub() string               { return fmt.Sprintf("dlc%d-switch", os.Getpid()) }
func port(node int) string      { return fmt.Sprintf("port%d", node) }
func address(node int) string   { return fmt.Sprintf("10.77.0.%d", node+1) }
func hardware(node int) string  { return fmt.Sprintf("02:00:00:00:00:%02x", node+1) }

// create makes the network of a model, with links of unlimited rate. After an error it must still be closed.
func (n *network) create(m model) error {
	n.nodes = m.machines
	if err := n.addNamespace(hub()); err != nil {
		return err
	}
	ports := []string{"link add bridge0 type bridge", "link set bridge0 up"}
	for i := range n.nodes {
		if err := n.addNamespace(namespace(i)); err != nil {
			return err
		}
		if err := n.connect(i, m.real(m.latency)); err != nil {
			return err
		}
		if err := batch("ip", namespace(i), n.settings(i, m)...); err != nil {
			return err
		}
		ports = append(ports, fmt.Sprintf("link set %s master bridge0 txqueuelen %d up", port(i), tapFrames))
	}
	return batch("ip", hub(), ports...)
}

func (n *network) addNamespace(name string) error {
	if err := batch("ip", "", "netns add "+name); err != nil {
		return err
	}
	n.namespaces = append(n.namespaces, name)
	return nil
}

// connect makes the two ends of a node's link.
func (n *network) connect(node int, delay time.Duration) error {
	if delay == 0 {
		return batch("ip", hub(), fmt.Sprintf("link add %s type veth peer name eth0 netns %s", port(node), namespace(node)))
	}
	near, far := fmt.Sprintf("dl%dn%d", os.Getpid(), node), fmt.Sprintf("dl%ds%d", os.Getpid(), node)
	c, err := newCable(near, far, delay)
	if err != nil {
		return err
	}
	n.cables = append(n.cables, c)
	return batch("ip", "",
		fmt.Sprintf("link set dev %s netns %s name eth0", near, namespace(node)),
		fmt.Sprintf("link set dev %s netns %s name %s", far, hub(), port(node)))
}

// settings returns the commands of ip that configure a node. The kernel's clock is not slowed, so its timers are kept out of the
// result: the timeout for retransmissions is stretched, ARP is not used, and the congestion control is Reno, which unlike CUBIC
// and BBR counts round trips and not seconds.
func (n *network) settings(node int, m model) []string {
	lines := []string{
		"link set lo up",
		fmt.Sprintf("link set eth0 address %s txqueuelen %d gso_max_segs %d up", hardware(node), tapFrames, burstFrames(m)-2),
		fmt.Sprintf("address add %s/24 dev eth0 noprefixroute", address(node)),
		fmt.Sprintf("route add 10.77.0.0/24 dev eth0 congctl reno rto_min %dms", m.real(minRTO).Milliseconds()),
	}
	for other := range n.nodes {
		if other != node {
			lines = append(lines, fmt.Sprintf("neighbour add %s lladdr %s dev eth0", address(other), hardware(other)))
		}
	}
	return lines
}

// limit gives both directions of all links the model's rate, which counts the headers of Ethernet, IP and TCP.
func (n *network) limit(m model) error {
	bucket := fmt.Sprintf("root tbf rate %.0fbit burst %d limit %.0f",
		float64(m.link)/m.stretch(), burstFrames(m)*frameBytes, float64(m.link)/8*queueTime.Seconds())
	var ports []string
	for i := range n.nodes {
		if err := batch("tc", namespace(i), "qdisc add dev eth0 "+bucket); err != nil {
			return err
		}
		ports = append(ports, "qdisc add dev "+port(i)+" "+bucket)
	}
	return batch("tc", hub(), ports...)
}

func (n *network) close() (err error) {
	for _, c := range n.cables {
		err = errors.Join(err, c.close())
	}
	for _, name := range n.namespaces {
		err = errors.Join(err, batch("ip", "", "netns delete "+name))
	}
	return err
}

// batch runs commands of ip or tc in a namespace; "" is that of this process.
func batch(program, namespace string, lines ...string) error {
	args := []string{"-batch", "-"}
	if namespace != "" {
		args = append([]string{"-netns", namespace}, args...)
	}
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", program, lines, err, bytes.TrimSpace(out))
	}
	return nil
}
