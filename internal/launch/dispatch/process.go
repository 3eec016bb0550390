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
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// pendingError says why a machine is not available yet. Unlike other errors of site.connect, it is worth waiting for.
type pendingError struct {
	error
	usual bool // every machine passes through this state when it starts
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

// startProcess starts a command that outlives Ctrl-C. With prompts, the command can use the terminal.
func startProcess(ctx context.Context, prompts bool, name string, args ...string) (_ *process, err error) {
	p := &process{cmd: exec.CommandContext(ctx, name, args...)}
	p.cmd.Stderr, p.cmd.WaitDelay = &p.stderr, time.Second // a proxy or a shared connection may keep the streams open
	if prompts {
		proc.Prompting(p.cmd)
	} else {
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

// expect skips output up to the first line with the prefix, and returns the rest of that line. On failure, it ends the
// process. A limit of 0 means no timeout.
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

// greeted parses the text that follows host.Greeting. It ends the process if the remote program is incompatible with
// this client.
func (p *process) greeted(text string) error {
	err := json.Unmarshal([]byte(text), &p.hello)
	if err == nil && !p.hello.IsUnderstood() {
		err = fmt.Errorf("its dlnode has the release %s, which does not work with this one", p.hello.Release)
	}
	if err != nil {
		p.kill()
	}
	return err
}

// end closes the input of the process, and waits briefly for its exit. If the process has failed, end returns its error
// messages.
func (p *process) end() error {
	_ = p.in.Close() // it may have exited
	defer time.AfterFunc(2*time.Second, p.kill).Stop()
	return p.failure(p.wait())
}

// failure replaces an exit status by the process's messages on standard error.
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

// String returns the last three lines, joined into one.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := strings.FieldsFunc(string(t.text), func(r rune) bool { return r == '\n' || r == '\r' })
	return ui.Clean(strings.Join(lines[max(0, len(lines)-3):], " "))
}
