package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// machines is a model that has been set up: its network, its cgroups and the processes in them.
type machines struct {
	model
	dir       string // for the processes' files
	network   *rig.Network
	groups    []*rig.Cgroup // by node
	processes []*rig.Process
	open      harness.Closers
}

// withMachines sets a model up, without limits, and calls use. Then it kills the processes and removes everything but their files,
// which are in a new directory below dir.
func withMachines(m model, dir string, use func(*machines) error) (err error) {
	s := &machines{model: m}
	defer s.open.Close(&err)
	if s.dir, err = os.MkdirTemp(dir, "run-"); err != nil {
		return err
	}
	network := rig.NetworkConfig{Nodes: m.machines, Stretch: m.stretch()}
	if m.hasClient {
		network.Nodes++
	}
	if s.network, err = rig.NewNetwork(network); err != nil {
		return err
	}
	s.open = append(s.open, s.network)
	for range m.machines {
		g, err := s.newGroup()
		if err != nil {
			return err
		}
		s.groups = append(s.groups, g)
	}
	unlimited := m.realLink()
	unlimited.Rate = 0 // but with its burst, from which a connection takes its packet size
	if err := s.network.SetAll(unlimited); err != nil {
		return err
	}
	return use(s)
}

// newGroup returns a cgroup that is removed with the machines, and so are its processes.
func (s *machines) newGroup() (*rig.Cgroup, error) {
	g, err := rig.NewCgroup()
	if err == nil {
		s.open = append(s.open, killingGroup{g})
	}
	return g, err
}

// killingGroup is a cgroup whose Close ends its processes.
type killingGroup struct{ *rig.Cgroup }

func (g killingGroup) Close() error { return errors.Join(g.Kill(), g.Cgroup.Close()) }

// limit applies the quotas and the rate of the links.
func (s *machines) limit() error { return errors.Join(s.limitNodes(), s.network.SetAll(s.realLink())) }

// limitNodes applies the quotas.
func (s *machines) limitNodes() error {
	for i := 0; s.scaled() && i < s.machines; i++ {
		if err := s.groups[i].LimitCPU(s.share*s.speed(i), s.period()); err != nil {
			return err
		}
	}
	return nil
}

// nodeEnv returns the variables that slow a node's clock, and give its rounds their full length from a step on.
func (s *machines) nodeEnv(fullRoundsFrom uint64) []string {
	env := []string{fmt.Sprint("BENCH_FULL_ROUNDS_FROM=", fullRoundsFrom)}
	if !s.scaled() {
		return env
	}
	stretch := fmt.Sprintf("BENCH_CLOCK_STRETCH=%.0f", 1000*s.stretch())
	return append(env, stretch, fmt.Sprint("BENCH_CLOCK_ORIGIN=", time.Now().UnixNano()))
}

// inGroup returns the command that runs a program in the cgroup of a node.
func (s *machines) inGroup(node int) []string { return s.groups[node].Exec() }

// watch adds the process that a Start has returned.
func (s *machines) watch(p *rig.Process, err error) error {
	if err == nil {
		s.processes, s.open = append(s.processes, p), append(s.open, p)
	}
	return err
}

// await polls until done returns true or an error, or a process fails.
func (s *machines) await(ctx context.Context, done func() (bool, error)) error {
	for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
		if ok, err := done(); ok || err != nil {
			return err
		}
		for _, p := range s.processes {
			if !p.Running() && p.Killed().IsZero() && p.Err() != nil {
				return p.Wait(ctx)
			}
		}
	}
	return context.Cause(ctx)
}
