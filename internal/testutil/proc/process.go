//go:build unix

package proc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/train"
)

// Command is a process to start. The program must print lines of train.Line, as dlnode run --events does, and end when its
// standard input ends (--supervised).
type Command struct {
	Argv []string
	Env  []string             // "key=value", added to this process' environment
	Log  string               // file to which standard error is appended
	Attr *syscall.SysProcAttr // nil: default
}

// Process is a started node process. Its methods may be called from any goroutine.
type Process struct {
	ID      string
	Started time.Time

	cmd   *exec.Cmd
	stdin io.Closer // closing it ends the process

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each line
	killed  time.Time     // when SIGKILL was sent; zero if it wasn't
	output  Output

	done chan struct{} // closed when the process has ended
	err  error         // set before done is closed
	rss  int64         // peak resident set in bytes, set before done is closed
}

// Output is what a process has printed so far.
type Output struct {
	Ready    *train.Ready
	Progress train.Progress // the last
	Events   []train.Event
	Result   *train.Result
}

// Event returns the first event of a kind.
func (o Output) Event(kind string) (e train.Event, ok bool) {
	i := slices.IndexFunc(o.Events, func(e train.Event) bool { return e.Kind == kind })
	if i < 0 {
		return e, false
	}
	return o.Events[i], true
}

// Start starts a process.
func Start(id string, c Command) (*Process, error) {
	cmd := exec.Command(c.Argv[0], c.Argv[1:]...)
	cmd.Env = append(cmd.Environ(), c.Env...)
	cmd.SysProcAttr = c.Attr
	log, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the child has its own
	cmd.Stderr = log
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p := &Process{ID: id, cmd: cmd, stdin: stdin, Started: time.Now(), changed: make(chan struct{}), done: make(chan struct{})}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%s: %w", id, err)
	}
	go p.read(stdout)
	return p, nil
}

// read reads the output of the process until it has ended.
func (p *Process) read(stdout io.Reader) {
	defer close(p.done)
	in := json.NewDecoder(stdout)
	var bad error
	for {
		var l train.Line
		if err := in.Decode(&l); err != nil {
			if err != io.EOF {
				bad = fmt.Errorf("standard output: %w", err)
			}
			break
		}
		p.add(l)
	}
	_, err := io.Copy(io.Discard, stdout)
	end := p.cmd.Wait()
	if !p.Signaled() { // a killed process may leave half a line
		end = errors.Join(bad, err, end)
	}
	p.err = end
	if u, ok := p.cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		p.rss = u.Maxrss * 1024
	}
}

func (p *Process) add(l train.Line) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case l.Ready != nil:
		p.output.Ready = l.Ready
	case l.Progress != nil:
		p.output.Progress = *l.Progress
	case l.Event != nil:
		p.output.Events = append(p.output.Events, *l.Event)
	case l.Result != nil:
		p.output.Result = l.Result
	}
	close(p.changed)
	p.changed = make(chan struct{})
}

// Output returns what the process has printed so far.
func (p *Process) Output() Output {
	o, _ := p.look()
	return o
}

// look returns the output, and a channel that is closed when there is more.
func (p *Process) look() (Output, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.output
	o.Events = o.Events[:len(o.Events):len(o.Events)]
	return o, p.changed
}

// Await waits until a condition on the output holds. It fails if the process or ctx ends before.
func (p *Process) Await(ctx context.Context, holds func(Output) bool) error {
	for {
		o, changed := p.look()
		if holds(o) {
			return nil
		}
		select {
		case <-changed:
		case <-p.done:
			if !holds(p.Output()) {
				return fmt.Errorf("%s has ended (%w)", p.ID, cmp.Or(p.err, errNone))
			}
			return nil
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", p.ID, ctx.Err())
		}
	}
}

// errNone stands for the end of a process without an error.
var errNone = errors.New("without an error")

// Kill sends SIGKILL and returns the time at which it did.
func (p *Process) Kill() (at time.Time, err error) {
	p.mu.Lock()
	at = time.Now()
	p.killed = at
	p.mu.Unlock()
	return at, p.Signal(syscall.SIGKILL)
}

// Killed returns when Kill was called, the zero time if it wasn't.
func (p *Process) Killed() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.killed
}

// Signal sends a signal. A process that has already exited is not an error.
func (p *Process) Signal(s syscall.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %v to %s: %w", s, p.ID, err)
	}
	return nil
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed when the process has ended and its output is read.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has neither ended nor been killed.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return p.Killed().IsZero()
	}
}

// The following methods may be called when Done is closed.

// Err returns why the process ended: a non-zero exit status, a signal, or malformed output; nil if none of these.
func (p *Process) Err() error { return p.err }

// ExitCode returns the exit status, and -1 if a signal ended the process.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Signaled reports whether a signal ended the process.
func (p *Process) Signaled() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled()
}

// PeakRSS returns the largest resident set, in bytes.
func (p *Process) PeakRSS() int64 { return p.rss }
