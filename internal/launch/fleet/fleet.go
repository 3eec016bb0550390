// Package fleet trains a job with several nodes as local processes, and merges their output.
//
//	node processes ── lines ──┐                ┌─► Output ─► display
//	supervisor ────── events ─┼─► mail ─► loop ┼─► nodes.json
//	clock ────────────────────┘                └─► Config.Watch
//
// Nodes find each other by gossip on loopback. Each fleet has a label of its own, so that two fleets
// never mix. The gossip addresses are chosen before the start, and each node gets those of all others.
//
// A fleet ends when its job is finished. Run checks that all nodes have the same result.
package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
)

// Config describes a fleet. Pin, Args, ArgsOf, Env and Watch are optional.
type Config struct {
	Program string   // path of dlnode
	Env     []string // "key=value", in addition to the environment of this process
	Job     string   // path of the job file
	JobName string
	Dir     rundir.Dir
	Nodes   int                      // number of nodes to start
	Threads int                      // of each node
	Pin     bool                     // give each node CPUs of its own, see supervise.CPUs
	Args    []string                 // more flags for all nodes
	ArgsOf  func(id string) []string // more flags for one node
	Policy  supervise.Policy
	Display Display
	Stream  Stream // if not nil, it receives the output of the nodes in place of Display
	// Host is the IP address of the nodes; "" means loopback. On another address, nodes of other machines can join them with the addresses
	// in Join and with Label, which both have defaults.
	Host  string
	Label string
	Join  []string
	// HTTP is the host:port of the nodes' live pages. The first node gets this port and the others the next free ones; 0 means any. A node
	// keeps its port across restarts. "" disables the pages.
	HTTP string
	// Machine is the name of this machine, if nodes of other machines join. node-1 is then named node-1@Machine in the cluster.
	Machine string
	// Ready is called when a node listens. It must not block.
	Ready func(train.Ready)
	// Warn is called if a node has fallen silent, or waits for disk space. If it is nil, Display shows the warning.
	Warn func(warning string)
	// Unsaved runs while a node waits for disk space, and gives up the unsaved steps if it returns before ctx ends.
	// If it is nil, a signal to this process gives them up.
	Unsaved func(ctx context.Context, reason string)
	// UntilGivenUp, which may be nil, is called when a node begins to wait for disk space. The end of its result gives
	// up the unsaved steps, like a signal.
	UntilGivenUp func() context.Context
	// Attended means that the caller handles Ctrl-C by canceling ctx.
	Attended bool
	// Watch is called with each progress that is shown. It may call the methods of Fleet, but must
	// not block.
	Watch func(*Fleet, train.Progress)
}

// Display shows what the nodes report. *ui.Display implements it.
type Display interface {
	Progress(ui.Progress)
	EndEpoch(train.EpochEnd)
	Event(text string)
}

// A Stream receives the merged output of several nodes as data, for another program.
type Stream interface {
	Line(train.Line)   // a node that is ready, progress, or the end of an epoch
	Event(train.Event) // it may have only a text
}

// Outcome is the result of a fleet that did not fail.
type Outcome struct {
	Finished bool         // false if the nodes left before the end of the job
	Result   train.Result // of all finished nodes; without one, that of the node with the newest state
	Took     time.Duration
	Nodes    map[string]*train.Result // as reported by the last process of each node, if any
	// Unconfirmed describes how the finished nodes exited if none did so with status 0. A node reports its result before its last
	// checkpoint is uploaded; only its exit status confirms the upload.
	Unconfirmed error
}

// Fleet is a running fleet, as Config.Watch sees it.
type Fleet struct {
	cfg     Config
	label   string
	initial []string // ids of the nodes that are started first
	out     *Output
	roster  Roster
	settled time.Time // when the first node finished, or failed with a fatal error; zero before
	sup     *supervise.Supervisor
	endWait func() // undoes keepUnsaved; nil if no node has waited for disk space

	mu    sync.Mutex // protects addrs and pages
	addrs *addresses
	pages *addresses // of the live pages; nil without them

	mail chan func(now time.Time)
	gone chan struct{} // closed when the loop has ended
}

// Run starts a fleet and returns when all nodes have exited. Ctrl-C or canceling ctx makes the nodes save their state and leave; the same
// call resumes the run. The error is a *Failure if no node finished or left gracefully, or if the results of the nodes differ.
func Run(ctx context.Context, cfg Config) (Outcome, error) {
	started := time.Now()
	f, err := start(cfg)
	if err != nil {
		return Outcome{}, err
	}
	if cfg.Attended {
		defer context.AfterFunc(ctx, f.sup.Interrupt)()
	} else {
		defer f.sup.ForwardInterrupts(ctx)()
	}
	f.loop()
	if f.endWait != nil {
		f.endWait()
	}
	if err := files.Remove(cfg.Dir.Roster()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Display.Event(err.Error())
	}
	o, err := f.outcome(f.sup.Wait())
	o.Took = time.Since(started)
	return o, err
}

