// Package interrupt notices when a person, a shell or a supervisor asks the program to stop.
//
// One request may come as several signals. The command timeout signals first the program and then its
// process group, which the program is in; sudo and some terminals do the same. Schedulers and closing
// sessions repeat their signals seconds later. So only Ctrl-C can make a second request, which callers
// may take as the wish to skip the cleanup.
package interrupt

import (
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/sys/socket"
)

// echo is how long after a signal further ones belong to the same request. Signals of a program come
// within some milliseconds, on a busy machine within some hundred.
const echo = 500 * time.Millisecond

// Watch calls f at each request to stop, until stop is called. The [Signals] then have their default effect again. After a request, that
// applies only to Ctrl-C, and neither the others nor a broken pipe end the program while it cleans up.
func Watch(f func(os.Signal)) (stop func()) {
	incoming := make(chan os.Signal, 2)
	signal.Notify(incoming, Signals()...)
	quit, gone := make(chan struct{}), make(chan struct{})
	var r requests
	go func() {
		defer close(gone)
		for {
			select {
			case s := <-incoming:
				if r.isNew(s, time.Now()) {
					SurviveBrokenPipes() // a program that reads the output, such as tee, ends first
					discard(slices.DeleteFunc(Signals(), isCtrlC)...)
					f(s)
				}
			case <-quit:
				return
			}
		}
	}()
	return sync.OnceFunc(func() {
		close(quit)
		<-gone
		// An echo must not end the program while it cleans up.
		if rest := echo - time.Since(r.last); rest > 0 {
			time.AfterFunc(rest, func() { signal.Stop(incoming) })
			return
		}
		signal.Stop(incoming)
	})
}

// isLeftToParent is set by LeaveToParent.
var isLeftToParent atomic.Bool

// Signals returns the signals that ask the program to stop.
func Signals() []os.Signal {
	if isLeftToParent.Load() {
		return slices.DeleteFunc(systemSignals(), isCtrlC)
	}
	return systemSignals()
}

// LeaveToParent makes the process ignore Ctrl-C and, on Unix, the closing of its terminal. It is for a process that
// learns in another way what its parent has decided about them. Call it before any Watch.
//
// On Unix, the process then joins the process group of its parent, which may have started it in a new one to shield it
// until now. Only in that group does Ctrl-Z suspend it, and can its children prompt on the terminal.
func LeaveToParent() {
	isLeftToParent.Store(true)
	leaveToParent()
}

// SurviveBrokenPipes makes a write to standard output or standard error fail if its reader has gone. By default it ends the program.
func SurviveBrokenPipes() { discard(syscall.SIGPIPE) }

// IsBrokenPipe reports whether a write would have ended the program without [SurviveBrokenPipes].
func IsBrokenPipe(err error) bool { return socket.IsClosedPipe(err) }

// discard disables the default effect of signals. Unlike signal.Ignore, it affects neither other watchers nor child processes.
func discard(signals ...os.Signal) { signal.Notify(make(chan os.Signal, 1), signals...) }

func isCtrlC(s os.Signal) bool { return s == os.Interrupt }

// requests distinguishes new requests from echoes.
type requests struct {
	last time.Time // when the last request came
}

// isNew reports whether a signal that came now is a new request.
func (r *requests) isNew(s os.Signal, now time.Time) bool {
	if now.Sub(r.last) < echo || !r.last.IsZero() && !isCtrlC(s) {
		return false
	}
	r.last = now
	return true
}
