package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A gauge is a limited resource of a model.
type gauge struct {
	name     string
	used     func() (float64, error) // so far
	capacity float64                 // in a second of this computer
}

// A meter says which shares of some resources a window has used, and so what bounds it.
type meter struct {
	gauges []gauge
	began  time.Time // zero until the window has begun
	before []float64
}

// newMeter returns a meter for the first machine.
func newMeter(s *machines) *meter {
	m := &meter{}
	cpus := s.share * s.speed(0)
	if !s.scaled() {
		cpus = 1
	}
	m.addCPU("the first machine's computing", s.groups[0], cpus)
	m.addLink("its link", s, 0, s.link)
	return m
}

func (m *meter) addCPU(name string, g *rig.Cgroup, cpus float64) {
	m.gauges = append(m.gauges, gauge{name, func() (float64, error) {
		took, err := g.CPUTime()
		return took.Seconds(), err
	}, cpus})
}

// addLink adds the busier direction of a machine's link.
func (m *meter) addLink(name string, s *machines, machine int, link rate) {
	m.gauges = append(m.gauges, gauge{name, func() (float64, error) {
		received, sent, err := s.network.Traffic(machine)
		return 8 * float64(max(received, sent)), err
	}, float64(link) / s.stretch()})
}

// beginAfter begins the window, once a timeline has passed a step.
func (m *meter) beginAfter(l *timeline, step uint64) (err error) {
	if n := len(l.changes); m.began.IsZero() && n > 0 && l.changes[n-1].step >= step {
		m.before, err = m.read()
		m.began = time.Now()
		harness.Progress("the window begins")
	}
	return err
}

func (m *meter) read() ([]float64, error) {
	values := make([]float64, len(m.gauges))
	for i, g := range m.gauges {
		var err error
		if values[i], err = g.used(); err != nil {
			return nil, fmt.Errorf("measuring %s: %w", g.name, err)
		}
	}
	return values, nil
}

// shares describes the use of each resource since the window has begun.
func (m *meter) shares() (string, error) {
	now, err := m.read()
	if err != nil || m.began.IsZero() {
		return "", err
	}
	var parts []string
	for i, g := range m.gauges {
		share := (now[i] - m.before[i]) / g.capacity / time.Since(m.began).Seconds()
		parts = append(parts, g.name+" "+table.Percent(share))
	}
	return strings.Join(parts, ", "), nil
}