func start(cfg Config) (*Fleet, error) {
	f := &Fleet{
		cfg: cfg, label: cmp.Or(cfg.Label, rand.Text()), out: NewOutput(), addrs: newAddresses(cfg.Host),
		roster: Roster{PID: os.Getpid(), Job: cfg.JobName, Started: time.Now()},
		mail:   make(chan func(time.Time), 256), gone: make(chan struct{}),
	}
	if cfg.HTTP != "" {
		f.pages = newPages(cfg.HTTP)
	}
	for i := range cfg.Nodes {
		f.initial = append(f.initial, rundir.NodeName(i+1))
		if err := f.addrs.assign(f.initial[i]); err != nil {
			return nil, fmt.Errorf("no free port on loopback: %w", err)
		}
	}
	if err := files.MkdirPrivate(string(cfg.Dir)); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	var err error
	f.sup, err = supervise.Start(supervise.Config{
		Policy: cfg.Policy, Command: f.command, LogDir: cfg.Dir.Logs(), Line: f.line, Event: f.event,
	}, f.initial...)
	return f, err
}

// --- for Config.Watch ---

// Kill kills a node with SIGKILL and shows why.
func (f *Fleet) Kill(id, why string) error {
	f.out.Print("%s", why)
	f.out.Killed(id)
	return f.sup.Kill(id)
}

// Forget resets the count of the deaths of the node whose progress is shown.
func (f *Fleet) Forget() { f.sup.Forget(f.out.reporter) }

// Add starts another node and shows why.
func (f *Fleet) Add(id, why string) error { return f.add(id, func() { f.out.Print("%s", why) }) }

// Join is Add for callers outside Config.Watch, which must leave the output to the loop.
func (f *Fleet) Join(id string) error {
	return f.add(id, func() { f.post(func(time.Time) { f.out.Print("%s joins", id) }) })
}

func (f *Fleet) add(id string, announce func()) error {
	f.mu.Lock()
	err := f.addrs.assign(id)
	f.mu.Unlock()
	if err != nil {
		return fmt.Errorf("no free port on loopback: %w", err)
	}
	announce()
	return f.sup.Add(id)
}

// Leave asks a node to leave. It is not restarted.
func (f *Fleet) Leave(id string) error { return f.sup.Leave(id) }

// --- callbacks of the supervisor ---

// command returns the command line of a node's process.
func (f *Fleet) command(id string, attempt int) supervise.Command {
	f.mu.Lock()
	defer f.mu.Unlock()
	expect := 1 // a node that starts later doesn't wait for others
	if attempt == 1 && slices.Contains(f.initial, id) {
		expect = len(f.initial)
	}
	bind, join := f.addrs.start(id)
	var page []string
	if f.pages != nil {
		at, _ := f.pages.start(id)
		page = []string{"--http", at}
	}
	return supervise.Command{
		Argv: f.cfg.argv(id, f.label, expect, bind, join, page...),
		Env:  append(supervise.Share(f.cfg.Nodes, f.cfg.Threads), f.cfg.Env...), CPUs: f.cfg.cpus(slices.Index(f.initial, id)),
	}
}

// Pinned reports whether each node gets CPUs of its own.
func (c Config) Pinned() bool { return c.cpus(0) != nil }

func (c Config) cpus(node int) []int {
	if !c.Pin {
		return nil
	}
	return supervise.CPUs(node, c.Nodes, c.Threads)
}

// expectFor is how long a node waits for the others before it starts without them. Their addresses are known to be correct, so a node that
// doesn't answer is dead.
const expectFor = 10 * time.Second

// argv returns a node's program and arguments.
func (c Config) argv(id, label string, expect int, bind string, join []string, more ...string) []string {
	name := id
	if c.Machine != "" {
		name += "@" + c.Machine
	}
	argv := []string{
		c.Program, "run", "--name", name, "--label", label, "--bind", bind,
		"--dir", string(c.Dir.Node(id)), "--checkpoints", c.Dir.Checkpoints(),
		"--threads", strconv.Itoa(c.Threads), "--expect", strconv.Itoa(expect), "--expect-for", expectFor.String(),
		"--events", "--supervised",
	}
	if join = append(join, c.Join...); len(join) > 0 {
		argv = append(argv, "--join", strings.Join(join, ","))
	}
	argv = slices.Concat(argv, more, c.Args)
	if c.ArgsOf != nil {
		argv = append(argv, c.ArgsOf(id)...)
	}
	return append(argv, "--", c.Job)
}

// line handles a line of a node's standard output. The supervisor calls it on that node's goroutine.
func (f *Fleet) line(id string, line []byte) {
	line = append([]byte(nil), line...)
	f.post(func(now time.Time) {
		switch l := f.out.Line(now, id, line); {
		case l.Event != nil && l.Event.EventKind() == EventUnsaved:
			f.keepUnsaved(id, l.Event.Text)
		case l.Ready != nil:
			ready := *l.Ready
			ready.Node = id
			f.roster.put(ready)
			if f.cfg.Stream != nil {
				f.cfg.Stream.Line(l)
			}
			if f.cfg.Ready != nil {
				f.cfg.Ready(ready)
			}
			f.saveRoster()
		}
	})
}

