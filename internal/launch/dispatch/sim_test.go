package dispatch

import (
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/rundir"
)

// The simulation runs the client's decisions, its record and its orders against modeled machines, without I/O. Two users
// train runs of the same name. Their commands die, are interrupted, and overlap; streams are cut; machines reboot, move,
// fill up and are cut off. Then the faults stop, and both runs must end fetched.

var (
	simSeeds = flag.Int("seeds", 50, "number of schedules that TestSimulation runs")
	simFrom  = flag.Int("from", 0, "first seed of TestSimulation")
)

func TestSimulation(t *testing.T) {
	t.Parallel()
	seeds := []int{445, 88000151, 97314822} // these have failed before
	for i := range *simSeeds {
		seeds = append(seeds, *simFrom+i)
	}
	for _, seed := range seeds {
		if w := simulate(t, seed, ""); w.violation != "" {
			t.Fatalf("seed %d:\n%s\n%s", seed, strings.Join(w.trace, "\n"), w.violation)
		}
	}
}

// A simBug takes a safeguard away. Its value is a part of the violation that follows.
type simBug string

const (
	dirsBySpelling   simBug = "beside the checkpoint" // a host sees only the directory that is named after it
	objectsByRunName simBug = "of another run"        // the name of a StatefulSet lacks the run's ID
	onlyOldAddresses simBug = "each train alone"      // pods do not ask their Service
)

func TestTheSimulationFindsKnownBugs(t *testing.T) {
	t.Parallel()
	for _, bug := range []simBug{dirsBySpelling, objectsByRunName, onlyOldAddresses} {
		seed := 0
		for ; !strings.Contains(simulate(t, seed, bug).violation, string(bug)); seed++ {
			if seed == 100 {
				t.Fatalf("no violation with %q", bug)
			}
		}
		t.Logf("%q: seed %d", bug, seed)
	}
}

type simulation struct {
	rand      *rand.Rand
	bug       simBug
	dir       rundir.Dir // stays empty
	second    int
	faulty    bool
	pods      bool
	respells  bool // an alias replaces the name of its host, instead of being added
	computers []*simComputer
	names     int
	trace     []string
	violation string // the first
}

// A simUser is a laptop. It implements the methods of results that decisions need.
type simUser struct {
	results
	name   string
	kind   string  // of its work
	record []byte  // machines.json, or nil
	safe   simWork // what it has fetched

	owner, other *simCommand // with and without the lock of the run directory; nil if there is no such command
}

func (u *simUser) has(s host.Saved) bool {
	var theirs simWork
	return s.Newest == 0 || json.Unmarshal(s.Detail, &theirs) == nil && u.safe.covers(theirs)
}

func (u *simUser) local() steer.Local {
	local := steer.Local{Step: u.safe.sum(), Final: u.safe == simGoal(u.kind)}
	if u.kind == "" {
		local.Version = local.Step
	}
	return local
}

func (u *simUser) done() bool { return u.local().Final && u.record == nil }

// A simCommand takes the place of drive.go and watch.go.
type simCommand struct {
	*client
	user    *simUser
	resumes bool // it is the completeStop of dlnode train
	ends    map[*connection]simEnd
	hasRest []string        // the machines whose logs it has fetched
	tasks   []*doneTask     // in progress
	leftOut map[string]bool // the machines that it has dropped, by name
}

// A simEnd is the remote end of a connection.
type simEnd struct {
	*simComputer
	since int // its boot
}

func (e simEnd) alive() bool { return e.boot == e.since && !e.cut }

func simulate(t *testing.T, seed int, bug simBug) *simulation {
	const faultsUntil, limit = 300, 3000 // seconds
	w := &simulation{rand: rand.New(rand.NewPCG(uint64(seed), 0)), bug: bug, dir: rundir.Dir(t.TempDir())}
	w.pods, w.respells = w.chance(3), seed%2 == 0
	for home, n := new(simDisk), 1+w.rand.IntN(4); n > 0 && !w.pods; n-- {
		if !w.chance(3) {
			home = new(simDisk)
		}
		w.computers = append(w.computers, &simComputer{name: w.unique("host"), addr: w.unique("addr"), disk: home})
	}
	ann, bob := &simUser{name: "ann"}, &simUser{name: "bob"}
	if seed%3 != 1 {
		bob.kind = host.SearchKind
	}
	for ; w.violation == "" && (!ann.done() || !bob.done()); w.second++ {
		w.check(w.second < limit, "a run is not fetched, long after the last fault")
		if w.faulty = w.second < faultsUntil; w.fault(12) {
			w.harm()
		}
		for _, c := range w.computers {
			c.off, c.cut, c.disk.full = c.off && w.faulty, c.cut && w.faulty, c.disk.full && w.faulty
		}
		w.runNodes()
		w.act(ann)
		w.act(bob)
	}
	return w
}

