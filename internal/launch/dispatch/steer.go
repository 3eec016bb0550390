package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// steering is what a client remembers between two calls of steer.
type steering struct {
	seeding  *machine  // the machine that is being seeded, or nil
	heldAt   time.Time // when a machine was last seen to hold the run
	usableAt time.Time // when a machine was last usable; zero if none has been
	lastStep uint64    // the highest that a node has reported
	needed   *bool     // whether the last message said that this computer is needed; nil before the first
	changed  time.Time // since when that message has been out of date; zero while it is true
	replaced bool      // the first machine was dropped because no other machine could reach it
}

const (
	preferFirstFor = 2 * time.Second  // how long to wait for a machine earlier in the list before seeding a later one
	reseedAfter    = 10 * time.Second // how long no machine may hold the run before one is seeded again
	cutOffAfter    = 15 * time.Second // how long a node may seek the others before it counts as cut off
	pendingLimit   = 15 * time.Minute // how long to wait without a usable machine
	listInterval   = 5 * time.Second  // between two checks for new machines
	saveInterval   = 10 * time.Second // between two writes of a record in which only Machine.Newest may have changed
	retractAfter   = 3 * time.Second  // delay before saying that this computer is needed again; outlasts a view change
)

// train sends a run to its machines, shows its progress until it ends, and fetches the result.
func (c *client) train(ctx context.Context, node runner.Options, o Options) (report.Result, error) {
	c.out.Line(report.Line{}) // the data and the model are loaded
	if err := c.provide(ctx, o); err != nil {
		return report.Result{}, c.abandon(ctx, err)
	}
	c.log.Info("run directory: " + string(c.dir))
	if c.rec.Seeded {
		c.log.Info("attaching to the run on " + namesOf(c.machines))
	} else if c.local.step > 0 {
		c.log.Info(fmt.Sprintf("resuming at step %d", c.local.step))
	}
	if node.Expect = len(c.machines); node.Expect > node.Job.Units() {
		node.ReportIdleMachines(c.log)
	}
	maps.Copy(c.said, c.local.warnings)

	defer c.watchAll(ctx)()
	var helpers sync.WaitGroup
	steering, cancel := context.WithCancel(ctx)
	helpers.Go(func() { c.listMachines(steering) })
	err := c.await(ctx, func() (bool, error) { return c.steer(steering, &helpers) })
	cancel()
	helpers.Wait()
	if err != nil {
		return report.Result{}, c.abandon(ctx, err)
	}
	return c.conclude(ctx)
}

// provide creates the pods or takes the hosts that the options name, and adds them to the record.
func (c *client) provide(ctx context.Context, o Options) (err error) {
	if (c.rec.Pods != nil) != (o.Kubernetes != nil) && len(c.machines) > 0 {
		return run.Invalid("the run in %s is on %s: repeat its command, or first stop it with 'dlnode stop %[1]s'", c.dir, namesOf(c.machines))
	}
	if k := o.Kubernetes; k != nil {
		if c.rec.Pods == nil {
			pods, err := currentPods(ctx, objectName(c.local))
			if err != nil {
				return err
			}
			c.rec.Pods, c.platform = pods, pods
		}
		if made := c.rec.Pods.Created; made != nil && (made.Image != k.Image || made.CPUs != k.CPUs || made.Patch != k.Patch) {
			c.log.Warn("the pods keep the image, the CPUs and the patch that they were created with; to change them, first stop the run")
			k.CPUs = made.CPUs
		}
		if err := c.rec.Pods.provide(ctx, *k, c.local.task, c.save); err != nil {
			return err
		}
		c.settings.Bind, c.settings.GRPC, c.settings.Threads = ":"+access.GossipPort, ":"+access.GRPCPort, cmp.Or(c.settings.Threads, k.CPUs)
	}
	names, err := c.platform.machines(ctx)
	if err != nil {
		return err
	}
	c.add(names)
	return c.save()
}

// listMachines adds machines as they appear, for example after "kubectl scale", until ctx ends.
func (c *client) listMachines(ctx context.Context) {
	for notify.Wait(ctx, nil, listInterval) {
		if names, err := c.platform.machines(ctx); err == nil { // the watchers report a platform that fails
			c.post(ctx, func() { c.add(names) })
		}
	}
}

