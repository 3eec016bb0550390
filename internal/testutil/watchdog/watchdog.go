// Package watchdog ends a test of nodes that hangs, and reports the state and the last events of each node. Without it,
// go test would end all tests of the package after ten minutes, and print only their goroutines.
package watchdog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

const (
	limit      = 4 * time.Minute  // for a test, which takes seconds on an idle machine
	grace      = 45 * time.Second // for the test to return after its nodes were told to leave
	lastEvents = 12               // of each node
)

// A Watchdog watches the nodes of one test. Its methods may be called from any goroutine, except Await.
type Watchdog struct {
	t       testing.TB
	began   time.Time
	ctx     context.Context
	cancel  context.CancelFunc
	timers  []*time.Timer
	failure string // the report of the first Fail; "" before
	over    bool   // the test has ended, and may not be failed any more

	mu    sync.Mutex // guards timers, failure, over and nodes
	nodes map[string]*node
}

// node is what is known about one node.
type node struct {
	state  string
	events []string // the last ones, each with its time
}

// Start returns the watchdog of a test. It fails the test after four minutes.
func Start(t testing.TB) *Watchdog {
	w := &Watchdog{t: t, began: time.Now(), nodes: map[string]*node{}}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	w.timers = []*time.Timer{time.AfterFunc(limit, func() { w.Fail("the test has not ended within %s", limit) })}
	t.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.over = true
		for _, timer := range w.timers {
			timer.Stop()
		}
	})
	return w
}

// Context returns the context for the nodes. It ends with the test, or when the watchdog fails it.
func (w *Watchdog) Context() context.Context { return w.ctx }

// Fail fails the test with a description of all nodes, and ends Context. If the test then still waits for an event that
// will never come, Fail ends the program.
func (w *Watchdog) Fail(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.over || w.failure != "" {
		return
	}
	failure := fmt.Sprintf(format, args...) + w.describe()
	w.failure = failure
	w.t.Error(failure)
	w.cancel()
	w.timers = append(w.timers, time.AfterFunc(grace, func() { panic(w.t.Name() + ": " + failure) }))
}

// Await waits until a channel is closed. It ends the test if the watchdog fails it first.
func (w *Watchdog) Await(what string, happened <-chan struct{}) {
	w.t.Helper()
	select {
	case <-happened:
	case <-w.ctx.Done():
	}
	if w.ctx.Err() != nil {
		w.t.Fatal("the test was waiting for " + what)
	}
}

// Status records the state of a node.
func (w *Watchdog) Status(name string, s *report.Status) {
	state := fmt.Sprintf("%s at step %d, generation %d", s.State, s.Progress.Step, s.Progress.Generation)
	if s.Progress.Waiting != "" {
		state += ", waiting for " + s.Progress.Waiting
	}
	for _, m := range slices.Concat(s.Members, s.Others) {
		state += fmt.Sprintf("; %s is %s", m.Node, m.Role)
	}
	w.update(name, func(n *node) { n.state = state })
}

// Line records a line that a node has reported.
func (w *Watchdog) Line(name string, l report.Line) {
	w.update(name, func(n *node) {
		if l.Event != nil {
			n.events = append(n.events, fmt.Sprintf("%6.1f s  %s", time.Since(w.began).Seconds(), l.Event.Text))
			n.events = n.events[max(0, len(n.events)-lastEvents):]
		}
		if r := l.Result; r != nil {
			n.state = fmt.Sprintf("ended at step %d: %s", r.Step, r.Reason+r.Error)
		}
	})
}

// Starting records that a node starts, possibly again.
func (w *Watchdog) Starting(name string) {
	w.update(name, func(n *node) { n.state = "starting" })
}

func (w *Watchdog) update(name string, change func(*node)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes[name] == nil {
		w.nodes[name] = &node{}
	}
	change(w.nodes[name])
}

// describe returns the state and the last events of each node, each on a new line.
func (w *Watchdog) describe() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(w.nodes)) {
		fmt.Fprintf(&b, "\nnode %s: %s", name, w.nodes[name].state)
		for _, e := range w.nodes[name].events {
			fmt.Fprintf(&b, "\n  %s", e)
		}
	}
	return b.String()
}