func (w *simulation) now() time.Time    { return time.Unix(int64(w.second), 0) }
func (w *simulation) chance(n int) bool { return w.rand.IntN(n) == 0 }
func (w *simulation) fault(n int) bool  { return w.faulty && w.chance(n) }

func (w *simulation) unique(prefix string) string {
	w.names++
	return fmt.Sprint(prefix, w.names)
}

func (w *simulation) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%4d  ", w.second)+fmt.Sprintf(format, args...))
}

func (w *simulation) check(ok bool, format string, args ...any) {
	if !ok && w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

// act lets a second pass on a laptop.
func (w *simulation) act(u *simUser) {
	switch {
	case u.owner == nil && u.record != nil && w.fault(40):
		u.owner = w.command(u, w.read(u), steer.Collect)
	case u.owner == nil && !u.done() && w.chance(10):
		u.owner = w.train(u, w.read(u))
	case u.owner == nil:
	case w.fault(40):
		w.note("%s: the command dies", u.name)
		u.owner = nil
	case w.fault(80):
		w.note("%s: Ctrl-C", u.name)
		u.owner.steering.Interrupt()
	case u.record != nil && w.fault(60):
		u.other = w.command(u, w.read(u), []steer.Goal{steer.Signal, steer.Copy}[w.rand.IntN(2)])
	}
	if u.other != nil && (u.owner == nil || w.advance(u.other) != 0) {
		u.other = nil
	}
	if c := u.owner; c != nil {
		switch last := w.advance(c); {
		case last == steer.Remove:
			u.owner = nil
			w.remove(c)
		case last == steer.Leave && c.resumes:
			c.rec.resume()
			u.owner = w.train(u, c.rec)
		case last == steer.Leave:
			u.owner = nil
		}
	}
}

func (w *simulation) read(u *simUser) *record {
	rec := &record{ID: w.unique("id"), Kind: u.kind, Label: host.Label{Owner: u.name, Name: "chats"}}
	if u.record != nil {
		w.check(json.Unmarshal(u.record, rec) == nil && rec.check() == nil, "invalid record: %s", u.record)
	}
	return rec
}

// train starts dlnode train with the current names of the machines.
func (w *simulation) train(u *simUser, rec *record) *simCommand {
	goal := steer.Train
	if rec.Stopping || u.local().Final {
		goal = steer.Collect
	}
	var names []string
	if w.pods {
		names = w.providePods(rec)
	}
	c := w.command(u, rec, goal)
	c.resumes = rec.Stopping
	for _, computer := range w.computers {
		if !w.pods && (names == nil || !w.fault(8)) {
			names = append(names, computer.name)
		}
	}
	if !w.pods && w.fault(8) {
		names = append(names, names[0]+simAlias)
		if w.respells {
			names = names[1:]
		}
	}
	c.list(names)
	w.note("%s: on %s", u.name, names)
	w.check(c.save() == nil, "cannot save")
	return c
}

const simAlias = ".lan" // a host also answers to its name with this suffix

func (w *simulation) providePods(rec *record) (names []string) {
	rec.Pods = &Pods{Name: rec.objectName(), Created: &Kubernetes{}}
	if w.bug == objectsByRunName {
		rec.Pods.Name = objectName(rec.Label.Name, "job")
	}
	for i := range max(len(rec.Machines), 1+w.rand.IntN(3)) {
		names = append(names, fmt.Sprint(rec.Pods.Name, "-", i))
		if w.computer(names[i]) == nil {
			w.computers = append(w.computers, &simComputer{name: names[i], addr: w.unique("addr"), set: rec.Pods.Name, disk: new(simDisk)})
		}
	}
	return names
}

func (w *simulation) computer(name string) *simComputer {
	for _, c := range w.computers {
		if c.name == strings.TrimSuffix(name, simAlias) {
			return c
		}
	}
	return nil
}

func (w *simulation) command(u *simUser, rec *record, goal steer.Goal) *simCommand {
	w.note("%s: a command for %s with the goal %d", u.name, rec.ID, goal)
	leftOut := map[string]bool{}
	log := slog.New(ui.Handler{Func: func(r slog.Record) {
		w.note("%s: %q", u.name, r.Message)
		if match := simLeftOut.FindStringSubmatch(r.Message); match != nil {
			leftOut[match[1]] = true
		}
	}})
	c := (&site{display: &display{log: log}, hosts: new(hosts)}).observer(w.dir, rec)
	c.results, c.steps = u, simSteps
	if goal == steer.Train || goal == steer.Collect {
		c.save = func() (err error) {
			u.record, err = json.Marshal(rec)
			return err
		}
	}
	c.begin(w.now(), goal)
	return &simCommand{client: c, user: u, ends: map[*connection]simEnd{}, leftOut: leftOut}
}

var simLeftOut = regexp.MustCompile(`^(\S+) (is left out|takes part under its earlier name)`)

// advance lets some tasks end and some machines report. It returns the verb of the command's last action, or 0.
func (w *simulation) advance(c *simCommand) steer.Verb {
	c.tasks = slices.DeleteFunc(c.tasks, func(t *doneTask) bool {
		if !w.chance(2) {
			return false
		}
		m := c.machine(t.Machine)
		t.outcome, t.polls, m.done = w.perform(c, m, t), t.conn.polls.Load(), t
		return true
	})
	for _, m := range c.machines {
		if !w.chance(4) {
			w.poll(c, m)
		}
		released, unsettled := c.steering.Released(), c.filter(func(m *machine) bool { return !m.Settled })
		actions, err := c.decide(w.now())
		w.check(err == nil, "%v", err)
		if c.rec.Kind != "" && c.steering.Training() {
			w.checkSearch(c, !released && c.steering.Released(), unsettled)
		}
		for _, a := range actions {
			if w.note("%s: %+v", c.user.name, a); a.Verb == steer.Remove || a.Verb == steer.Leave {
				return a.Verb
			}
			c.tasks = append(c.tasks, &doneTask{Action: a, conn: c.machine(a.Machine).conn})
			if a.Verb == steer.Seed && c.rec.Kind == "" { // the machines of a search are all seeded
				w.checkSeed(c, c.machine(a.Machine))
			}
		}
	}
	return 0
}

func (w *simulation) poll(c *simCommand, m *machine) {
	conn := m.conn
	if to := w.computer(m.Name); conn == nil && to != nil && !to.off {
		conn = &connection{link: &link{Hello: host.Hello{Instance: fmt.Sprint(to.addr, " ", to.boot)}}}
		c.ends[conn] = simEnd{to, to.boot}
	}
	end, name := c.ends[conn], c.rec.dirOf(m.Node)
	if conn == nil || !end.alive() || w.fault(50) {
		m.disconnect(pipe.ErrLost)
		return
	}
	r := reply{number: conn.polls.Add(1), after: conn.orders.Load()}
	d := end.disk.dir(name)
	w.check(d == nil || d.orders.ID == c.rec.ID, "%s uses %s, a pod of another run", c.user.name, m.Name)
	var err error
	if r.after != nil && (r.after != m.report.after || (m.report.Absent && r.after.Stop)) {
		err = end.store(name, *r.after)
	}
	if d != nil && r.after != nil {
		d.start(end.simComputer)
	}
	if r.Report = end.report(c.rec.ID, name); err != nil {
		r.Phase, r.Error = host.Failed, err.Error()
	}
	if w.bug == dirsBySpelling {
		r.Siblings = nil
	}
	c.reported(m, conn, r)
}

func (w *simulation) perform(c *simCommand, m *machine, t *doneTask) steer.Outcome {
	end, name := c.ends[t.conn], c.rec.dirOf(m.Node)
	if !end.alive() || m.conn != t.conn {
		return steer.Outcome{Error: "lost", Lost: true, Advanced: w.chance(2)}
	}
	switch from := end.disk.dir(c.rec.dirOf(t.Dir.Node)); {
	case t.Verb == steer.Seed:
		err := end.store(name, *t.conn.orders.Load())
		d := end.disk.dir(name)
		if err != nil || end.disk.full || d == nil || d.orders.Stop {
			return steer.Outcome{Error: "cannot store the data"}
		}
		d.leave("")
		d.seeded, d.hasData, d.saved = true, true, d.saved.merged(c.user.safe)
	case t.Verb == steer.TakeOver && from != nil && end.disk.dir(name) == nil:
		from.leave("")
		from.name, from.former = name, append(from.former, t.Dir.Node)
	case t.Verb == steer.Fetch && from == nil:
		return steer.Outcome{Error: "no such directory"}
	case t.Verb == steer.Fetch:
		c.user.safe = c.user.safe.merged(from.saved)
	case t.Verb == steer.FetchRest:
		c.hasRest = append(c.hasRest, m.Name)
	}
	return steer.Outcome{}
}

// checkSeed checks that a machine is not sent an earlier state than its disk has. Its report may lag by a checkpoint.
func (w *simulation) checkSeed(c *simCommand, m *machine) {
	from := max(c.user.safe[0], m.report.Step)
	for _, d := range c.ends[m.conn].disk.dirs {
		later := d.orders.ID == c.rec.ID && d.on == nil && d.saved[0] > from+20
		w.check(!later, "%s begins at step %d, beside the checkpoint of step %d", m.Name, from, d.saved[0])
	}
}

// checkSearch checks the promises that a decision has made. If it has released the client, each machine that takes part
// has work. If it has released one of the unsettled machines, each of them can continue that machine's trials.
func (w *simulation) checkSearch(c *simCommand, releasesClient bool, unsettled []*machine) {
	dirOf := func(m *machine) *simDir { return c.ends[m.conn].disk.dir(c.rec.dirOf(m.Node)) }
	for _, m := range c.filter(func(m *machine) bool { return m.conn != nil && !m.Unlisted && !c.leftOut[m.Name] }) {
		w.check(!releasesClient || m.report.Phase == host.Running, "the client may leave, but %s has no work", m.Name)
		for _, old := range unsettled {
			if !old.Settled || dirOf(old) == nil || dirOf(m) == nil {
				continue
			}
			w.check(dirOf(m).saved.covers(dirOf(old).saved),
				"%s may be turned off with the trials %v, but %s has %v",
				old.Name, dirOf(old).saved, m.Name, dirOf(m).saved)
		}
	}
}

// remove checks that nothing is lost, and then is like client.removeAll. The command may die halfway.
func (w *simulation) remove(c *simCommand) {
	u := c.user
	for _, d := range w.dirs(c.rec.ID) {
		later := !u.safe.covers(d.saved) || (d.on != nil && d.hasData && !d.orders.Stop)
		w.check(u.local().Final || !later, "%s removes the run at %v, but a machine has %+v", u.name, u.safe, *d)
	}
	for _, m := range c.filter(func(m *machine) bool { return w.pods && m.conn == nil && m.Used && c.rec.Seeded }) {
		w.check(slices.Contains(c.hasRest, m.Name), "%s deletes the volume of %s with its journal", u.name, m.Name)
	}
	for _, m := range c.filter(func(m *machine) bool { return m.conn != nil && c.ends[m.conn].alive() }) {
		disk := c.ends[m.conn].disk
		for node, request := range c.removals(m, u.local().Final) {
			if d := disk.dir(c.rec.dirOf(node)); d != nil && d.saved.sum() > request.UpTo {
				return
			}
			disk.dirs = slices.DeleteFunc(disk.dirs, func(d *simDir) bool { return d.name == c.rec.dirOf(node) })
		}
		if w.fault(8) {
			return
		}
	}
	if w.pods {
		w.computers = slices.DeleteFunc(w.computers, func(pod *simComputer) bool { return pod.set == c.rec.Pods.Name })
	}
	u.record = nil
}
