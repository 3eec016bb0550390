package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// rig is a model that has been set up: its network, its cgroups and the processes in them.
type rig struct {
	model
	dir     string // for the processes' files
	network network
	groups  []*cgroup // by node; none without scaling

	ctx     context.Context // of the processes; its cause is the first failure
	stop    context.CancelCauseFunc
	running sync.WaitGroup
}

// withRig sets a model up, without limits, and calls use. Then it kills the processes and removes everything but their files,
// which are in a new directory below dir.
func withRig(ctx context.Context, m model, dir string, use func(*rig) error) (err error) {
	r := &rig{model: m}
	if r.dir, err = os.MkdirTemp(dir, "run-"); err != nil {
		return err
	}
	r.ctx, r.stop = context.WithCancelCause(ctx)
	defer func() {
		r.stop(nil)
		r.running.Wait()
		for _, g := range r.groups {
			err = errors.Join(err, g.remove())
		}
		err = errors.Join(err, r.network.close())
	}()
	if err := r.network.create(m); err != nil {
		return err
	}
	for i := 0; m.scaled() && i < m.machines; i++ {
		g, err := newCgroup(namespace(i))
		if err != nil {
			return err
		}
		r.groups = append(r.groups, g)
	}
	return use(r)
}

// limit applies the rate of the links and the quotas.
func (r *rig) limit() error {
	for i, g := range r.groups {
		if err := g.limit(r.share*r.speed(i), r.period()); err != nil {
			return err
		}
	}
	return r.network.limit(r.model)
}

// start starts a process on a node, with further environment variables. If it fails, all processes are killed.
func (r *rig) start(node int, env []string, argv ...string) error {
	argv = append([]string{"ip", "netns", "exec", namespace(node)}, argv...)
	if r.scaled() {
		argv = r.groups[node].command(argv)
	}
	path := filepath.Join(r.dir, fmt.Sprintf("node-%d.log", node))
	log, err := os.Create(path)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own descriptor
	cmd := exec.CommandContext(r.ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	r.running.Go(func() {
		if err := cmd.Wait(); err != nil {
			r.stop(fmt.Errorf("node %d: %w; its log ends with:\n%s", node, err, lastLines(path)))
		}
	})
	return nil
}

// await polls until done returns true or an error, or a process fails.
func (r *rig) await(done func() (bool, error)) error {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-r.ctx.Done():
			return context.Cause(r.ctx)
		}
	}
}

func lastLines(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-12):], "\n")
}