// steer decides what each machine does next. It reports whether the run has ended or must be stopped.
func (c *client) steer(ctx context.Context, helpers *sync.WaitGroup) (bool, error) {
	if notify.Closed(c.stopped) || len(c.inPhase(host.Finished))+len(c.inPhase(host.Stopped)) > 0 || c.fatal() != nil {
		return true, nil
	}
	for _, m := range c.filter((*machine).usable) {
		c.usableAt = time.Now()
		if p := m.report.Progress; p != nil {
			c.lastStep = max(c.lastStep, p.Step)
		}
		if m.report.Phase == host.Failed && m.report.Attempt == c.attempt {
			c.drop(m, errors.New(m.report.Error))
		}
	}
	if scoring := c.inPhase(host.Scoring); len(scoring) > 0 {
		c.sayOnce("scoring the saved model; Ctrl-C skips this")
		for _, m := range scoring {
			c.showScoring(m.report.Scored)
		}
		return false, nil
	}
	if len(c.filter(func(m *machine) bool { return m.dropped == nil })) == 0 {
		return true, nil
	}
	if err := c.checkUsable(); err != nil {
		return false, err
	}
	c.handleCutOff()
	if m := c.toSeed(); m != nil {
		c.seed(ctx, m, helpers)
	}
	c.sayIfNeeded()
	return false, c.giveOrders()
}

// fatal returns the error with which the run has failed on all nodes, or nil.
func (c *client) fatal() error {
	for _, m := range c.inPhase(host.Failed) {
		if m.report.Fatal {
			return &train.FatalError{Err: errors.New(m.report.Error)}
		}
	}
	return nil
}

// drop lets the run continue without a machine. Its files stay until the end, since it may have the newest checkpoint.
func (c *client) drop(m *machine, why error) {
	m.dropped = why
	c.log.Warn(m.Name + " is left out: " + why.Error())
}

// checkUsable returns an error if no machine can take part and waiting will not help. If a seeded run has had a usable
// machine during this command, it waits for pendingLimit, since the client itself may have lost its network.
func (c *client) checkUsable() error {
	mayCome := func(m *machine) bool {
		return m.dropped == nil && (m.link != nil || !m.tried || errors.As(m.trouble, new(pendingError)))
	}
	waits := len(c.filter(mayCome)) > 0 || c.rec.Seeded && !c.usableAt.IsZero()
	if waits && time.Since(cmp.Or(c.usableAt, c.began)) < pendingLimit {
		return nil
	}
	return c.noMachine()
}

// noMachine returns an error that says, for each machine, why it cannot take part.
func (c *client) noMachine() error {
	text := "no machine can take part in the run:"
	for _, m := range c.machines {
		text += fmt.Sprintf("\n  %s: %v", m.Name, cmp.Or(m.dropped, m.trouble, errors.New("no answer")))
	}
	return errors.New(text)
}

// toSeed returns the machine to which the client should send the run now, or nil.
func (c *client) toSeed() *machine {
	if len(c.filter((*machine).holds)) > 0 || c.seeding != nil {
		c.heldAt = time.Now()
		return nil
	}
	usable := c.filter((*machine).usable)
	if len(usable) == 0 {
		c.heldAt = time.Now() // the client itself may have lost its network
		return nil
	}
	first := usable[0]
	if c.rec.Seeded { // a machine that has the run may be about to answer, or to load it
		starts := func(m *machine) bool { return m.Used && !m.tried }
		if time.Since(cmp.Or(c.heldAt, c.began)) < reseedAfter || len(c.filter(starts)) > 0 {
			return nil
		}
		return slices.MaxFunc(usable, func(a, b *machine) int { return cmp.Compare(a.report.Newest, b.report.Newest) })
	}
	if earlier := c.machines[:slices.Index(c.machines, first)]; time.Since(c.began) < preferFirstFor {
		if slices.ContainsFunc(earlier, func(m *machine) bool { return !m.tried }) {
			return nil
		}
	}
	return first
}

// seed begins to send the run to a machine.
func (c *client) seed(ctx context.Context, m *machine, helpers *sync.WaitGroup) {
	if c.rec.Seeded {
		text := "no machine that answers has all of the run; sending it to " + m.Name
		if c.lastStep > c.local.step && m.report.Newest <= c.local.version {
			text += fmt.Sprintf(". Unless one returns, steps %d to %d are computed again", c.local.step+1, c.lastStep)
		}
		c.log.Warn(text)
	} else {
		mayJoin := func(m *machine) bool {
			return m.dropped == nil && (m.trouble == nil || errors.As(m.trouble, new(pendingError)))
		}
		inv := &c.rec.Invitation
		inv.Nodes, inv.Expect, inv.ExpectFor = len(c.machines), len(c.filter(mayJoin)), runner.DefaultExpectFor
		c.log.Info("sending the run to " + m.Name)
	}
	c.seeding = m
	c.setTraining(false)
	l, request := m.link, host.Seed{Orders: c.ordersFor(m), Version: c.local.version}
	helpers.Go(func() {
		err := c.local.send(ctx, l, request)
		c.post(ctx, func() {
			c.seeding = nil
			switch {
			case err == nil:
				c.rec.Seeded, m.report.Seeded, c.unsaved = true, true, true
			case !errors.Is(err, pipe.ErrLost): // the watcher reports a lost connection
				c.drop(m, err)
			}
		})
	})
}

