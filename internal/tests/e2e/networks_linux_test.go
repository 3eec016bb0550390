package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// newNetwork returns a network of namespaces. Without rights for that it skips the test.
func newNetwork(t *testing.T, nodes int) *rig.Network {
	t.Helper()
	n, err := rig.NewNetwork(rig.NetworkConfig{Nodes: nodes})
	if err != nil {
		t.Skip("needs network namespaces: ", err)
	}
	cleanUp(t, n.Close)
	return n
}

// machines are two machines, a and b, with a link and names of their own.
type machines struct {
	*rig.Network
	t   *testing.T
	dir string // has their /etc/hosts and /etc/resolv.conf
}

func twoMachines(t *testing.T) *machines {
	t.Helper()
	inParallel(t)
	m := &machines{newNetwork(t, 2), t, t.TempDir()}
	m.names(m.IP(0), m.IP(1))
	writeFile(t, m.dir, "resolv.conf", "nameserver 127.0.0.1\n") // where none is: unknown names fail at once
	return m
}

// names gives the machines the names a.lan and b.lan.
func (m *machines) names(a, b string) {
	writeFile(m.t, m.dir, "hosts", fmt.Sprintf("127.0.0.1 localhost\n::1 localhost\n%s a.lan\n%s b.lan\n", a, b))
}

// on returns the command that runs a program on the i-th machine. ip netns exec gives it a mount namespace.
func (m *machines) on(i int) []string {
	const script = `mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf && exec "$@"`
	return append(m.Exec(i), "sh", "-c", script, m.dir)
}

// start starts the node of the i-th machine, which needs no secret.
func (m *machines) start(f *fleet, i int, flags ...string) *process {
	f.t.Helper()
	return f.startApart("ab"[i:i+1], rig.Node{Through: m.on(i), Flags: append(flags, "--insecure")})
}

// train starts a node on each machine with these flags, and checks that they train all steps together. Node a waits for b, as
// it would otherwise begin alone if it has no --join.
func (m *machines) train(t *testing.T, a, b []string) {
	t.Helper()
	f := newRun(t, brief())
	m.start(f, 0, append(a, "--expect=2", "--expect-for=60s")...)
	m.start(f, 1, b...)
	f.finishTogether()
}

// finishTogether finishes the run, and checks that two nodes completed every step.
func (f *fleet) finishTogether() {
	f.t.Helper()
	f.finish()
	for _, r := range rig.Steps(f.audit().Records) {
		if r.World != 2 {
			f.t.Fatalf("%s completed step %d in a view of %d nodes", r.Node, r.Step, r.World)
		}
	}
}

// Both machines have a second network, with the same address on each, to which the default route leads: virtual machines with
// address translation.
func TestNodesOnMachinesWithTwoNetworksTrainTogether(t *testing.T) {
	m := twoMachines(t)
	for i := range 2 {
		check(t, m.Configure(i, "link add nat0 type bridge", "addr add 10.0.2.15/24 dev nat0", "link set nat0 up", "route add default via 10.0.2.2"))
	}
	everywhere := "--bind=0.0.0.0:7946"
	for _, c := range []struct {
		name string
		a, b []string
	}{
		{"b joins a by name", []string{everywhere}, []string{everywhere, "--join=a.lan"}},
		{"both have the same flags", []string{everywhere, "--join=a.lan"}, []string{everywhere, "--join=a.lan"}},
		{"by address, without a port", []string{"--bind=" + m.IP(0)}, []string{"--bind=b.lan", "--join=" + m.IP(0)}},
	} {
		t.Run(c.name, func(t *testing.T) { m.train(t, c.a, c.b) })
	}
}

func TestIPv6AloneIsEnough(t *testing.T) {
	if _, err := os.Stat("/proc/sys/net/ipv6"); err != nil {
		t.Skip("this kernel has no IPv6: ", err)
	}
	m := twoMachines(t)
	for i := range 2 {
		check(t, m.Configure(i, "addr del 127.0.0.1/8 dev lo", "addr flush dev eth0", fmt.Sprintf("addr add fd79::%d/64 dev eth0 nodad", i+1)))
	}
	m.names("fd79::1", "fd79::2")
	m.train(t, []string{"--bind=:7946"}, []string{"--bind=:7946", "--join=a.lan"})
	m.train(t, []string{"--bind=fd79::1:7946", "--grpc=fd79::1:7947"}, []string{"--bind=fd79::2", "--join=[fd79::1]:7946"})

	f := newRun(t, brief())
	launch := append(m.on(0), program, "launch", "-n", "2", "--dir", filepath.Join(f.dir, "launch"), f.job.file)
	if out, err := exec.Command(launch[0], launch[1:]...).CombinedOutput(); err != nil || !strings.Contains(string(out), f.want.Model) {
		t.Errorf("launch: %v\n%s", err, out)
	}
}

// A node whose --join is unreachable reports the address and does not start training. It trains with a node that finds it.
func TestAnUnreachableJoinAddressIsReported(t *testing.T) {
	m := twoMachines(t)
	f := newRun(t, brief())
	a := m.start(f, 0, "--bind=a.lan", "--join=bb.lan,"+m.IP(1))
	text := a.event("unreachable").Text
	for _, part := range []string{"waiting for another node", "bb.lan:7946 (", m.IP(1) + ":7946 (connection refused)", "--join"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q does not say %q", text, part)
		}
	}
	a.await("what the node waits for", func(o rig.Output) bool { return strings.Contains(o.Progress.Waiting, "bb.lan") })
	if step := a.progress().Step; step != 0 {
		t.Errorf("the node is at step %d", step)
	}
	m.start(f, 1, "--bind=0.0.0.0:7950", "--join=a.lan")
	f.finishTogether()
}

// A firewall lets gossip through, and no calls.
func TestANodeWithAnUnreachableRPCPortIsReported(t *testing.T) {
	m := twoMachines(t)
	f := newFleet(t, brief())
	m.start(f, 0, "--bind=a.lan", "--grpc=127.0.0.1:7947", "--advertise-grpc=a.lan:7947", "--expect=2", "--expect-for=60s")
	b := m.start(f, 1, "--bind=b.lan", "--join=a.lan")
	b.await("that it names a", func(o rig.Output) bool { return strings.Contains(o.Progress.Waiting, "a to answer at a.lan:7947") })
	if step := b.progress().Step; step != 0 {
		t.Errorf("b is at step %d", step)
	}
}

func TestANodeOnLoopbackCannotJoinAnotherMachine(t *testing.T) {
	m := twoMachines(t)
	f := newFleet(t, brief())
	a := f.startApart("a", rig.Node{Through: m.on(0), Join: []string{"b.lan"}})
	if code, log := a.exit(), a.log(); code != 2 || !strings.Contains(log, "set --bind") {
		t.Errorf("exit code %d: %s", code, log)
	}
}
