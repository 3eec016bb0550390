package training

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// entry is a turn of a side.
type entry struct {
	side *Side
	turn
}

// alternate runs turns with equal numbers of windows on the same CPUs, and returns their reports in the order of the entries. A process
// stops itself before each window, with all of its threads, and the processes are resumed one after the other. So the sides alternate
// within seconds, in which a shared machine keeps its speed.
func alternate(ctx context.Context, env *harness.Env, cpus int, entries []entry) (reports []report, err error) {
	var open harness.Closers
	defer open.Close(&err)
	var processes []*process
	for _, e := range entries {
		p, err := e.start(env, cpus)
		if err != nil {
			return nil, err
		}
		open, processes = append(open, p), append(processes, p)
		if err := p.await(ctx); err != nil { // so that no other process slows its start
			return nil, err
		}
	}
	windows := entries[0].Windows
	for range windows {
		for _, p := range processes {
			if err := p.trainWindow(ctx); err != nil {
				return nil, err
			}
		}
	}
	for _, p := range processes {
		reports = append(reports, p.report(ctx, windows))
	}
	return reports, ctx.Err()
}

// process is a turn that has started.
type process struct {
	*rig.Process
	out bytes.Buffer
}

// start starts the turn on the first CPUs that this program may use.
func (e entry) start(env *harness.Env, cpus int) (*process, error) {
	c, err := e.side.command(env, e.turn)
	if err != nil {
		return nil, err
	}
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return nil, err
	}
	var first []string
	for cpu := 0; len(first) < min(cpus, allowed.Count()); cpu++ {
		if allowed.IsSet(cpu) {
			first = append(first, strconv.Itoa(cpu))
		}
	}
	p := &process{}
	c.Argv, c.Stdout = append([]string{"taskset", "-c", strings.Join(first, ",")}, c.Argv...), &p.out
	p.Process, err = env.Start(c)
	return p, err
}

// trainWindow lets the process train for a window. It passes over one that has ended, which its report explains.
func (p *process) trainWindow(ctx context.Context) error {
	if err := p.Signal(unix.SIGCONT); err != nil {
		return err
	}
	return p.await(ctx)
}

// await returns when the process has stopped or ended. It kills the process if ctx ends before.
func (p *process) await(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = p.Close() })() // alternate closes it again, and reports the error
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, p.PID(), new(unix.Siginfo), unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
	}
	if err != nil && !errors.Is(err, unix.ECHILD) { // which means that it has ended and is reaped
		return fmt.Errorf("waiting for %s: %w", p.ID, err)
	}
	return ctx.Err()
}

// report waits for the end of the process and returns what it has printed.
func (p *process) report(ctx context.Context, windows int) (r report) {
	if r.err = p.Wait(ctx); r.err != nil {
		return r
	}
	if err := json.Unmarshal(p.out.Bytes(), &r); err != nil {
		r.err = fmt.Errorf("the report of %s: %w", p.ID, err)
	} else if len(r.Rates) != windows {
		r.err = fmt.Errorf("%s reports %d windows, want %d", p.ID, len(r.Rates), windows)
	}
	r.First -= float64(p.Started.UnixNano()) / 1e9
	return r
}

// pause stops this process until it is resumed, and returns for how long.
func pause() (time.Duration, error) {
	runtime.LockOSThread() // a signal to another thread would let this one run on for a moment
	defer runtime.UnlockOSThread()
	started := time.Now()
	err := unix.Tgkill(unix.Getpid(), unix.Gettid(), unix.SIGSTOP)
	return time.Since(started), err
}