// handleCutOff warns of machines that cannot reach the others. If several cannot reach the only machine that holds the
// run, and less than half of the run is trained, it drops that machine instead, since the others may reach each other.
func (c *client) handleCutOff() {
	seekingFor := func(limit time.Duration) []*machine {
		return c.filter(func(m *machine) bool {
			return m.usable() && !m.holds() && !m.seeking.IsZero() && time.Since(m.seeking) >= limit
		})
	}
	holders, cutOff := c.filter((*machine).holds), seekingFor(cutOffAfter)
	if len(holders) == 0 || len(cutOff) == 0 {
		return
	}
	alone := len(c.filter(func(m *machine) bool { return m.holds() || m.usable() && m.report.Found })) == 1
	early := c.lastStep < c.local.step+c.local.task.TotalSteps()/2
	if others := seekingFor(cutOffAfter / 2); len(others) >= 2 && alone && early && !c.replaced {
		c.replaced, c.heldAt = true, time.Now().Add(-reseedAfter)
		c.drop(holders[0], fmt.Errorf("%s can't reach it", namesOf(others)))
		for _, m := range others {
			m.seeking = time.Time{}
		}
		return
	}
	for _, m := range cutOff {
		c.sayOnce("warning: " + m.Name + " can't reach the other machines, so the run continues without it; " +
			"allow connections between them, or choose a network and ports with --bind and --grpc")
	}
}

// giveOrders updates the orders of the machines. It saves the record first, so that a later command knows every machine
// that has files of the run.
func (c *client) giveOrders() error {
	for _, m := range c.filter((*machine).usable) {
		if addrs := m.report.Addrs; addrs != nil && !slices.Equal(addrs, m.Addrs) {
			m.Addrs, c.unsaved = addrs, true
		}
	}
	due := c.filter(func(m *machine) bool { // a node that starts before the first machine has an address could not join
		return m.link != nil && (m.Used || m == c.seeding || m.dropped == nil && len(c.rec.seeds()) > 0)
	})
	for _, m := range due {
		m.Used, c.unsaved = true, c.unsaved || !m.Used
	}
	if c.unsaved || time.Since(c.savedAt) > saveInterval {
		if err := c.save(); err != nil {
			return err
		}
	}
	for _, m := range due {
		if orders := c.ordersFor(m); !reflect.DeepEqual(orders, m.orders.Load()) {
			m.orders.Store(orders)
			m.wake.Send()
		}
	}
	return nil
}

func (c *client) ordersFor(m *machine) *host.Orders {
	return &host.Orders{
		ID: c.rec.ID, Attempt: c.attempt, Node: m.Node, Secret: c.rec.Secret, Invitation: c.rec.Invitation, Seeds: c.rec.seeds(),
		KeepBase: c.rec.KeepBase, Settings: c.settings, Hold: m == c.seeding || m.dropped != nil, Stop: c.rec.Stopping,
	}
}

// sayIfNeeded logs when the run depends on this computer, and when it no longer does.
func (c *client) sayIfNeeded() {
	holders := c.filter(func(m *machine) bool { return m.usable() && m.report.Holds })
	needed := len(holders) < min(2, len(c.machines))
	if said := c.needed != nil && *c.needed == needed; said || c.usableAt.IsZero() {
		c.changed = time.Time{}
		return
	}
	c.changed = cmp.Or(c.changed, time.Now())
	if mayPass := needed && c.rec.Seeded; mayPass && time.Since(c.changed) < retractAfter { // for example, while connections are being reopened
		return
	}
	c.needed, c.changed = &needed, time.Time{}
	switch {
	case needed && len(c.machines) == 1:
		c.log.Info("this computer is needed until " + c.machines[0].Name + " has the run")
	case needed:
		c.log.Info("this computer is needed until two machines have the run")
	default:
		c.log.Info("the run now continues without this computer, since it has been copied to " + namesOf(holders) + "; the same command attaches to it again, and Ctrl-C stops it")
	}
}

// sayOnce logs a text, unless it has logged the same text before.
func (c *client) sayOnce(text string) {
	if !c.said[text] {
		c.said[text] = true
		c.log.Info(text)
	}
}
