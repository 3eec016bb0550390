// Package interrupt notices when a person, a shell or a supervisor asks the program to stop.
//
// One request may come as several signals. The command timeout signals first the program and then its
// process group, which the program is in; sudo and some terminals do the same. What counts is how often
// somebody asked.
package interrupt

import (
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

// echo is how long after a signal further ones belong to the same request. Signals of a program come
// within some milliseconds, on a busy machine within some hundred.
const echo = 500 * time.Millisecond

// Watch calls f at each request to stop that comes as one of the signals, until stop is called. The
// signals then end the program again, as they do by default.
//
// SIGHUP is left alone if the program was started with it ignored, as nohup does.
//
// From the first request on, a broken pipe doesn't end the program any more: after Ctrl-C, a program that reads the output, such
// as tee, ends before this one has cleaned up.
func Watch(f func(os.Signal), signals ...os.Signal) (stop func()) {
	signals = slices.DeleteFunc(slices.Clone(signals), func(s os.Signal) bool { return s == syscall.SIGHUP && signal.Ignored(s) })
	incoming := make(chan os.Signal, 2)
	signal.Notify(incoming, signals...)
	pipes := make(chan os.Signal, 1) // nobody reads it: writing returns an error then
	quit, gone := make(chan struct{}), make(chan struct{})
	var r requests
	go func() {
		defer close(gone)
		for {
			select {
			case s := <-incoming:
				if r.isNew(time.Now()) {
					signal.Notify(pipes, syscall.SIGPIPE)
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

// requests distinguishes new requests from echoes.
type requests struct {
	last time.Time // when the last request came
}

// isNew reports whether a signal that came now is a new request.
func (r *requests) isNew(now time.Time) bool {
	if now.Sub(r.last) < echo {
		return false
	}
	r.last = now
	return true
}
