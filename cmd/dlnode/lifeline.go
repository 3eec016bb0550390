package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
)

// A lifeline carries the requests of the program that has started the command. Making a request again changes nothing,
// so a line "stop" and the SIGINT of a terminal count as one Ctrl-C.
type lifeline struct {
	untilStop context.Context // ends when the run has to stop, wherever it trains
	untilCut  context.Context // ends when the command has to exit, and to leave other machines as they are
	stop, cut context.CancelFunc
}

// newLifeline returns a lifeline, and a context that both of its requests end.
func newLifeline(ctx context.Context) (*lifeline, context.Context) {
	l := &lifeline{}
	l.untilStop, l.stop = context.WithCancel(context.Background())
	l.untilCut, l.cut = context.WithCancel(ctx)
	ctx, cancel := context.WithCancel(l.untilCut)
	context.AfterFunc(l.untilStop, cancel)
	return l, ctx
}

// hasRequest reports whether either request was made. l may be nil.
func (l *lifeline) hasRequest() bool {
	return l != nil && (l.untilStop.Err() != nil || l.untilCut.Err() != nil)
}

// watchFirstSignal turns the first signal into a request, so that it cannot kill a command that is already stopping.
func (l *lifeline) watchFirstSignal() (end func()) {
	watching, end := context.WithCancel(context.Background())
	context.AfterFunc(watching, interrupt.Watch(func(s os.Signal) {
		if s == os.Interrupt {
			l.stop()
		} else {
			l.cut()
		}
		end()
	}))
	return end
}

// read follows the lines of standard input until it ends or fails.
func (l *lifeline) read(stdin io.Reader, notef func(format string, args ...any)) {
	defer l.cut()
	lines := bufio.NewScanner(stdin)
	for lines.Scan() {
		switch line := strings.TrimSpace(lines.Text()); line {
		case "":
		case "stop":
			l.stop()
		default:
			notef("warning: --lifeline: the line %q is ignored (want stop)", line)
		}
	}
	if err := lines.Err(); err != nil {
		notef("warning: --lifeline: cannot read standard input: %v", err)
	}
}
