package dispatch

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// A platform has the machines of a run. Its methods are safe for concurrent use.
type platform interface {
	// machines returns the names of the machines that there are now.
	machines(ctx context.Context) ([]string, error)
	// start starts host.Serve on a machine, and returns once that has greeted.
	start(ctx context.Context, m Machine) (*process, error)
	// release removes the machines themselves, and reports whether their files are gone with them.
	release(ctx context.Context) (bool, error)
	// removal returns the shell commands that remove the run from some machines.
	removal(from []*Machine) []string
}

// pendingError says why a machine is not there yet. Unlike other errors of platform.start, it is worth waiting.
type pendingError struct {
	error
	usual bool // it is a part of every start
}

// A process is an ssh or a kubectl whose standard streams lead to a machine.
type process struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr tail
	hello  host.Hello
	wait   func() error
}

// greetingLimit is how long a machine may take to answer a connection.
const greetingLimit = 30 * time.Second

// startProcess starts a command that outlives Ctrl-C, unless it has to prompt the user.
func startProcess(ctx context.Context, prompts bool, name string, args ...string) (_ *process, err error) {
	p := &process{cmd: exec.CommandContext(ctx, name, args...)}
	p.cmd.Stderr, p.cmd.WaitDelay = &p.stderr, time.Second // a proxy or a shared connection may keep the streams open
	if !prompts {
		proc.Detach(p.cmd)
	}
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out, p.wait = bufio.NewReader(out), sync.OnceValue(p.cmd.Wait)
	return p, p.cmd.Start()
}

// expect skips lines up to one with a prefix, and returns the rest of that. It ends the process if it fails. A limit of 0 is none.
func (p *process) expect(prefix string, limit time.Duration) (string, error) {
	var late atomic.Bool
	if limit > 0 {
		timer := time.AfterFunc(limit, func() {
			late.Store(true)
			p.kill()
		})
		defer timer.Stop()
	}
	for {
		line, err := p.out.ReadString('\n')
		if rest, ok := strings.CutPrefix(line, prefix); ok && err == nil {
			return strings.TrimSpace(rest), nil
		}
		if err == nil {
			continue
		}
		err = p.end()
		if late.Load() {
			return "", fmt.Errorf("no answer within %s", limit)
		}
		return "", cmp.Or(err, errors.New("the command has ended without an answer"))
	}
}

// greeted reads the rest of a line with host.Greeting. It ends the process unless this client can work with that program.
func (p *process) greeted(text string) error {
	err := json.Unmarshal([]byte(text), &p.hello)
	if err == nil && p.hello.Protocol != host.Protocol {
		err = fmt.Errorf("its dlnode has the release %s, which does not work with this one", p.hello.Release)
	}
	if err != nil {
		p.kill()
	}
	return err
}

// end closes the input of the process, gives it a moment to exit, and returns what it has said if it has failed.
func (p *process) end() error {
	_ = p.in.Close() // it may have exited
	defer time.AfterFunc(2*time.Second, p.kill).Stop()
	return p.failure(p.wait())
}

// failure replaces an exit status by the messages that came with it.
func (p *process) failure(err error) error {
	if text := p.stderr.String(); err != nil && text != "" {
		return errors.New(text)
	}
	return err
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have exited
	_ = p.wait()             // its status is that of the signal
}

// tail keeps the last lines that are written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-4096):]
	return len(b), nil
}

// String returns the last three as one line.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := strings.FieldsFunc(string(t.text), func(r rune) bool { return r == '\n' || r == '\r' })
	return ui.Clean(strings.Join(lines[max(0, len(lines)-3):], " "))
}

// A link is a connection to a machine.
type link struct {
	*pipe.Conn
	process *process
}

func (c *client) connect(ctx context.Context, m *machine) (*link, error) {
	p, err := c.platform.start(ctx, Machine{Name: m.Name, Node: m.Node})
	if err != nil {
		return nil, err
	}
	return &link{pipe.Open(ctx, p.out, p.in, host.Silence, c.local.answer), p}, nil
}

// close returns what the process has said if it has failed.
func (l *link) close() error {
	l.Close()
	if err := l.process.end(); l.process.stderr.String() != "" {
		return err
	}
	return nil
}