// event handles an event of a process, on the supervisor's goroutine.
func (f *Fleet) event(e supervise.Event) {
	f.post(func(now time.Time) {
		if e.Kind == supervise.Exited && !e.Exit.OK() {
			e.Cause = f.cause(e)
		}
		f.out.Process(now, e)
		if e.Kind == supervise.Exited {
			f.roster.drop(e.ID)
			f.saveRoster()
		}
		over := e.Outcome == supervise.Finished || e.Kind == supervise.Exited && e.Exit.Status == fatal
		if over && f.settled.IsZero() {
			f.settled = now
		}
	})
}

// cause returns the first line of what a node reported or logged about its end.
func (f *Fleet) cause(e supervise.Event) string {
	message, err := exitMessage(e.Exit, f.cfg.Dir.Log(e.ID))
	if r := f.out.Result(e.ID); r != nil && r.Error != "" {
		message = r.Error
	} else if err != nil {
		message = err.Error()
	}
	line, _, _ := strings.Cut(message, "\n")
	return strings.TrimSuffix(line, ":")
}

// post passes work to the loop, or drops it if the loop has ended.
func (f *Fleet) post(work func(now time.Time)) {
	select {
	case f.mail <- work:
	case <-f.gone:
	}
}

// --- the loop ---

// tickEvery is the interval of Output.Tick.
const tickEvery = 100 * time.Millisecond

// loop owns out, roster and display until all processes have ended and their output is shown.
func (f *Fleet) loop() {
	defer close(f.gone)
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for {
		select {
		case work := <-f.mail:
			work(time.Now())
		case now := <-ticker.C:
			f.out.Tick(now)
			f.nameSilent(now)
			f.stopLate(now)
		case <-f.sup.Done():
			if len(f.mail) == 0 { // the processes have posted all their output
				f.out.Tick(time.Now().Add(holdFor))
				f.show()
				return
			}
		}
		f.show()
	}
}

func (f *Fleet) nameSilent(now time.Time) {
	for _, warning := range f.out.Unheard(now) {
		if f.cfg.Warn != nil {
			f.cfg.Warn(warning)
		} else {
			f.out.Print("warning: %s", warning)
		}
	}
}

// finishWithin is how long after the first node the others may finish or fail. All members of a view do so together; a node outside it
// would train the rest of the job alone.
const finishWithin = 3 * time.Second

// stopLate asks the nodes that have not exited in time to leave.
func (f *Fleet) stopLate(now time.Time) {
	if f.settled.IsZero() || now.Sub(f.settled) < finishWithin {
		return
	}
	f.settled = now // look again later: a node may be starting
	for _, id := range f.out.Unfinished() {
		if err := f.sup.Leave(id); err != nil && !errors.Is(err, supervise.ErrOver) {
			f.out.Print("%v", err)
		}
	}
}

// show shows the new output, and what Watch adds to it.
func (f *Fleet) show() {
	for all := f.out.Take(); len(all) > 0; all = f.out.Take() {
		for _, t := range all {
			switch {
			case f.cfg.Stream != nil:
				t.SendTo(f.cfg.Stream)
			case t.Batches != nil: // only a program reads them
			case t.Epoch != nil:
				f.cfg.Display.EndEpoch(*t.Epoch)
			case t.Progress == nil:
				f.cfg.Display.Event(t.Text)
			default:
				f.cfg.Display.Progress(ui.ProgressOf(t.Progress))
				if f.cfg.Watch != nil {
					f.cfg.Watch(f, *t.Progress)
				}
			}
		}
	}
}

// saveRoster writes nodes.json, which 'dlnode status' uses to find the nodes. Training continues if that fails.
func (f *Fleet) saveRoster() {
	if err := f.roster.write(f.cfg.Dir); err != nil {
		f.out.Print("%s: %v", filepath.Base(f.cfg.Dir.Roster()), err)
	}
}

// outcome returns the common result of the nodes, or a *Failure.
func (f *Fleet) outcome(reports []supervise.Report) (Outcome, error) {
	results := map[string]*train.Result{}
	var farthest train.Result
	for _, n := range reports {
		if r := f.out.Result(n.ID); r != nil {
			results[n.ID] = r
			if cmp.Or(cmp.Compare(r.Transition, farthest.Transition), cmp.Compare(r.Checkpoint, farthest.Checkpoint)) >= 0 { // one that has saved it
				farthest = *r
			}
		}
	}
	common, err := agree(results)
	if err != nil {
		return Outcome{}, err
	}
	if f.endWait != nil && isUnsaved(farthest, results) {
		text := fmt.Sprintf("step %d was not saved: %s", farthest.Step, farthest.Error)
		return Outcome{Result: farthest, Nodes: results}, &Failure{Status: 1, Text: text}
	}
	if common != nil {
		return Outcome{Finished: true, Result: *common, Nodes: results, Unconfirmed: unconfirmed(reports, results)}, nil
	}
	farthest.Standby = false // no node is ahead of it
	return Outcome{Result: farthest, Nodes: results}, failure(reports, f.out.Result)
}
