package e2e

import (
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// withSecret makes a node use a secret.
func (f *fleet) withSecret(more ...string) options {
	file := filepath.Join(f.dir, "secret")
	if err := os.WriteFile(file, []byte("0123456789abcdef0123456789abcdef\n"), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return options{more: append([]string{"--secret-file", file}, more...)}
}

// strangers opens n connections to an address of a node that this test has started. Each says the same and stays open until
// the result is called.
func strangers(t *testing.T, addr, say string, n int) (leave func()) {
	t.Helper()
	var opening sync.WaitGroup
	conns := make([]net.Conn, n)
	for w := range 50 {
		opening.Go(func() {
			for i := w; i < n; i += 50 {
				c, err := net.DialTimeout("tcp", addr, 10*time.Second)
				if err != nil {
					continue // the node has reset it, or its system has no room for more: both are right
				}
				c.Write([]byte(say)) // likewise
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

// processorTime returns what a process has used so far.
func processorTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	ticks := 0
	for _, f := range fields[11:13] { // in user mode, and in the system
		n, err := strconv.Atoi(f)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * time.Second / 100
}

// callers is the number of connections that TestStrangersCostLittle opens to each port.
var callers = flag.Int("strangers", 0, "measure what so many `connections` of strangers cost a node: 10000")

// What 10,000 callers cost that say nothing, or rubbish: less than a twentieth of a core. It takes two minutes on a quiet machine.
func TestStrangersCostLittle(t *testing.T) {
	if *callers == 0 {
		t.Skip("a measurement: set -strangers")
	}
	const during = 20 * time.Second
	f := newFleet(t, small())
	p := f.start("idle", f.withSecret("--min-nodes", "2")) // waits for another node
	p.await("its ready line", func(o proc.Output) bool { return o.Ready != nil })
	ready := p.Output().Ready
	time.Sleep(2 * time.Second)
	used := func(do func()) float64 {
		begun, before := time.Now(), processorTime(t, ready.PID)
		do()
		time.Sleep(during - time.Since(begun))
		return float64(processorTime(t, ready.PID)-before) / float64(time.Since(begun))
	}
	idle := used(func() {})
	for port, addr := range map[string]string{"calls": ready.GRPC, "gossip": ready.Gossip} {
		for _, say := range []string{"", "rubbish, rubbish, rubbish"} {
			leave := func() {}
			more := used(func() { leave = strangers(t, addr, say, *callers) }) - idle
			leave()
			t.Logf("%d connections to the port for %s that say %q: %.1f %% of a core more than without", *callers, port, say, 100*more)
			if more > 0.05 {
				t.Errorf("%d connections to the port for %s that say %q cost %.1f %% of a core", *callers, port, say, 100*more)
			}
		}
	}
}

func TestStrangersInterruptNoStep(t *testing.T) {
	j := small()
	want := j.oracle(t)
	f := newFleet(t, j)
	f.brake(want)
	nodes := f.launch(2, f.withSecret())
	f.reach(1)
	ready := nodes[0].Output().Ready
	for _, addr := range []string{ready.GRPC, ready.Gossip} {
		for _, say := range []string{"", "rubbish, rubbish, rubbish"} {
			defer strangers(t, addr, say, longtest.Or(300, 4000))()
		}
	}
	f.finish(want)
	for _, p := range nodes {
		if e, lost := p.Output().Event("lost"); lost {
			t.Errorf("%s: %s", p.ID, e.Text)
		}
	}
}
