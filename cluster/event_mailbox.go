package cluster

import (
	"sync"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// mailbox passes events from memberlist's callbacks, which run under its lock and must not block, to emit, which may. It
// holds no queue but the current status of each node and the status that was emitted last. An event is the difference between
// them, so a slow reader gets fewer events, never outdated ones.
type mailbox struct {
	mu      sync.Mutex
	rows    map[view.Node]*row
	changed []view.Node   // nodes whose row has changed since it was emitted, in the order of the changes
	wake    notify.Signal // there is something to emit

	busy   bool             // the reader is handling an event
	settle notify.Broadcast // all events are handled
}

// row is the status of one node. The row of a node that has left is kept forever, so that late gossip does not bring the
// node back; it takes a few dozen bytes.
type row struct {
	now     Kind // Up, Left or Failed
	emitted Kind // the same as the reader knows it; 0 if it knows nothing of the node
	fact    view.Fact
	news    bool // fact has changed since it was emitted
	changed bool // the node is in mailbox.changed
}

func newMailbox() *mailbox {
	return &mailbox{rows: map[view.Node]*row{}, wake: notify.NewSignal()}
}

// put records that a node is Up, with its newest fact, or that it Left or Failed. It reports whether that changes anything:
// after Left nothing does, nor does the failure of an unknown node.
func (m *mailbox) put(now Kind, fact view.Fact) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.rows[fact.Node()]
	if r == nil {
		if now == Failed {
			return false
		}
		r = &row{}
		m.rows[fact.Node()] = r
	}
	if r.now == Left || r.now == now && r.fact == fact {
		return false
	}
	r.news = r.news || r.fact != fact
	r.now, r.fact = now, fact
	if !r.changed {
		r.changed = true
		m.changed = append(m.changed, fact.Node())
	}
	m.wake.Send()
	return true
}

// factOf returns the newest fact that was put for a node.
func (m *mailbox) factOf(n view.Node) view.Fact {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rows[n].fact
}

// settled returns a channel that is closed once the reader has handled everything that was put before.
func (m *mailbox) settled() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	done := m.settle.Next()
	if !m.busy && len(m.changed) == 0 {
		m.settle.Send()
	}
	return done
}

// take returns the next event, if there is one.
func (m *mailbox) take() (Event, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.changed) > 0 {
		n := m.changed[0]
		m.changed = m.changed[1:]
		r := m.rows[n]
		kind := r.emit()
		if r.now == Failed {
			delete(m.rows, n)
		}
		if kind != 0 {
			m.busy = true
			return Event{kind, r.fact}, true
		}
	}
	m.busy = false
	m.settle.Send()
	return Event{}, false
}

// emit returns the kind of the event that brings the reader up to date, or 0 if there is nothing new for it.
func (r *row) emit() (kind Kind) {
	known := r.emitted == Up
	switch {
	case r.now == Up && !known:
		kind = Up
	case r.now == Up && r.news:
		kind = Update
	case r.now != Up && known:
		kind = r.now
	}
	r.emitted, r.news, r.changed = r.now, false, false
	return kind
}
