package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A client carries out one command on the machines of a run. One goroutine owns it; a watcher goroutine for each
// machine sends it updates.
type client struct {
	dir      rundir.Dir
	rec      *record
	platform platform
	local    *local // the run on this machine; nil for status and stop
	settings host.Settings
	attempt  string
	unsaved  bool // the record has changed
	savedAt  time.Time
	readOnly bool            // another command owns the record
	stopped  <-chan struct{} // closed when the run is to stop: see Options.Stop

	machines []*machine
	updates  chan func()
	watch    func(*machine) // starts a watcher; nil before watchAll
	began    time.Time      // when watchAll was called

	*display
	steering
}

// A machine is the client's current knowledge of a host or pod.
type machine struct {
	*Machine
	orders atomic.Pointer[host.Orders] // nil keeps the machine's current orders
	wake   notify.Signal               // the orders have changed

	link    *link       // nil without a connection
	report  host.Report // the last report on the connection, without its Lines
	tried   bool        // a connection has been made, or has failed
	trouble error       // why there is no connection
	named   string      // the last trouble that was logged
	dropped error       // why the run continues without this machine; nil if it takes part
	seeking time.Time   // since when its node has been looking for other nodes; zero if it is not looking
}

// usable reports whether a machine can take part in the run now.
func (m *machine) usable() bool { return m.link != nil && m.dropped == nil }

// holds reports whether a machine could continue the run alone.
func (m *machine) holds() bool { return m.usable() && (m.report.Holds || m.report.Seeded) }

func newClient(dir rundir.Dir, rec *record, release string, o Options, r runner.Reporter) (*client, error) {
	c := &client{dir: dir, rec: rec, attempt: randomID(), stopped: o.Stop, updates: make(chan func()), display: newDisplay(r)}
	for _, m := range rec.Machines {
		c.machines = append(c.machines, &machine{Machine: m, wake: notify.NewSignal()})
	}
	if rec.Pods != nil {
		c.platform = rec.Pods
		return c, nil
	}
	for _, path := range o.Programs {
		path, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		if _, err := systemOfProgram(path); err != nil {
			return nil, err
		}
		rec.Programs = appendNew(rec.Programs, path)
	}
	programs := slices.DeleteFunc(slices.Clone(rec.Programs), func(path string) bool { return !files.Exists(path) })
	c.platform = &hosts{
		id: rec.ID, names: o.Hosts, version: release, show: c.showTransfer,
		programs: sync.OnceValues(func() (map[string]*program, error) { return readPrograms(programs) }),
	}
	return c, nil
}

// save writes the record.
func (c *client) save() error {
	c.unsaved, c.savedAt = false, time.Now()
	if c.readOnly {
		return nil
	}
	return c.rec.write(c.dir)
}

// add adds the named machines to the client and its record, unless they are known.
func (c *client) add(names []string) {
	for _, name := range names {
		if added := c.rec.add(name); added != nil {
			for files.Exists(string(c.dirOf(added))) {
				added.Round++
			}
			m := &machine{Machine: added, wake: notify.NewSignal()}
			c.machines = append(c.machines, m)
			if c.watch != nil {
				c.watch(m)
			}
		}
	}
}

// dirOf returns the directory for the files of a machine's node.
func (c *client) dirOf(m *Machine) rundir.Dir {
	if m.Round == 0 {
		return c.dir.Node(rundir.NodePrefix + m.Node)
	}
	return c.dir.Node(fmt.Sprintf("%s%s_%d", rundir.NodePrefix, m.Node, m.Round+1)) // no name of a node has an underscore
}

// filter returns the machines that satisfy a condition.
func (c *client) filter(is func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return !is(m) })
}

// inPhase returns the connected machines whose nodes are in a phase.
func (c *client) inPhase(p host.Phase) []*machine {
	return c.filter(func(m *machine) bool { return m.link != nil && m.report.Phase == p })
}

// allTried reports whether each machine that may have files of the run is connected, or known to be unreachable.
func (c *client) allTried() (bool, error) {
	return len(c.filter(func(m *machine) bool { return m.Used && !m.tried })) == 0, nil
}

