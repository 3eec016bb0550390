package dispatch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A plan describes the work that a command sends to the machines. Commands that only stop or fetch have the zero plan.
type plan struct {
	source   source
	settings host.Settings
	steps    uint64         // as in steer.Config
	allPorts bool           // the pods of the run use any port
	page     *livePage      // may be nil
	outbox   *outbox.Outbox // nil unless the job has epoch states
	copier   *resultsCopier // nil unless the job has batch logs
	feed     *inbox.Store   // nil unless the job has a feed

	// report receives each report before it is shown, and may change it. It may be nil.
	report func(node string, r *host.Report, past bool)
}

const (
	listInterval   = 5 * time.Second // between two checks for new pods
	mirrorInterval = 2 * time.Second // between two copies of the logs
)

// launch sends work to its machines or attaches to it, shows its progress until it ends, and fetches the result.
func (c *client) launch(ctx context.Context, p plan) error {
	c.plan = p
	c.site.source.Store(&p.source)
	isNew, unrecorded := !c.rec.Seeded, !IsDispatched(string(c.dir))
	if err := c.provide(ctx); err != nil {
		if unrecorded {
			err = c.abandon(ctx, err)
		}
		return err
	}
	c.log.Info("run directory: " + string(c.dir))
	if !isNew {
		c.log.Info("attaching to the run on " + diag.List(namesOf(c.filter(func(m *machine) bool { return !m.Unlisted }))))
	} else if step := c.results.local().Step; step > 0 && c.rec.Kind == "" {
		c.log.Info(fmt.Sprintf("resuming at step %d", step))
	}
	var endChores func()
	return c.drive(ctx, steer.Train, func(ctx context.Context) error {
		if !IsDispatched(string(c.dir)) {
			return fmt.Errorf("%s was moved or deleted", c.dir)
		}
		if endChores == nil {
			endChores = c.startChores(ctx, isNew)
		}
		if notify.Closed(c.Stop) {
			c.steering.Interrupt()
		}
		if !c.steering.Training() {
			endChores() // the checkpoint comes first
			return nil
		}
		return c.checkFeedable()
	})
}

// provide takes the hosts or creates the pods that the options name, and saves them in the record.
func (c *client) provide(ctx context.Context) (err error) {
	if elsewhere := (c.rec.Pods != nil) != (c.Kubernetes != nil); elsewhere && len(c.machines) > 0 {
		return run.Invalid("the run in %s is on %s: repeat its command, or first stop it:\n  %s",
			c.dir, diag.List(namesOf(c.machines)), stopCommand(c.dir))
	}
	if c.Kubernetes != nil {
		err = c.providePods(ctx, *c.Kubernetes)
	} else {
		err = c.locate(ctx)
	}
	if err != nil {
		return err
	}
	return c.save()
}

// locate updates the list of machines from the command's hosts, or from the run's StatefulSet.
func (c *client) locate(ctx context.Context) (err error) {
	if c.rec.Pods != nil {
		_, err = c.locatePods(ctx)
	} else if c.Hosts != nil {
		c.list(c.Hosts)
	}
	return err
}

// startChores starts what a command does beside steering while the run trains.
func (c *client) startChores(ctx context.Context, isNew bool) (end func()) {
	ctx, end = context.WithCancel(ctx)
	every := func(interval time.Duration, chore func(context.Context)) {
		c.helpers.Go(func() {
			for notify.Wait(ctx, nil, interval) {
				chore(ctx)
			}
		})
	}
	every(mirrorInterval, c.mirrorLogs)
	if c.outbox != nil {
		c.helpers.Go(func() { c.collectOffers(ctx) })
	}
	if c.feed != nil {
		c.helpers.Go(func() { c.fetchCheckpoints(ctx) })
	}
	if c.page != nil {
		every(time.Second, func(ctx context.Context) { c.page.update(ctx, c.contacts(ctx)) })
	}
	if c.rec.Pods != nil {
		every(listInterval, c.followScale)
	} else if isNew {
		seen := map[string]bool{c.rec.ID: true}
		every(pollInterval, func(ctx context.Context) { c.nameOtherRuns(ctx, seen) })
	}
	return end
}

// A contact is a snapshot of a connected machine, for use by other goroutines.
type contact struct {
	name string
	peer host.Peer
	logs rundir.Dir
	host.Report
}

// contacts returns the connected machines that are not left behind. It must not be called by the goroutine that owns
// the client.
func (c *client) contacts(ctx context.Context) []contact {
	answer := make(chan []contact, 1)
	c.post(ctx, func() {
		var all []contact
		for _, m := range c.filter(func(m *machine) bool { return m.conn != nil && !m.presence.isLeftBehind() }) {
			peer := m.presence.guard(m.conn.peer(c.rec.dirOf(m.Node)))
			all = append(all, contact{m.Name, peer, m.logs(c.dir), m.report.Report})
		}
		answer <- all
	})
	select {
	case all := <-answer:
		return all
	case <-ctx.Done():
		return nil
	}
}

// mirrorLogs updates the files from which history, plot, view and TensorBoard show the run.
func (c *client) mirrorLogs(ctx context.Context) {
	for _, m := range slices.DeleteFunc(c.contacts(ctx), func(m contact) bool { return m.Absent }) {
		fetch := func() error { return c.results.fetchLogs(ctx, m.peer, m.logs, false, func(host.Transfer) {}) }
		switch err := c.exclusive(ctx, fetch)(); {
		case errors.As(err, new(*fs.PathError)) && !c.mirrorFailed.Swap(true): // the cause is on this computer
			c.log.Warn("cannot store the journal of "+m.name+"; training continues, and the copy is retried",
				"error", err)
		case err != nil: // the last copy reports a lasting error
			c.log.Debug("cannot copy the journal of "+m.name, "error", err)
		}
	}
}

// followScale adds pods as they appear, for example after "kubectl scale".
func (c *client) followScale(ctx context.Context) {
	if set, err := c.rec.Pods.statefulSet(ctx); err == nil && set != nil { // the watchers report a cluster that fails
		c.post(ctx, func() { c.list(set.pods()) })
	}
}

// nameOtherRuns warns of the runs that already train on the hosts, under the same account. seen has the hosts that were
// asked, and the IDs of the runs that need no warning.
func (c *client) nameOtherRuns(ctx context.Context, seen map[string]bool) {
	for _, m := range c.contacts(ctx) {
		var entries []host.Entry
		if seen[m.name] || m.peer.JSON(ctx, host.CallList, nil, &entries) != nil { // its watcher reports a failure
			continue
		}
		seen[m.name] = true
		for _, e := range entries {
			if o := e.Orders; e.Active && !seen[o.ID] {
				seen[o.ID] = true
				c.warnOfOtherRun(o.ID, o.Label, "trains, at least on "+m.name)
			}
		}
	}
}

func (c *client) warnOfOtherRun(id string, l host.Label, does string) {
	about := id
	if l.Owner != "" {
		about = fmt.Sprintf("%s (%s of %s)", id, l.Name, l.Owner)
	}
	c.log.Warn("the earlier run " + about + " still " + does + "; to see it, and how to adopt or end it:\n  " +
		on(advice.Dlnode("runs list"), c.rec.Pods, c.Hosts).String())
}
