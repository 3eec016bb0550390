package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// Namespaces are network namespaces, one for each node and one for a bridge, joined by veth links:
//
//	dlcPID-1 ── eth0 ═══ v0 ─┐
//	dlcPID-2 ── eth0 ═══ v1 ─┼─ sw, in dlcPID-sw
//	   …                     ┘
//
// Deleting the namespaces removes all of it; the machine's own network is never changed. A process may have one Namespaces
// at a time.
type Namespaces struct{ nodes int }

// Prefix and the process ID start the names of the namespaces and control groups that a process creates.
const Prefix = "dlc"

// Subnet contains the addresses of all nodes.
const Subnet = "10.79.0.0/24"

// NewNamespaces creates the namespaces. It fails without root and without ip.
func NewNamespaces(nodes int) (*Namespaces, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("creating network namespaces needs root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return nil, errors.New("ip is not installed (package iproute2)")
	}
	removeStale()
	n := &Namespaces{nodes}
	if err := n.make(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func prefix() string { return fmt.Sprintf("%s%d", Prefix, os.Getpid()) }

// Name is the namespace of the i-th node, from 0.
func (n *Namespaces) Name(i int) string { return fmt.Sprintf("%s-%d", prefix(), i+1) }

// Switch is the namespace of the bridge; v0, v1, … are the bridge's ends of the links.
func (n *Namespaces) Switch() string { return prefix() + "-sw" }

// IP is the address of the i-th node, on its device eth0.
func (n *Namespaces) IP(i int) string { return fmt.Sprintf("10.79.0.%d", i+1) }

// Exec is the command that runs a program, given as further arguments, in the i-th node's namespace.
func (n *Namespaces) Exec(i int) []string { return []string{"ip", "netns", "exec", n.Name(i)} }

// learnedNeighbors is the largest number of nodes that use ARP. All namespaces share one table, in which Linux keeps at most 1024
// entries that it has learned, and it drops packets to further addresses.
const learnedNeighbors = 16

func mac(i int) string { return fmt.Sprintf("02:00:00:00:00:%02x", i+1) }

func (n *Namespaces) make() error {
	if err := command("", "ip", "netns", "add", n.Switch()); err != nil {
		return err
	}
	if err := IPBatch(n.Switch(), "link add sw type bridge", "link set sw up"); err != nil {
		return err
	}
	for i := range n.nodes {
		if err := command("", "ip", "netns", "add", n.Name(i)); err != nil {
			return err
		}
		if err := IPBatch(n.Switch(), fmt.Sprintf("link add v%d type veth peer name eth0 netns %s", i, n.Name(i)), fmt.Sprintf("link set v%d master sw up", i)); err != nil {
			return err
		}
		setup := []string{"link set lo up", "link set eth0 address " + mac(i) + " up", "addr add " + n.IP(i) + "/24 dev eth0"}
		for peer := 0; n.nodes > learnedNeighbors && peer < n.nodes; peer++ {
			setup = append(setup, fmt.Sprintf("neigh add %s lladdr %s dev eth0 nud permanent", n.IP(peer), mac(peer)))
		}
		if err := IPBatch(n.Name(i), setup...); err != nil {
			return err
		}
	}
	return nil
}

// Limit sets the rate and the burst of the i-th node's link in both directions, in tc's notation: 200mbit, 64kb.
func (n *Namespaces) Limit(i int, rate, burst string) error {
	for _, at := range [][2]string{{n.Name(i), "eth0"}, {n.Switch(), fmt.Sprintf("v%d", i)}} {
		if err := command("", "tc", "-n", at[0], "qdisc", "replace", "dev", at[1], "root", "tbf", "rate", rate, "burst", burst, "latency", "100ms"); err != nil {
			return err
		}
	}
	return nil
}

// Close deletes the namespaces. It ignores those that were never created.
func (n *Namespaces) Close() error {
	names, err := List()
	errs := []error{err}
	for _, name := range names {
		if strings.HasPrefix(name, prefix()+"-") {
			errs = append(errs, command("", "ip", "netns", "del", name))
		}
	}
	return errors.Join(errs...)
}

// removeStale deletes the namespaces of processes that were killed.
func removeStale() {
	names, err := List()
	if err != nil {
		return // creating namespaces will fail for the same reason
	}
	for _, name := range names {
		pid, rest, ok := strings.Cut(strings.TrimPrefix(name, Prefix), "-")
		if !ok || rest == "" || !strings.HasPrefix(name, Prefix) || Alive(pid) {
			continue
		}
		_ = command("", "ip", "netns", "del", name) // another process may have deleted it
	}
}

// Alive reports whether a process with this ID exists. An invalid ID counts as alive.
func Alive(pid string) bool {
	if _, err := strconv.ParseUint(pid, 10, 32); err != nil {
		return true
	}
	_, err := os.Stat("/proc/" + pid)
	return err == nil
}

// List returns the names of all network namespaces.
func List() (names []string, err error) {
	out, err := exec.Command("ip", "netns", "list").Output()
	if err != nil {
		return nil, fmt.Errorf("ip netns list: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) > 0 {
			names = append(names, f[0])
		}
	}
	return names, nil
}

// IPBatch runs commands of ip in a namespace.
func IPBatch(ns string, lines ...string) error {
	return command(strings.Join(lines, "\n")+"\n", "ip", "-n", ns, "-batch", "-")
}

// commandTimeout is generous: ip and tc are slow on a busy machine.
const commandTimeout = time.Minute

func command(stdin, name string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, name, args...)
	c.Stdin = strings.NewReader(stdin)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s%s", name, strings.Join(args, " "), err, bytes.TrimSpace(out), indent(stdin))
	}
	return nil
}

func indent(text string) string {
	if text == "" {
		return ""
	}
	return "\n\t" + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n\t")
}
