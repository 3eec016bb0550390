package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// process is a turn of a side that has started. If the turn has Pauses, the process stops itself before each window, with all of
// its threads, and window resumes it. So the sides of a row take turns within seconds, in which a shared machine keeps its speed.
type process struct {
	side           *side
	turn           turn
	cmd            *exec.Cmd
	started        time.Time
	out, complaint bytes.Buffer
	ended          bool // it will not stop again
}

// start starts a process. With Pauses it is bound to as many CPUs as it has threads, the same ones for all sides, and start
// returns when the first window is due.
func (s *side) start(t turn) (*process, error) {
	cmd, err := s.command(&t)
	if err != nil {
		return nil, err
	}
	p := &process{side: s, turn: t, cmd: cmd, started: time.Now()}
	cmd.Stdout, cmd.Stderr = &p.out, &p.complaint
	if !t.Pauses {
		return p, cmd.Start()
	}
	if err := onCPUs(max(t.Threads, t.CPUs), cmd.Start); err != nil {
		return nil, err
	}
	if err := p.await(); err != nil {
		p.kill()
		return nil, err
	}
	return p, nil
}

// onCPUs calls start on a thread that is bound to the first n CPUs, which a new process inherits.
func onCPUs(n int, start func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good, so that the thread ends with the goroutine
		var all, some unix.CPUSet
		err := unix.SchedGetaffinity(0, &all)
		for cpu := 0; some.Count() < min(n, all.Count()); cpu++ {
			if all.IsSet(cpu) {
				some.Set(cpu)
			}
		}
		if err == nil {
			err = unix.SchedSetaffinity(0, &some)
		}
		if err == nil {
			err = start()
		}
		done <- err
	}()
	return <-done
}

// window lets the process train for a window. It does nothing if the process has ended, which report explains.
func (p *process) window() error { return windowOf(p) }

// windowOf is window for several processes at the same time.
func windowOf(all ...*process) error {
	for _, p := range all {
		if p.ended {
			continue
		}
		if err := p.cmd.Process.Signal(unix.SIGCONT); err != nil {
			return fmt.Errorf("%s: %w", p.side.name, err)
		}
	}
	for _, p := range all {
		if err := p.await(); err != nil {
			return err
		}
	}
	return nil
}

// await returns when the process has stopped or ended. It leaves the exit status to report.
func (p *process) await() error {
	const stopped = 5 // CLD_STOPPED
	var info unix.Siginfo
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, p.cmd.Process.Pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
	}
	if err != nil {
		return fmt.Errorf("waiting for %s: %w", p.side.name, err)
	}
	p.ended = info.Code != stopped
	return nil
}

// report waits for the end of the process and returns what it has printed.
func (p *process) report() (*report, error) {
	name := p.side.name
	if err := p.cmd.Wait(); err != nil {
		return nil, fmt.Errorf("%s: %w: %s", name, err, reason(p.complaint.String()))
	}
	r := new(report)
	if err := json.Unmarshal(p.out.Bytes(), r); err != nil {
		return nil, fmt.Errorf("%s: its report: %w", name, err)
	}
	if len(r.Rates) != p.turn.Windows {
		return nil, fmt.Errorf("%s: %d windows, want %d", name, len(r.Rates), p.turn.Windows)
	}
	r.First -= float64(p.started.UnixNano()) / 1e9
	return r, nil
}

// kill ends the process, unless report has seen its end.
func (p *process) kill() {
	if p.cmd.ProcessState == nil {
		_ = p.cmd.Process.Kill() // fails if it has ended
		_ = p.cmd.Wait()         // a killed process always returns an error
	}
}

// pause stops this process until it is resumed, and returns for how long.
func pause() (time.Duration, error) {
	runtime.LockOSThread() // a signal to another thread would let this one run on for a moment
	defer runtime.UnlockOSThread()
	started := time.Now()
	err := unix.Tgkill(unix.Getpid(), unix.Gettid(), unix.SIGSTOP)
	return time.Since(started), err
}
