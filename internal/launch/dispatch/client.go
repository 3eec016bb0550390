package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A client carries out one command on the machines of a run. This file translates between the machines' reports, package
// steer and the record; drive.go and watch.go perform the I/O. One goroutine owns the client.
type client struct {
	*site
	plan
	dir      rundir.Dir
	rec      *record
	save     func() error // writes the record
	unsaved  bool         // the record has changed
	results  results
	attempt  string // as in host.Orders
	machines []*machine
	steering *steer.State
	fatal    error          // with which the run has failed on all nodes
	ended    *report.Result // of the node that has come furthest; nil if no node has ended
	vanished bool           // as in Fetched

	rollCall rollCall

	began   time.Time
	updates chan func() // from other goroutines
	helpers sync.WaitGroup

	mirrorFailed atomic.Bool // the user was warned that the journals can't be stored
}

// A machine is the client's current knowledge of a host or pod.
type machine struct {
	*Machine
	conn    *connection // nil without a connection
	report  reply       // the last report on the connection, without its Lines
	trouble error       // why there is no connection; nil before the first attempt has ended
	named   string      // the last trouble that was logged
	done    *doneTask   // not yet passed to the steering
	unwatch func()      // nil until a watcher has started

	presence presence
}

// A connection is a link on which a machine has reported. Orders hold for one connection, since the next may lead to
// another computer.
type connection struct {
	*link
	denied string     // as in steer.View
	verb   steer.Verb // the current order, or 0
	orders atomic.Pointer[host.Orders]
	wake   notify.Signal // makes the watcher poll now
	polls  atomic.Int64  // how many polls have begun
}

// A reply is the answer to a poll.
type reply struct {
	host.Report
	number int64        // of the poll on its connection, from 1
	after  *host.Orders // the last orders that the machine had received on the connection, or nil
}

// A doneTask is a task that has ended. The steering learns of it together with a report that shows its effect.
type doneTask struct {
	steer.Action
	outcome steer.Outcome
	conn    *connection
	polls   int64 // conn.polls when the task ended
}

// client returns a client for the machines of a record.
func (s *site) client(dir rundir.Dir, rec *record) (c *client, err error) {
	if err := s.hosts.addPrograms(s.Programs); err != nil {
		return nil, err
	}
	for _, path := range s.Programs {
		if path, err = filepath.Abs(path); err != nil {
			return nil, err
		}
		rec.Programs = appendNew(rec.Programs, path)
	}
	c = s.observer(dir, rec)
	c.save = func() error { return rec.write(dir) }
	c.results, err = kinds[rec.Kind].open(dir, rec, s.log)
	return c, err
}

// observer returns a client without results that does not write the record.
func (s *site) observer(dir rundir.Dir, rec *record) *client {
	s.hosts.recallPrograms(rec.Programs)
	c := &client{site: s, dir: dir, rec: rec, attempt: randomID(), updates: make(chan func())}
	c.save = func() error { return nil }
	for _, m := range rec.Machines {
		c.machines = append(c.machines, &machine{Machine: m})
	}
	return c
}

// list makes the named machines those that should train. Other machines stay in the record while they may have files.
func (c *client) list(names []string) {
	for _, name := range names {
		if added := c.rec.add(name); added != nil {
			c.machines, c.unsaved = append(c.machines, &machine{Machine: added}), true
		}
	}
	for _, m := range c.machines {
		unlisted := !slices.Contains(names, m.Name)
		m.Unlisted, c.unsaved = unlisted, c.unsaved || m.Unlisted != unlisted
	}
}

// filter returns the machines that satisfy a condition.
func (c *client) filter(is func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return !is(m) })
}

// machine returns the machine with a name, or nil.
func (c *client) machine(name string) *machine {
	return cmp.Or(c.filter(func(m *machine) bool { return m.Name == name })...)
}

func namesOf(machines []*machine) (names []string) {
	for _, m := range machines {
		names = append(names, m.Name)
	}
	return names
}

// reported stores a machine's report.
func (c *client) reported(m *machine, conn *connection, r reply) {
	if r.Resumable() && r.Resumes < c.rec.Resumes { // the next orders cancel that stop
		r.State = host.State{}
	}
	if r.Fatal {
		c.fatal = &train.FatalError{Err: errors.New(r.Error)}
	}
	if r.Result != nil && (c.ended == nil || r.Result.Transition > c.ended.Transition || r.Phase == host.Finished) {
		c.ended = r.Result
	}
	if r.Addrs != nil && !slices.Equal(r.Addrs, m.Addrs) {
		m.Addrs, c.unsaved = r.Addrs, true
	}
	r.Lines = nil
	m.conn, m.report, m.trouble = conn, r, nil
	m.presence.hear(time.Now(), r.Report)
	for _, other := range c.machines {
		other.presence.compare(&m.presence)
	}
}

