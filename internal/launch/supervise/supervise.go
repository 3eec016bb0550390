// Package supervise runs several nodes as processes of this machine. It writes their logs, restarts
// nodes that die, and asks all nodes to leave on Ctrl-C.
//
//	Add, Kill, Leave, Interrupt ──► mailbox ──► loop ──► machine (pure)
//	processes' ends, the clock ──────┘           ▲           │ effects
//	                                             └── start, signal, report
//
// The [machine] decides what to do; the loop of a [Supervisor] does it. The states of a node:
//
//	        ┌────────── back-off ◄────────┐ died, may restart
//	        ▼                             │
//	add ─► running ─┬─ exit status 0 ──► finished
//	                ├─ asked to leave ─► left
//	                └─ died ───────────► lost
//
// A node that ends with status 0 without being asked to leave has finished the job. No node is
// restarted after that.
//
// No node outlives its supervisor. On Linux the kernel kills it. On all systems the standard input of
// a node is a pipe that ends with the supervisor, see [AwaitParent]. Each node has a process group of
// its own, so that Ctrl-C on the terminal reaches only the supervisor.
package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Config says how a Supervisor starts its nodes. Command and LogDir are required.
type Config struct {
	Policy
	// Command returns the process to run for a node. attempt counts its starts from 1. The supervisor's
	// goroutine calls it before each start.
	Command func(id string, attempt int) Command
	// LogDir is the directory for <id>.log, to which the standard error of a node is appended. It is
	// created if needed.
	LogDir string
	// Line is called with each line of a node's standard output, without the line end. If it is nil,
	// the lines go to the log. One goroutine per node calls it; line is valid until it returns.
	Line func(id string, line []byte)
	// Event is called with each event, by the supervisor's goroutine. It may call the Supervisor's
	// methods, except Wait and Close.
	Event func(Event)
}

// Command is a process to run.
type Command struct {
	Argv []string // the program and its arguments
	Env  []string // "key=value", in addition to the supervisor's environment
	Dir  string   // working directory; "" is that of the supervisor
	CPUs []int    // that the process may use (Linux only); none: those of the supervisor
}

// Supervisor runs nodes. Its methods may be called from any goroutine.
type Supervisor struct {
	cfg     Config
	machine *machine
	running map[string]*process // used only by the loop, as is oom
	oom     *oomKills

	mu    sync.Mutex
	mail  []func(now time.Time)
	known map[string]bool
	over  bool
	wake  notify.Signal

	done    chan struct{} // closed when all nodes have ended and their events were reported
	reports []Report      // set before done is closed
}

// ErrOver is the error of requests after the last node has ended.
var ErrOver = errors.New("all nodes have ended")

var plainID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// Start starts a node for each id. The caller has to call Wait or Close.
func Start(cfg Config, ids ...string) (*Supervisor, error) {
	if cfg.Command == nil || len(ids) == 0 {
		panic("supervise: Start needs a command and nodes")
	}
	if err := files.MkdirPrivate(cfg.LogDir); err != nil { // a warning may quote a record
		return nil, fmt.Errorf("supervise: log directory: %w", err)
	}
	s := &Supervisor{
		cfg: cfg, machine: newMachine(cfg.Policy), running: map[string]*process{}, oom: newOOMKills(os.DirFS("/")),
		known: map[string]bool{}, wake: notify.NewSignal(), done: make(chan struct{}),
	}
	for _, id := range ids {
		if err := s.Add(id); err != nil {
			return nil, err
		}
	}
	go s.loop()
	return s, nil
}

// Add starts another node. Its id must be new.
func (s *Supervisor) Add(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.over:
		return fmt.Errorf("supervise: add %s: %w", id, ErrOver)
	case !plainID.MatchString(id):
		return fmt.Errorf("supervise: add %q: the id must start with a letter or digit and contain only letters, digits, '.', '_' and '-'", id)
	case s.known[id]:
		return fmt.Errorf("supervise: add %s: a node with this id already exists", id)
	}
	s.known[id] = true
	s.postLocked(func(now time.Time) { s.machine.add(now, id) })
	return nil
}

// Kill kills a node's process with SIGKILL. The policy decides whether it is restarted. It does
// nothing if the node doesn't run.
func (s *Supervisor) Kill(id string) error { return s.Signal(id, os.Kill) }

// Signal sends a signal to a node's process.
func (s *Supervisor) Signal(id string, sig os.Signal) error {
	return s.ask("signal", id, func(time.Time) { s.signal(id, sig) })
}

// Leave asks a node to leave, with SIGTERM, and kills it if it still runs after LeaveGrace. The node
// is not restarted.
func (s *Supervisor) Leave(id string) error {
	return s.ask("leave", id, func(now time.Time) { s.machine.leave(now, id) })
}

// Spare exempts a node's process from the default LeaveGrace, since killing it would lose work.
func (s *Supervisor) Spare(id string) error {
	return s.ask("spare", id, func(time.Time) { s.machine.spare(id) })
}