// namesOf lists machines for a message.
func namesOf(machines []*machine) string {
	var names []string
	for _, m := range machines {
		names = append(names, m.Name)
	}
	return diag.List(names)
}

// await applies the watchers' updates until done returns true or an error, or ctx ends. It calls done after each
// update, and periodically.
func (c *client) await(ctx context.Context, done func() (bool, error)) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case update := <-c.updates:
			update()
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		c.flush()
	}
}

// post passes an update to the goroutine of await.
func (c *client) post(ctx context.Context, update func()) {
	select {
	case c.updates <- update:
	case <-ctx.Done():
	}
}

const (
	pollInterval = 200 * time.Millisecond
	maxPause     = 15 * time.Second
)

// watchAll keeps a connection to each machine until stop is called.
func (c *client) watchAll(ctx context.Context) (stop func()) {
	var watchers sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	c.began = time.Now()
	c.watch = func(m *machine) {
		watchers.Go(func() {
			offset := int64(-1)
			for pause := time.Duration(0); ctx.Err() == nil; notify.Wait(ctx, nil, pause) {
				connected := time.Now()
				err := c.poll(ctx, m, &offset)
				c.post(ctx, func() { c.disconnected(m, err) })
				if pause = min(2*pause, maxPause); pause == 0 || time.Since(connected) > time.Minute || errors.As(err, new(pendingError)) {
					pause = time.Second
				}
			}
		})
	}
	for _, m := range c.machines {
		c.watch(m)
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

// poll connects to a machine, and exchanges orders and reports until the connection fails. offset is the position of
// the next unread line in the machine's lines.jsonl, or -1 before the first report.
func (c *client) poll(ctx context.Context, m *machine, offset *int64) (err error) {
	l, err := c.connect(ctx, m)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(l.close(), err) }()
	for sent := (*host.Orders)(nil); ; notify.Wait(ctx, m.wake, pollInterval) {
		request := host.Poll{ID: c.rec.ID, Offset: max(*offset, 0)}
		if orders := m.orders.Load(); orders != sent {
			request.Orders, sent = orders, orders
		}
		var r host.Report
		if err := l.CallJSON(ctx, host.CallPoll, request, &r); err != nil {
			return err
		}
		past := *offset < 0
		*offset = request.Offset + int64(len(r.Lines))
		c.post(ctx, func() { c.reported(m, l, r, past) })
	}
}

// reported handles a machine's report. past is true if its lines were written before this command started.
func (c *client) reported(m *machine, l *link, r host.Report, past bool) {
	if m.link == nil && m.named != "" {
		c.log.Info(m.Name + " answers now")
	}
	if p := r.Progress; p != nil && p.World == 0 && p.Step > 0 && time.Since(c.began) < retractAfter { // another machine may be the one that trains
		r.Progress = nil
	}
	c.show(m, r, past, m.link == nil)
	r.Lines, m.Newest = nil, r.Newest
	if !c.rec.Seeded && (r.Seeded || r.Holds || r.Newest > 0) {
		c.rec.Seeded, c.unsaved = true, true
	}
	m.link, m.report, m.tried, m.trouble, m.named = l, r, true, nil, ""
	if r.Phase != host.Running || r.Found || r.Ready != nil {
		m.seeking = time.Time{}
	} else if m.seeking.IsZero() {
		m.seeking = time.Now()
	}
}

// usualStart is how long a machine may take to start normally before the client logs that it is waiting.
const usualStart = 20 * time.Second

// disconnected handles a lost connection or a failed attempt to connect.
func (c *client) disconnected(m *machine, err error) {
	m.link, m.report, m.tried, m.trouble, m.seeking = nil, host.Report{}, true, err, time.Time{}
	c.forget(m)
	pending, isPending := errors.AsType[pendingError](err)
	if err.Error() == m.named || pending.usual && time.Since(c.began) < usualStart {
		return
	}
	m.named = err.Error()
	if isPending {
		c.log.Info("waiting for " + m.Name + ": " + m.named)
	} else {
		c.log.Warn(m.Name + " is left out until it answers: " + m.named)
	}
}