// disconnect forgets all that a machine has reported.
func (m *machine) disconnect(why error) { m.conn, m.report, m.trouble = nil, reply{}, why }

// isGone reports whether a machine without a connection is known to have no files of the run.
func (m *machine) isGone() bool {
	return errors.Is(m.trouble, errNoVolume) || host.IsForeign(m.trouble)
}

// mayHaveFiles reports whether a machine has files of the run, or may have them unseen.
func (m *machine) mayHaveFiles() bool {
	if m.conn == nil {
		return m.Used && !m.isGone()
	}
	return !m.report.Absent || m.report.Siblings != nil
}

// observe describes a machine to the steering.
func (c *client) observe(m *machine) steer.Machine {
	seen := steer.Machine{Name: m.Name, Node: m.Node, Unlisted: m.Unlisted, Used: m.Used, Settled: m.Settled}
	switch {
	case m.conn != nil:
		seen.Link, seen.View = steer.Up, c.view(m)
		return seen
	case m.trouble == nil:
		return seen
	case errors.As(m.trouble, new(pendingError)):
		seen.Link = steer.Pending
	case m.isGone():
		seen.Link = steer.Gone
	default:
		seen.Link = steer.Down
	}
	seen.Trouble = m.trouble.Error()
	return seen
}

func (c *client) view(m *machine) steer.View {
	dir := func(node string, active bool, s host.Saved) steer.Dir {
		return steer.Dir{Node: node, Active: active, Newest: s.Newest, Step: s.Step, Ahead: !c.results.has(s)}
	}
	r := m.report
	v := steer.View{
		Instance: m.conn.Instance, Mortal: m.conn.Mortal, Absent: r.Absent, Own: dir(m.Node, r.Active, r.Saved),
		Former: r.Former, Phase: r.Phase, Error: r.Error, Fatal: r.Fatal, Stuck: r.Stuck,
		Seeded: r.Seeded, Independent: r.Holds, Denied: m.conn.denied,
		Seeking: r.Phase == host.Running && !r.Found && r.Ready == nil,
	}
	for _, s := range r.Siblings {
		v.Siblings = append(v.Siblings, dir(s.Node, s.Active, s.Saved))
	}
	if r.Progress != nil {
		v.Step = r.Progress.Step
	}
	switch {
	case r.after == nil:
	case r.after.Stop:
		v.Obeys = steer.Stop
	case r.after.Hold:
		v.Obeys = steer.Hold
	default:
		v.Obeys = steer.Run
	}
	return v
}

// begin starts the steering.
func (c *client) begin(now time.Time, goal steer.Goal) {
	c.began = now
	cfg := steer.Config{
		Goal: goal, Seeded: c.rec.Seeded, Spread: kinds[c.rec.Kind].spread, Steps: c.steps, Firewall: c.firewallAdvice(),
		RemovesUnseen: c.ownsObjects(), Access: c.accessAdvice(), Waits: c.outbox != nil,
	}
	if c.rec.Pods == nil {
		cfg.Vanished = ". If the name has led to another computer or account before, the run may continue there; see:\n  " +
			advice.Dlnode("runs list").Flag("hosts", "HOST").String()
	}
	c.steering = steer.New(now, cfg)
}

// decide asks the steering what to do, and gives the orders. It saves the record first, so that a later command knows
// every machine that has files of the run. It returns the tasks to start, and the last action if the command ends.
func (c *client) decide(now time.Time) (rest []steer.Action, err error) {
	var seen []steer.Machine
	for _, m := range c.machines {
		if t := m.done; t != nil && (m.conn != t.conn || m.report.number > t.polls) {
			m.done = nil
			c.steering.Done(t.Action, t.outcome)
		}
		seen = append(seen, c.observe(m))
	}
	for _, a := range c.steering.Next(now, c.results.local(), seen) {
		if !c.apply(a) {
			rest = append(rest, a)
		}
	}
	if c.steering.Seeded() && !c.rec.Seeded {
		c.rec.Seeded, c.unsaved = true, true
	}
	if c.unsaved {
		if err := c.save(); err != nil {
			return nil, err
		}
		c.unsaved = false
		c.giveOrders()
	}
	return rest, nil
}

