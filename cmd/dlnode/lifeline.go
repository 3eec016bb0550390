package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
)

// A lifeline carries the requests of the program that has started the command. Making a request again changes nothing,
// so a line "stop" and the SIGINT of a terminal count as one Ctrl-C. It only ends a wait that has begun since: see
// untilGivenUp.
type lifeline struct {
	untilStop context.Context // ends when the run has to stop, wherever it trains
	untilCut  context.Context // ends when the command has to exit, and to leave other machines as they are
	stop, cut context.CancelFunc

	mu         sync.Mutex
	untilLine  context.Context // ends with the next line "stop", and for good with standard input
	endLine    context.CancelFunc
	awaitsEcho bool // SIGINT has arrived, so the next line "stop" belongs to the same Ctrl-C
}

// newLifeline returns a lifeline, and a context that both of its requests end.
func newLifeline(ctx context.Context) (*lifeline, context.Context) {
	l := &lifeline{}
	l.untilStop, l.stop = context.WithCancel(context.Background())
	l.untilLine, l.endLine = context.WithCancel(context.Background())
	l.untilCut, l.cut = context.WithCancel(ctx)
	ctx, cancel := context.WithCancel(l.untilCut)
	context.AfterFunc(l.untilStop, cancel)
	return l, ctx
}

// hasRequest reports whether either request was made. l may be nil.
func (l *lifeline) hasRequest() bool {
	return l != nil && (l.untilStop.Err() != nil || l.untilCut.Err() != nil)
}

// untilGivenUp returns the context for a wait that outlasts the earlier requests, such as that for disk space. It ends
// with the next line "stop", or if standard input has ended, since nobody would know of the wait then. l may be nil.
func (l *lifeline) untilGivenUp() context.Context {
	if l == nil {
		return context.Background()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.untilLine
}

// watchFirstSignal turns the first signal into a request, so that it cannot kill a command that is already stopping.
func (l *lifeline) watchFirstSignal() (end func()) {
	watching, end := context.WithCancel(context.Background())
	context.AfterFunc(watching, interrupt.Watch(func(s os.Signal) {
		if s == os.Interrupt {
			l.interrupt()
		} else {
			l.cut()
		}
		end()
	}))
	return end
}

// interrupt handles SIGINT.
func (l *lifeline) interrupt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitsEcho = l.untilStop.Err() == nil
	l.stop()
}

// stopLine handles a line "stop".
func (l *lifeline) stopLine() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.awaitsEcho {
		l.endLine()
		l.untilLine, l.endLine = context.WithCancel(context.Background())
	}
	l.awaitsEcho = false
	l.stop()
}

// end handles the end of standard input.
func (l *lifeline) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLine()
	l.cut()
}

// read follows the lines of standard input until it ends or fails.
func (l *lifeline) read(stdin io.Reader, notef func(format string, args ...any)) {
	defer l.end()
	lines := bufio.NewScanner(stdin)
	for lines.Scan() {
		switch line := strings.TrimSpace(lines.Text()); line {
		case "":
		case "stop":
			l.stopLine()
		default:
			notef("warning: --lifeline: the line %q is ignored (want stop)", line)
		}
	}
	if err := lines.Err(); err != nil {
		notef("warning: --lifeline: cannot read standard input: %v", err)
	}
}
