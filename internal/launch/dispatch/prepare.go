package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/builds"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// PrepareHosts makes sure that there is a program for each host, before the command does anything slow. It builds
// programs where that is possible, warns of hosts without one, and fails if no host has one. Hosts that need a prompt
// or are slow to answer get their program later.
//
// The logins stay open for [Train] or [Search] with the same options. Unless it fails, the caller calls end after
// those. dir is the likely run directory. A second call does nothing.
func (o *Options) PrepareHosts(ctx context.Context, dir string, log *slog.Logger) (end func(), err error) {
	if o.Hosts == nil || o.finder != nil {
		return func() {}, nil
	}
	h := &hosts{version: o.Release, finder: builds.NewFinder(o.Release, log)}
	if err := cmp.Or(h.addPrograms(o.Programs), h.finder.ReadRunning()); err != nil {
		return nil, err
	}
	if rec, _ := ownRecord(rundir.Dir(dir), o.Hosts); rec != nil { // the command reports an invalid record later
		h.recallPrograms(rec.Programs)
	}
	h.early = startLogins(context.WithoutCancel(ctx), o.Hosts)
	if err := h.checkPrograms(ctx, o.Hosts, log); err != nil {
		h.early.close()
		return nil, err
	}
	o.finder, o.early = h.finder, h.early
	return h.early.close, nil
}

// checkPrograms looks for the program of each host that answers soon.
func (h *hosts) checkPrograms(ctx context.Context, names []string, log *slog.Logger) error {
	h.early.awaitMost(ctx)
	var platforms []builds.Platform // those without a program
	lacking := map[builds.Platform][]string{}
	reasons := map[builds.Platform]error{}
	count := 0
	for _, name := range names {
		l := h.early.byHost[name]
		if !notify.Closed(l.done) || l.err != nil {
			continue
		}
		_, err := h.program(ctx, l.process, l.platform) // any other error occurs again when the host is needed
		if errors.As(err, new(*builds.MissingError)) {
			if lacking[l.platform] == nil {
				platforms = append(platforms, l.platform)
			}
			lacking[l.platform], reasons[l.platform] = append(lacking[l.platform], name), err
			count++
		}
	}
	var failures []error
	for _, p := range platforms {
		failures = append(failures, fmt.Errorf("cannot use %s: %w", strings.Join(lacking[p], ", "), reasons[p]))
	}
	if count == len(names) || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), errors.Join(failures...))
	}
	for _, failure := range failures {
		log.Warn(failure.Error())
	}
	return nil
}

// earlyLogins are the logins without prompts that PrepareHosts has begun.
type earlyLogins struct {
	byHost  map[string]*earlyLogin // does not change
	first   chan struct{}          // closed when the first login has succeeded
	cancel  func()
	running sync.WaitGroup
}

// An earlyLogin has its result once done is closed.
type earlyLogin struct {
	session
	err   error
	done  chan struct{}
	taken sync.Once
}

func startLogins(ctx context.Context, names []string) *earlyLogins {
	ctx, cancel := context.WithCancel(ctx)
	e := &earlyLogins{byHost: map[string]*earlyLogin{}, first: make(chan struct{}), cancel: cancel}
	succeeded := sync.OnceFunc(func() { close(e.first) })
	for _, name := range names {
		l := &earlyLogin{done: make(chan struct{})}
		e.byHost[name] = l
		e.running.Go(func() {
			l.session, l.err = loginWithoutPrompts(ctx, name)
			close(l.done)
			if l.err == nil {
				succeeded()
			}
		})
	}
	return e
}

// awaitMost waits for the logins, but not long for a host that may be down.
func (e *earlyLogins) awaitMost(ctx context.Context) {
	const inAll, afterFirst = 5 * time.Second, time.Second
	ctx, cancel := context.WithTimeout(ctx, inAll)
	var timer sync.WaitGroup
	defer timer.Wait()
	defer cancel()
	timer.Go(func() {
		notify.Wait(ctx, e.first, 0)
		notify.Wait(ctx, nil, afterFirst)
		cancel()
	})
	for _, l := range e.byHost {
		notify.Wait(ctx, l.done, 0)
	}
}

// take hands over the login to a host, whose process then ends with ctx. It returns nil if the caller has to log in
// itself: the login was taken before, or it has failed earlier for a reason that may have passed. e may be nil.
func (e *earlyLogins) take(ctx context.Context, name string) (taken *earlyLogin) {
	if e == nil || e.byHost[name] == nil {
		return nil
	}
	l := e.byHost[name]
	l.taken.Do(func() {
		if notify.Closed(l.done) && l.err != nil && !needsPrompt.MatchString(l.err.Error()) {
			return
		}
		notify.Wait(ctx, l.done, 0)
		if ctx.Err() != nil {
			return
		}
		taken = l
		if l.err == nil {
			context.AfterFunc(ctx, l.kill)
		}
	})
	return taken
}

// close ends all processes, also those that were taken.
func (e *earlyLogins) close() {
	e.cancel()
	e.running.Wait()
	for _, l := range e.byHost {
		if l.err == nil {
			l.kill()
		}
	}
}
