package view

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

var scale = flag.Bool("scale", false, "measure changes of view with 1000 and 4000 nodes; takes minutes and 10 GB of memory")

// result is a line of the table that TestScale prints.
type result struct {
	what    string
	nodes   int
	cost    cost
	busiest int           // bytes sent by one node
	took    time.Duration // until all living nodes trained in one view
	cpu     time.Duration
}

func (r result) String() string {
	return fmt.Sprintf("| %s | %d | %d | %d | %.1f | %.2f | %.2f | %d | %.1f |", r.what, r.nodes, r.cost.messages-r.cost.pings, r.cost.pings,
		float64(r.cost.bytes)/1e6, float64(r.busiest)/1e6, r.took.Seconds(), len(r.cost.views), r.cpu.Seconds())
}

const tableHead = `| change | nodes | messages, answers to pings among them | pings | MB in all | MB by the busiest node | seconds until all train in one view | views | CPU s |
|---|---|---|---|---|---|---|---|---|`

// measure lets something happen and measures until all living nodes train in one view, and for messages 6 s more, in which
// gossip reports the dead nodes.
func (c *testCluster) measure(t testing.TB, what string, do func()) result {
	t.Helper()
	c.reset()
	started, used := c.now, cores.CPUTime()
	do()
	c.run(started+2*time.Minute, func() bool { return c.full > 0 || c.failed != nil })
	if c.full == 0 {
		t.Fatalf("%s: no full view after two minutes (%v)\n%s", what, c.failed, c.why())
	}
	r := result{what: what, nodes: c.living, took: c.full - started}
	c.run(c.full+6*time.Second, nil)
	r.cost, r.cpu = c.cost, cores.CPUTime()-used
	for _, n := range c.nodes {
		r.busiest = max(r.busiest, n.sent)
	}
	return r
}

// changes measures all kinds of changes with about n nodes.
func changes(t testing.TB, n int, decode bool, report func(result)) {
	c := newCluster(uint64(n), 0)
	c.decode = decode
	report(c.measure(t, "all start at once", func() { c.join(n, 0) }))
	report(c.measure(t, "the coordinator dies", func() { c.kill(c.coordinator()) }))
	report(c.measure(t, "10 % die, as many join", func() {
		coordinator, victims := c.coordinator(), n/10
		for _, i := range c.rnd.Perm(n) {
			if b := c.nodes[i]; victims > 0 && b.alive && b != coordinator {
				c.kill(b)
				victims--
			}
		}
		c.join(n/10, 0)
	}))
	c = newCluster(uint64(n)+1, 0)
	c.decode = decode
	c.measure(t, "a quarter starts", func() { c.join(n/4, 0) })
	report(c.measure(t, "three quarters join one quarter", func() { c.join(n-n/4, 0) }))
}

func TestAChangeOfViewIsCheapForHundredsOfNodes(t *testing.T) {
	n := longtest.Or(60, 200)
	changes(t, n, true, func(r result) {
		t.Log(r)
		if r.took > 4*time.Second || len(r.cost.views) > 8 || r.cost.messages > 150*n || r.busiest > 4<<20 {
			t.Errorf("it cost too much")
		}
	})
}

func TestEncodingMessagesChangesNothing(t *testing.T) {
	var runs [2]string
	for i := range runs {
		changes(t, 24, i == 0, func(r result) {
			r.cpu = 0
			runs[i] += fmt.Sprintln(r)
		})
	}
	if runs[0] != runs[1] {
		t.Errorf("with encoding\n%swithout\n%s", runs[0], runs[1])
	}
}

func TestScale(t *testing.T) {
	if !*scale {
		t.Skip("takes minutes; run with -scale")
	}
	fmt.Println(tableHead)
	for _, n := range []int{1000, 4000} {
		changes(t, n, false, func(r result) { fmt.Println(r) })
	}
}