// apply enters an action into the record, and reports whether that completes the action.
func (c *client) apply(a steer.Action) (complete bool) {
	switch m := c.machine(a.Machine); a.Verb {
	case steer.Say:
		c.log.Info(a.Text)
	case steer.Warn:
		c.log.Warn(a.Text)
	case steer.Run:
		c.use(m)
		m.conn.verb = a.Verb
	case steer.Hold: // a machine that is settled stays so
		m.conn.verb = a.Verb
		m.Used, c.unsaved = true, true
	case steer.Stop:
		c.sayStopping()
		m.conn.verb, m.Used, c.rec.Stopping, c.unsaved = a.Verb, true, true, true
	case steer.Settle:
		m.Settled, c.unsaved = true, true
	case steer.Forget:
		c.forget(m)
	case steer.Resume:
		c.resume()
	case steer.Seed:
		if inv := &c.rec.Invitation; !c.rec.Seeded {
			inv.Nodes, inv.Expect, inv.ExpectFor = len(c.machines), c.steering.Expected(), runner.DefaultExpectFor
		}
		c.use(m)
		m.conn.verb = steer.Hold
		return false
	case steer.TakeOver:
		c.takeOver(m, a.Dir.Node)
		return false
	default:
		return false
	}
	return true
}

// resume cancels the stop that this command has ordered.
func (c *client) resume() {
	c.rec.resume()
	c.unsaved = true
	for _, m := range c.filter(func(m *machine) bool { return m.conn != nil }) {
		m.conn.verb = 0
		c.reported(m, m.conn, m.report) // discards the phase with which its node has ended
	}
}

// use records that a machine is about to get files, or to train.
func (c *client) use(m *machine) {
	if m.report.Absent && files.Exists(string(m.logs(c.dir))) {
		m.newLogs(c.dir)
	}
	m.Used, m.Settled, c.unsaved = true, false, true
}

// logsOf returns the directory for the logs in a node's directory on a machine.
func (c *client) logsOf(m *machine, node string) rundir.Dir {
	if node == m.Node {
		return m.logs(c.dir)
	}
	// The sibling may be an old copy, on a cloned disk, so it must not replace the journal from its own machine.
	return c.dir.Node(rundir.NodePrefix + node + "_via_" + m.Node)
}

// takeOver records that a machine is about to get the directory of another node.
func (c *client) takeOver(m *machine, node string) {
	isNew := !m.Used
	c.use(m)
	for _, owner := range c.filter(func(owner *machine) bool { return owner.Node == node }) {
		if isNew { // the journal moves with the directory, and its copy continues
			m.Logs = filepath.Base(string(owner.logs(c.dir)))
			owner.newLogs(c.dir)
		} else { // the hosts may have exchanged their addresses
			owner.Settled = false
		}
	}
}

func (c *client) forget(m *machine) {
	if m.unwatch != nil {
		m.unwatch()
	}
	c.machines = c.filter(func(other *machine) bool { return other != m })
	c.rec.Machines = slices.DeleteFunc(c.rec.Machines, func(other *Machine) bool { return other == m.Machine })
	c.unsaved = true
}

func (c *client) sayStopping() {
	finished := c.filter(func(m *machine) bool { return m.report.Phase == host.Finished })
	if c.rec.Stopping || len(finished) > 0 {
		return
	}
	c.log.Info("stopping the run at a checkpoint")
	if notify.Closed(c.Stop) {
		c.log.Info("another Ctrl-C leaves the rest to the next command")
	}
}

// giveOrders passes the orders that have changed to the watchers.
func (c *client) giveOrders() {
	for _, m := range c.filter(func(m *machine) bool { return m.conn != nil && m.conn.verb != 0 }) {
		o := c.rec.orders(m.Machine)
		o.Attempt, o.Settings, o.Examples = c.attempt, c.settings, c.page != nil
		o.Hold, o.Stop = m.conn.verb == steer.Hold, m.conn.verb == steer.Stop
		if !reflect.DeepEqual(o, m.conn.orders.Load()) {
			m.conn.orders.Store(o)
			m.conn.wake.Send()
		}
	}
}

// firewallAdvice names the ports that the machines need.
func (c *client) firewallAdvice() string {
	const open = "open the ports %s (TCP and UDP) and %s (TCP) between them"
	_, gossip, _ := net.SplitHostPort(c.settings.Bind) // "" without a port
	_, grpc, _ := net.SplitHostPort(c.settings.GRPC)
	if free := []string{"", "0"}; slices.Contains(free, gossip) || slices.Contains(free, grpc) {
		flags := advice.Flag("bind", ":"+access.GossipPort).Flag("grpc", ":"+access.GRPCPort)
		return fmt.Sprintf(open+", and repeat the command with %s", access.GossipPort, access.GRPCPort, flags)
	}
	return fmt.Sprintf(open, gossip, grpc)
}
