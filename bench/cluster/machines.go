package cluster

import (
	"context"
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
	groups    []*rig.Cgroup // by node; none without scaling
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
	if s.network, err = rig.NewNetwork(rig.NetworkConfig{Nodes: m.machines, Stretch: m.stretch()}); err != nil {
		return err
	}
	s.open = append(s.open, s.network)
	for i := 0; m.scaled() && i < m.machines; i++ {
		g, err := rig.NewCgroup()
		if err != nil {
			return err
		}
		s.groups, s.open = append(s.groups, g), append(s.open, g)
	}
	unlimited := m.realLink()
	unlimited.Rate = 0 // but with its burst, from which a connection takes its packet size
	if err := s.network.SetAll(unlimited); err != nil {
		return err
	}
	return use(s)
}

// limit applies the quotas and the rate of the links.
func (s *machines) limit() error {
	for i, g := range s.groups {
		if err := g.LimitCPU(s.share*s.speed(i), s.period()); err != nil {
			return err
		}
	}
	return s.network.SetAll(s.realLink())
}

// inGroup returns the command that runs a program in the cgroup of a node, if it has one.
func (s *machines) inGroup(node int) []string {
	if !s.scaled() {
		return nil
	}
	return s.groups[node].Exec()
}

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
