package supervise

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// process is a running node.
type process struct {
	cmd   *exec.Cmd
	stdin io.Closer // closed when the supervisor ends, see AwaitParent
	log   *os.File
	lines *lineWriter // nil if standard output goes to the log
}

// pipeDelay is how long to wait for the output of a node that has ended. A process that it has started
// may keep the pipe open.
const pipeDelay = time.Second

// launch starts a process. The process ends with the calling thread.
func launch(id string, c Command, logDir string, line func(id string, line []byte)) (*process, error) {
	if len(c.Argv) == 0 {
		return nil, errors.New("the command line is empty")
	}
	log, err := files.OpenStoredFile(filepath.Join(logDir, id+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o666)
	if err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(c.Argv[0], c.Argv[1:]...), log: log}
	p.cmd.Dir = c.Dir
	p.cmd.Env = append(p.cmd.Environ(), c.Env...)
	proc.Supervise(p.cmd)
	p.cmd.WaitDelay = pipeDelay
	p.cmd.Stdout, p.cmd.Stderr = log, log
	if line != nil {
		p.lines = &lineWriter{emit: func(l []byte) { line(id, l) }}
		p.cmd.Stdout = p.lines
	}
	if p.stdin, err = p.cmd.StdinPipe(); err == nil {
		err = proc.StartOn(c.CPUs, p.cmd.Start)
	}
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return p, nil
}

// signal sends a signal. Where the system can't ask a process to end, the end of its standard input does.
func (p *process) signal(sig os.Signal) error {
	err := p.cmd.Process.Signal(sig)
	if sig != proc.Terminate || !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if err := p.stdin.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

// wait returns how the process ended, when all its output was read. The error is one of reading it.
func (p *process) wait() (Exit, error) {
	err := p.cmd.Wait() // closes stdin as well
	if p.lines != nil {
		p.lines.flush()
	}
	if e := (*exec.ExitError)(nil); errors.As(err, &e) {
		err = nil // returned as Exit
	}
	return exitOf(p.cmd.ProcessState), errors.Join(err, p.log.Close())
}

func exitOf(state *os.ProcessState) Exit {
	status, signal := proc.Ended(state)
	if signal != "" {
		return Exit{Signal: signal}
	}
	return Exit{Status: status}
}

// lineWriter splits its input into lines, and lines longer than maxLine into pieces.
type lineWriter struct {
	emit func(line []byte)
	rest []byte // the beginning of an incomplete line
}

const maxLine = 1 << 20

func (w *lineWriter) Write(b []byte) (int, error) {
	n := len(b)
	for {
		line, after, ok := bytes.Cut(b, []byte{'\n'})
		if !ok {
			break
		}
		if len(w.rest) > 0 {
			line = append(w.rest, line...)
		}
		w.emit(line)
		w.rest, b = w.rest[:0], after
	}
	if w.rest = append(w.rest, b...); len(w.rest) >= maxLine {
		w.flush()
	}
	return n, nil
}

// flush emits the rest, a last line without an end.
func (w *lineWriter) flush() {
	if len(w.rest) > 0 {
		w.emit(w.rest)
		w.rest = w.rest[:0]
	}
}
