//go:build unix

package rig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
)

// Command is a process to start. Its standard input stays open until it has ended, or until this program dies.
type Command struct {
	Name   string
	Argv   []string
	Env    []string  // "key=value", added to this process' environment
	Dir    string    // working directory; "": that of this process
	Log    string    // file to which standard error is appended
	Stdout io.Writer // nil: the program prints lines of train.Line, as dlnode run --events does, which become its Output

	// Blockable passes standard error through a pipe too, for Process.BlockOutput. Stdout must be nil.
	Blockable bool
}

// Process is a started process. Its methods may be called from any goroutine.
type Process struct {
	ID      string
	Started time.Time

	cmd   *exec.Cmd
	log   string
	pipes []*valve // standard output and error, if Command.Blockable

	mu      sync.Mutex
	changed notify.Broadcast // at each line
	killed  time.Time        // when SIGKILL was sent; zero if it wasn't
	output  Output

	done chan struct{} // closed when the process has ended
	err  error         // set before done is closed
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

// Start starts the process.
func (c Command) Start() (*Process, error) {
	log, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(c.Argv[0], c.Argv[1:]...)
	cmd.Dir, cmd.SysProcAttr = c.Dir, attributes()
	cmd.Env = append(cmd.Environ(), c.Env...)
	p := &Process{ID: c.Name, Started: time.Now(), cmd: cmd, log: c.Log, done: make(chan struct{})}
	lines, err := p.connect(c, log)
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // Linux kills the child when the thread that started it ends
		defer runtime.UnlockOSThread()
		defer log.Close() // its writes are not buffered
		err := cmd.Start()
		started <- err
		if err == nil {
			p.read(lines, log)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("starting %s: %w", c.Name, err)
	}
	return p, nil
}

// connect sets the standard streams of the process, and returns the lines of its Output.
func (p *Process) connect(c Command, log *os.File) (lines io.Reader, err error) {
	if _, err := p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if !c.Blockable {
		p.cmd.Stdout, p.cmd.Stderr = c.Stdout, log
		if c.Stdout != nil {
			return strings.NewReader(""), nil
		}
		return p.cmd.StdoutPipe()
	}
	for _, open := range []func() (io.ReadCloser, error){p.cmd.StdoutPipe, p.cmd.StderrPipe} {
		pipe, err := open()
		if err != nil {
			return nil, err
		}
		p.pipes = append(p.pipes, &valve{pipe: pipe.(*os.File)})
	}
	return p.pipes[0], nil
}

// read reads the output of the process until it has ended.
func (p *Process) read(lines io.Reader, log io.Writer) {
	defer close(p.done)
	var logging sync.WaitGroup
	var unlogged error
	if p.pipes != nil {
		logging.Go(func() { _, unlogged = io.Copy(log, p.pipes[1]) })
	}
	in := json.NewDecoder(lines)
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
	_, err := io.Copy(io.Discard, lines)
	logging.Wait()
	p.err = p.cmd.Wait()
	if !p.Signaled() { // a killed process may leave half a line
		p.err = errors.Join(bad, err, unlogged, p.err)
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
	p.changed.Send()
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
	o.Events = slices.Clip(o.Events)
	return o, p.changed.Next()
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
			if holds(p.Output()) {
				return nil
			}
			return cmp.Or(p.failure(), fmt.Errorf("%s has ended", p.ID))
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", p.ID, context.Cause(ctx))
		}
	}
}

// Wait waits until the process or ctx ends. If the process has failed, the error has the end of its log.
func (p *Process) Wait(ctx context.Context) error {
	select {
	case <-p.done:
		return p.failure()
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", p.ID, context.Cause(ctx))
	}
}

func (p *Process) failure() error {
	if p.err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w; its log ends with:\n%s", p.ID, p.err, LastLines(p.log, 12))
}

// LastLines returns the last n lines of a file, or why it can't be read.
func LastLines(path string, n int) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// Signal sends a signal. A process that has already exited is not an error.
func (p *Process) Signal(s syscall.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %v to %s: %w", s, p.ID, err)
	}
	return nil
}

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

// Close kills the process, also if it is stopped, and waits for its end.
func (p *Process) Close() error {
	if _, err := p.Kill(); err != nil {
		return err
	}
	p.UnblockOutput()
	select {
	case <-p.done:
		return nil
	case <-time.After(Timeout):
		return fmt.Errorf("%s does not end after SIGKILL", p.ID)
	}
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed when the process has ended and its output is read.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has neither ended nor been killed.
func (p *Process) Running() bool { return !notify.Closed(p.done) && p.Killed().IsZero() }

// The following methods may be called when Done is closed.

// Err returns why the process ended: a non-zero exit status, a signal, or malformed output; nil if none of these.
func (p *Process) Err() error { return p.err }

// ExitCode returns the exit status, and -1 if a signal ended the process.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Signaled reports whether a signal ended the process.
func (p *Process) Signaled() bool { return p.ExitCode() < 0 }

// PeakRSS returns the largest resident set, in bytes. Linux counts that of this program at the start of the process, too.
func (p *Process) PeakRSS() int64 {
	return int64(p.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024
}