// Forget resets the count of a node's deaths, since it is known to be in no crash loop. The id must be known.
func (s *Supervisor) Forget(id string) { s.post(func(time.Time) { s.machine.node(id).deaths = 0 }) }

// Interrupt asks all nodes to leave. The second call kills them.
func (s *Supervisor) Interrupt() { s.post(s.machine.interrupt) }

// ForwardInterrupts calls Interrupt at each request to stop this process, until stop is called. The end of ctx and the
// first signal count as one request, since one Ctrl-C may cause both.
func (s *Supervisor) ForwardInterrupts(ctx context.Context) (stop func()) {
	next := sync.OnceFunc(s.Interrupt)
	forget := context.AfterFunc(ctx, next)
	unwatch := interrupt.Watch(func(os.Signal) {
		next()
		next = s.Interrupt
	})
	return func() {
		forget()
		unwatch()
	}
}

// Wait waits until all nodes have ended, and returns how they ended,
// in the order in which they were added.
func (s *Supervisor) Wait() []Report {
	<-s.done
	return s.reports
}

// Done is closed when all nodes have ended.
func (s *Supervisor) Done() <-chan struct{} { return s.done }

// Close kills the nodes that still run, and returns when they have ended. It may be called again.
func (s *Supervisor) Close() {
	s.post(func(time.Time) { s.machine.killAll() })
	<-s.done
}

// ask posts a request about a node. It fails if the id is unknown.
func (s *Supervisor) ask(what, id string, f func(now time.Time)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.known[id] {
		return fmt.Errorf("supervise: %s %s: there is no node with this id", what, id)
	}
	if s.over {
		return fmt.Errorf("supervise: %s %s: %w", what, id, ErrOver)
	}
	s.postLocked(f)
	return nil
}

func (s *Supervisor) post(f func(now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.postLocked(f)
}

// postLocked never blocks: callbacks may call it.
func (s *Supervisor) postLocked(f func(now time.Time)) {
	s.mail = append(s.mail, f)
	s.wake.Send()
}

func (s *Supervisor) take() []func(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mail := s.mail
	s.mail = nil
	return mail
}

// seal makes further requests fail, unless there are new ones. It returns whether it did.
func (s *Supervisor) seal() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = len(s.mail) == 0
	return s.over
}

// loop runs the machine until all nodes have ended. It locks its thread, since the kernel kills the
// nodes when the thread that has started them ends.
func (s *Supervisor) loop() {
	runtime.LockOSThread()
	defer close(s.done)
	for {
		s.await()
		for _, f := range s.take() {
			f(time.Now())
			s.perform()
		}
		s.machine.tick(time.Now())
		s.perform()
		if s.machine.over() && s.seal() {
			s.reports = s.machine.reports(s.cfg.LogDir)
			return
		}
	}
}

// await returns when there is mail, or when a timer of the machine is due.
func (s *Supervisor) await() {
	var alarm <-chan time.Time
	if at, ok := s.machine.next(); ok {
		alarm = time.After(time.Until(at))
	}
	select {
	case <-s.wake:
	case <-alarm:
	}
}

// perform carries out the effects of the machine, and those that result from them.
func (s *Supervisor) perform() {
	for effects := s.machine.take(); len(effects) > 0; effects = s.machine.take() {
		for _, e := range effects {
			switch e.verb {
			case start:
				s.start(e.id, e.attempt)
			case terminate:
				s.signal(e.id, proc.Terminate)
			case kill:
				s.signal(e.id, os.Kill)
			case report:
				if s.cfg.Event != nil {
					s.cfg.Event(e.event)
				}
			}
		}
	}
}

// start runs a node's process and a goroutine that waits for its end.
func (s *Supervisor) start(id string, attempt int) {
	p, err := launch(id, s.cfg.Command(id, attempt), s.cfg.LogDir, s.cfg.Line)
	if err != nil {
		s.machine.exited(time.Now(), id, Exit{Err: err})
		return
	}
	s.running[id] = p
	s.machine.started(id, p.cmd.Process.Pid)
	go func() {
		exit, err := p.wait()
		s.post(func(now time.Time) {
			delete(s.running, id)
			if err != nil {
				s.machine.failed(id, fmt.Errorf("output: %w", err))
			}
			s.machine.exited(now, id, s.oom.mark(exit))
		})
	}()
}

// signal sends a signal to a process if it still runs.
func (s *Supervisor) signal(id string, sig os.Signal) {
	p := s.running[id]
	if p == nil {
		return
	}
	if err := p.signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		s.machine.failed(id, fmt.Errorf("signal %v: %w", sig, err))
	}
}

// AwaitParent returns when the Supervisor that has started this process has ended or, on Windows, asks it
// to leave. stdin is os.Stdin, from which nothing else may read.
func AwaitParent(stdin io.Reader) {
	_, _ = io.Copy(io.Discard, stdin) // an error also means that the pipe has ended
}
