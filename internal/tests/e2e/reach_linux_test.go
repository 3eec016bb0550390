package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// Machine c joins a over a second network and leaves. Then b joins over the first, at the gossip port: behind a firewall, without it, with
// its cached data behind the firewall again, without UDP, and at a new address.
func TestAMachineJoinsDespiteAFirewallTwoNetworksAndANewAddress(t *testing.T) {
	inParallel(t)
	n := newNetwork(t, 3)
	f := newFleet(t, network{samples: 2000, features: 16, units: 16, epochs: 1e6, global: 96, micro: 16, every: 1e6}.job("endless"))
	check(t, f.brakeFile().Slow(f.dir, 50*time.Millisecond)) // the test mostly waits, and needs no busy processors
	join := func(i int, id, address string) *process {
		argv := slices.Concat(n.Exec(i), []string{program, "join", address, "--name", id, "--insecure", "--no-standby", "--threads=1", "--events", "--supervised"})
		return f.add(rig.Command{Name: id, Argv: argv, Env: f.environment(), Dir: f.dir, Log: filepath.Join(f.dir, id+".log")}.Start())
	}
	check(t, n.Configure(0, "addr add 10.78.0.1/24 dev eth0"))
	check(t, n.Configure(2, "addr flush dev eth0", "addr add 10.78.0.3/24 dev eth0"))
	const firewall = "pref 10 ipproto tcp sport 7946-7947 blackhole"
	if err := n.Configure(1, "rule add "+firewall); err != nil {
		t.Skip("needs routing rules for ports: ", err)
	}
	a := f.startApart("a", rig.Node{Through: n.Exec(0), Flags: []string{"--listen", "--insecure"}})
	c := join(2, "c", "10.78.0.1")
	a.awaitWorld(2)
	c.signal(syscall.SIGTERM)
	c.exit()
	a.awaitWorld(1)

	alone := a.progress().Generation
	b := join(1, "b", n.IP(0)+":7946")
	toldCause := func(o rig.Output) bool {
		return slices.ContainsFunc(o.Events, func(e report.Event) bool {
			return strings.Contains(e.Text, "at "+n.IP(1)+":7947 (no answer in time). A firewall")
		})
	}
	b.await("the cause", toldCause)
	if now := a.progress().Generation; now != alone || strings.Contains(b.log(), "has the data") {
		t.Errorf("a is in generation %d after %d, or b has begun to copy:\n%s", now, alone, b.log())
	}
	check(t, n.Configure(1, "rule del "+firewall))
	b.awaitWorld(2)

	b.kill()
	a.awaitWorld(1)
	check(t, n.Configure(1, "rule add "+firewall))
	b = join(1, "b", n.IP(0))
	b.await("the cause, with cached data", toldCause)
	check(t, n.Configure(1, "rule add pref 11 ipproto udp blackhole", "rule del "+firewall))
	check(t, n.Configure(0, "rule add pref 11 ipproto udp blackhole"))
	b.awaitWorld(2)
	check(t, n.Configure(0, "rule del pref 11"))
	check(t, n.Configure(1, "rule del pref 11"))

	joined := b.progress().Generation
	check(t, n.Configure(1, "addr flush dev eth0", "addr add 10.79.0.22/24 dev eth0"))
	b.await("a view at the new address", func(o rig.Output) bool {
		return o.Ready.GRPC == "10.79.0.22:7947" && o.Progress.Generation > joined && o.Progress.World == 2
	})
}
