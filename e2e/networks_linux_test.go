package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// machines are two machines, a and b, as network namespaces with a link and names of their own.
type machines struct {
	*proc.Namespaces
	t   *testing.T
	dir string // has their /etc/hosts and /etc/resolv.conf
}

// twoMachines makes them. Without rights for that it skips the test.
func twoMachines(t *testing.T) *machines {
	t.Helper()
	spaces, err := proc.NewNamespaces(2)
	if err != nil {
		t.Skip("needs network namespaces: ", err)
	}
	t.Cleanup(func() {
		if err := spaces.Close(); err != nil {
			t.Error(err)
		}
	})
	m := &machines{spaces, t, t.TempDir()}
	m.names(spaces.IP(0), spaces.IP(1))
	m.write("resolv.conf", "nameserver 127.0.0.1\n") // where none is: unknown names fail at once
	return m
}

// names gives the machines the names a.lan and b.lan.
func (m *machines) names(a, b string) {
	m.write("hosts", fmt.Sprintf("127.0.0.1 localhost\n::1 localhost\n%s a.lan\n%s b.lan\n", a, b))
}

func (m *machines) write(name, text string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

// set runs commands of ip on the i-th machine.
func (m *machines) set(i int, lines ...string) {
	m.t.Helper()
	if err := proc.IPBatch(m.Name(i), lines...); err != nil {
		m.t.Fatal(err)
	}
}

// on returns the command that runs the program on the i-th machine. ip netns exec gives it a mount namespace.
func (m *machines) on(i int) []string {
	const script = `mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf && exec "$@"`
	return append(m.Exec(i), "sh", "-c", script, m.dir, program)
}

// brief is a job of half a second.
func brief() job {
	return network{samples: 1000, features: 64, units: 64, epochs: 5, global: 96, micro: 8, every: 50}.job("brief")
}

// train starts a node on each machine with these flags, and checks that they train all steps together. Node a waits for b, as
// it would otherwise begin alone if it has no --join.
func (m *machines) train(j job, a, b []string) {
	m.t.Helper()
	want := j.oracle(m.t)
	f := newFleet(m.t, j)
	f.start("a", options{through: m.on(0), alone: true, more: append(a, "--insecure", "--expect", "2", "--expect-for", "60s")})
	f.start("b", options{through: m.on(1), alone: true, more: append(b, "--insecure")})
	f.finish(want)
	f.together()
}

// together checks that two nodes completed every step.
func (f *fleet) together() {
	f.t.Helper()
	for _, r := range f.journals() {
		if i := slices.IndexFunc(r.Records, func(r journal.Record) bool { return r.T == "step" && r.World != 2 }); i >= 0 {
			f.t.Errorf("%s completed step %d in a view of %d nodes", r.Node, r.Records[i].Step, r.Records[i].World)
		}
	}
}

// Both machines have a second network, with the same address on each, to which the default route leads: virtual machines with
// address translation.
func TestNodesOnMachinesWithTwoNetworksTrainTogether(t *testing.T) {
	longtest.Only(t)
	m := twoMachines(t)
	for i := range 2 {
		m.set(i, "link add nat0 type bridge", "addr add 10.0.2.15/24 dev nat0", "link set nat0 up", "route add default via 10.0.2.2")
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
		t.Run(c.name, func(t *testing.T) {
			m.t = t
			m.train(brief(), c.a, c.b)
		})
	}
}

func TestIPv6AloneIsEnough(t *testing.T) {
	longtest.Only(t)
	if _, err := os.Stat("/proc/sys/net/ipv6"); err != nil {
		t.Skip("this kernel has no IPv6: ", err)
	}
	m := twoMachines(t)
	for i := range 2 {
		m.set(i, "addr del 127.0.0.1/8 dev lo", "addr flush dev eth0", fmt.Sprintf("addr add fd79::%d/64 dev eth0 nodad", i+1))
	}
	m.names("fd79::1", "fd79::2")
	j := brief()
	m.train(j, []string{"--bind=:7946"}, []string{"--bind=:7946", "--join=a.lan"})
	m.train(j, []string{"--bind=fd79::1:7946", "--grpc=fd79::1:7947"}, []string{"--bind=fd79::2", "--join=[fd79::1]:7946"})

	f := newFleet(t, j)
	launch := append(m.on(0), "launch", "-n", "2", "--dir", filepath.Join(f.dir, "launch"), f.jobFile())
	out, err := exec.Command(launch[0], launch[1:]...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), j.oracle(t).model) {
		t.Errorf("launch: %v\n%s", err, out)
	}
}

// A node whose --join is unreachable reports the address and does not start training. It trains with a node that finds it.
func TestAnUnreachableJoinAddressIsReported(t *testing.T) {
	longtest.Only(t)
	m := twoMachines(t)
	j := brief()
	want := j.oracle(t)
	f := newFleet(t, j)
	a := f.start("a", options{through: m.on(0), alone: true, more: []string{"--bind=a.lan", "--insecure", "--join=bb.lan," + m.IP(1)}})
	text := a.event("unreachable").Text
	for _, part := range []string{"waiting for another node", "bb.lan:7946 (", m.IP(1) + ":7946 (connection refused)", "--join"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q does not say %q", text, part)
		}
	}
	a.await("what the node waits for", func(o proc.Output) bool { return strings.Contains(o.Progress.Waiting, "bb.lan") })
	if step := a.progress().Step; step != 0 {
		t.Errorf("the node is at step %d", step)
	}
	f.start("b", options{through: m.on(1), alone: true, more: []string{"--bind=0.0.0.0:7950", "--insecure", "--join=a.lan"}})
	f.finish(want)
	f.together()
}

// A firewall lets gossip through, and no calls.
func TestANodeWithAnUnreachableRPCPortIsReported(t *testing.T) {
	m := twoMachines(t)
	f := newFleet(t, brief())
	f.start("a", options{through: m.on(0), alone: true, more: []string{"--bind=a.lan", "--grpc=127.0.0.1:7947", "--advertise-grpc=a.lan:7947", "--insecure", "--expect=2", "--expect-for=60s"}})
	b := f.start("b", options{through: m.on(1), alone: true, more: []string{"--bind=b.lan", "--insecure", "--join=a.lan"}})
	b.await("that it names a", func(o proc.Output) bool { return strings.Contains(o.Progress.Waiting, "a to answer at a.lan:7947") })
	if step := b.progress().Step; step != 0 {
		t.Errorf("b is at step %d", step)
	}
}

func TestANodeOnLoopbackCannotJoinAnotherMachine(t *testing.T) {
	m := twoMachines(t)
	f := newFleet(t, brief())
	a := f.start("a", options{through: m.on(0), alone: true, more: []string{"--join=b.lan"}})
	if code := a.exit(); code != 2 {
		t.Errorf("exit code %d", code)
	}
	log, err := os.ReadFile(filepath.Join(f.dir, "a.log"))
	if err != nil || !strings.Contains(string(log), "set --bind") {
		t.Errorf("%v, %s", err, log)
	}
}
