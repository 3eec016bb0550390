package e2e

import (
	"flag"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// withSecret makes a node use a secret.
func (f *fleet) withSecret(more ...string) rig.Node {
	file := writeFile(f.t, f.dir, "secret", "0123456789abcdef0123456789abcdef\n")
	return rig.Node{Flags: append([]string{"--secret-file", file}, more...)}
}

// dialWithoutSecret opens n unauthenticated connections to a node that this test has started. Each sends payload and stays open
// until closeAll is called.
func dialWithoutSecret(t *testing.T, addr, payload string, n int) (closeAll func()) {
	t.Helper()
	var opening sync.WaitGroup
	conns := make([]net.Conn, n)
	for w := range 50 {
		opening.Go(func() {
			for i := w; i < n; i += 50 {
				c, err := net.DialTimeout("tcp", addr, 10*time.Second)
				if err != nil {
					continue // the node has reset it, or the accept queue is full: both are acceptable
				}
				c.Write([]byte(payload)) // likewise
				conns[i] = c
			}
		})
	}
	opening.Wait()
	return func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}
}

// callers is the number of connections that TestUnauthenticatedPeersCostLittleCPU opens to each port.
var callers = flag.Int("unauthenticated", 0, "measure the CPU cost of this many unauthenticated `connections`, such as 10000")

// 10,000 connections that send nothing or garbage must cost less than 5% of a core. The test takes two minutes on an idle machine.
func TestUnauthenticatedPeersCostLittleCPU(t *testing.T) {
	if *callers == 0 {
		t.Skip("a measurement: set -unauthenticated")
	}
	needProgram(t)
	const during = 20 * time.Second
	f := newFleet(t, small())
	p := f.start("idle", f.withSecret("--min-nodes", "2")) // waits for another node
	ready := p.ready()
	time.Sleep(2 * time.Second)
	cpuTime := func() time.Duration {
		d, err := p.CPUTime()
		check(t, err)
		return d
	}
	used := func(do func()) float64 {
		started, before := time.Now(), cpuTime()
		do()
		time.Sleep(during - time.Since(started))
		return float64(cpuTime()-before) / float64(time.Since(started))
	}
	idle := used(func() {})
	for port, addr := range map[string]string{"calls": ready.GRPC, "gossip": ready.Gossip} {
		for _, payload := range []string{"", "rubbish, rubbish, rubbish"} {
			closeAll := func() {}
			more := used(func() { closeAll = dialWithoutSecret(t, addr, payload, *callers) }) - idle
			closeAll()
			t.Logf("%d connections to the port for %s that send %q: %.1f %% of a core more than without", *callers, port, payload, 100*more)
			if more > 0.05 {
				t.Errorf("%d connections to the port for %s that send %q cost %.1f %% of a core", *callers, port, payload, 100*more)
			}
		}
	}
}

func TestUnauthenticatedPeersInterruptNoStep(t *testing.T) {
	needProgram(t)
	f := newRun(t, small())
	f.brake()
	nodes := f.launch(2, f.withSecret())
	f.reach(1)
	ready := nodes[0].ready()
	for _, addr := range []string{ready.GRPC, ready.Gossip} {
		for _, payload := range []string{"", "rubbish, rubbish, rubbish"} {
			defer dialWithoutSecret(t, addr, payload, 4000)()
		}
	}
	f.finish()
	for _, p := range nodes {
		if e, lost := p.Output().Event("lost"); lost {
			t.Errorf("%s: %s", p.ID, e.Text)
		}
	}
}
