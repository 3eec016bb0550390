package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

const (
	pollInterval = 200 * time.Millisecond
	maxPause     = 15 * time.Second // between two attempts to connect
	usualStart   = 20 * time.Second // how long a machine may take to start before the client logs that it is waiting
	settleTime   = 3 * time.Second  // within which all machines have usually reported
)

// watchAll starts a watcher for each machine that has none. A watcher keeps a connection until ctx ends.
func (c *client) watchAll(ctx context.Context) {
	for _, m := range c.filter(func(m *machine) bool { return m.unwatch == nil }) {
		ctx, cancel := context.WithCancel(ctx)
		m.unwatch = cancel
		w := watcher{client: c, m: m, offset: -1, attaches: c.rec.Seeded || c.plan.source == nil}
		c.helpers.Go(func() { w.run(ctx) })
	}
}

// post passes an update to the goroutine that owns the client.
func (c *client) post(ctx context.Context, update func()) {
	select {
	case c.updates <- update:
	case <-ctx.Done():
	}
}

// A watcher exchanges orders and reports with one machine.
type watcher struct {
	*client
	m        *machine
	attaches bool          // the run has begun before this command, perhaps with an earlier release
	offset   int64         // of the next unread line in the machine's lines.jsonl; -1 before the first report
	pause    time.Duration // before the next attempt to connect
}

func (w *watcher) run(ctx context.Context) {
	for ; ctx.Err() == nil; notify.Wait(ctx, nil, w.pause) {
		l, err := w.connect(ctx, w.rec.Pods, w.m.Name)
		if err == nil {
			err = w.poll(ctx, l)
		}
		if errors.Is(err, pipe.ErrLost) {
			err = cmp.Or(l.close(), err)
		}
		if ctx.Err() == nil {
			w.post(ctx, func() { w.disconnected(w.m, err) })
		}
		if w.pause = min(2*w.pause, maxPause); w.pause == 0 || errors.As(err, new(pendingError)) {
			w.pause = time.Second
		}
	}
}

// poll returns when a poll fails.
func (w *watcher) poll(ctx context.Context, l *link) error {
	if l.Protocol != host.Protocol && !w.attaches {
		err := fmt.Errorf("its dlnode has the release %s, which does not work with this one", l.Release)
		if w.rec.Pods != nil {
			err = fmt.Errorf("%w; machines cache images, so push this release with a new tag", err)
		}
		return err
	}
	conn, peer := &connection{link: l, wake: notify.NewSignal()}, l.peer(w.rec.dirOf(w.m.Node))
	var err error
	if conn.denied, err = w.probe(ctx, peer); err != nil {
		return err
	}
	for last := (reply{}); ctx.Err() == nil; notify.Wait(ctx, conn.wake, pollInterval) {
		r := reply{number: conn.polls.Add(1), after: conn.orders.Load()}
		request := host.Poll{ID: w.rec.ID, Offset: max(w.offset, 0), HasFeed: w.feed != nil}
		if unheeded := last.Absent && r.after != nil && r.after.Stop; r.after != last.after || unheeded {
			request.Orders = r.after // a stop is not stored until the directory exists
		}
		if err := peer.JSON(ctx, host.CallPoll, request, &r.Report); err != nil {
			return err
		}
		if err := w.fetchResults(ctx, peer, r.Lines); err != nil {
			return err
		}
		past := w.offset < 0
		w.offset, w.pause, last = request.Offset+int64(len(r.Lines)), 0, r
		if r.Absent && r.Siblings != nil { // the lines of a directory that it takes over are old
			w.offset = -1
		} else if r.Absent {
			w.offset = 0
		}
		w.post(ctx, func() { w.received(w.m, conn, r, past) })
	}
	return ctx.Err()
}

// received shows and stores a report. past is true if its lines were written before this command started.
func (c *client) received(m *machine, conn *connection, r reply, past bool) {
	if m.named != "" {
		c.log.Info(m.Name + " answers now")
		m.named = ""
	}
	switch before := m.report; {
	case r.Stuck != "" && (before.Stuck == "" || r.Silent && !before.Silent):
		c.log.Warn(m.Name + ": " + r.Stuck)
	case before.Silent && !r.Silent && r.Phase != "":
		c.log.Info("the node of " + m.Name + " answers again")
	}
	if c.plan.report != nil {
		c.plan.report(m.Node, &r.Report, past)
	}
	if c.plan.source != nil { // other commands show no progress
		shown := r.Report
		if p := r.Progress; p != nil && p.World == 0 && p.Step > 0 && time.Since(c.began) < settleTime {
			shown.Progress = nil // another machine may be the one that trains
		}
		c.stopping = c.rec.Stopping
		c.show(m, shown, past, m.conn == nil)
	}
	c.reported(m, conn, r)
}

// disconnected handles a lost connection or a failed attempt to connect.
func (c *client) disconnected(m *machine, err error) {
	m.disconnect(err)
	c.silence(m)
	pending, isPending := errors.AsType[pendingError](err)
	if starting := pending.usual && time.Since(c.began) < usualStart; starting || err.Error() == m.named {
		return
	}
	m.named = err.Error()
	switch {
	case isPending:
		c.log.Info("waiting for " + m.Name + ": " + m.named)
	case m.Unlisted || !c.steering.Training() || !c.rollCall.began.IsZero():
		c.log.Info(m.Name + " does not answer: " + m.named)
	default:
		c.log.Warn(m.Name + " is left out until it answers: " + m.named)
	}
}
