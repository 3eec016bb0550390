package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// Status returns the status of the run in a directory that [IsDispatched], with a line for each of its machines. If no
// node answers, it returns both a status and an error.
func Status(ctx context.Context, dir rundir.Dir, o Options, r runner.Reporter) (*report.Status, error) {
	defer r.Close() // the caller prints the result
	s := newSite(ctx, o, r)
	defer s.close()
	rec, err := requireRecord(dir)
	if err != nil {
		return nil, err
	}
	c := s.observer(dir, rec)
	if err := c.locate(ctx); err != nil {
		return nil, err
	}
	c.look(ctx)
	statuses := make([]*report.Status, len(c.machines))
	errs := each(len(c.machines), func(i int) (err error) {
		if m := c.machines[i]; m.report.Phase != "" && m.report.Phase != host.Failed && !m.report.Silent {
			statuses[i], err = nodeStatus(ctx, m.conn.peer(rec.dirOf(m.Node)))
		}
		return err
	})
	best := c.lastKnownStatus()
	answers := slices.DeleteFunc(slices.Clone(statuses), func(s *report.Status) bool { return s == nil })
	if len(answers) > 0 {
		best = slices.MaxFunc(answers, func(a, b *report.Status) int { return compareKnowledge(a.Progress, b.Progress) })
	}
	var lines string
	for i, m := range c.machines {
		line := c.status(m, m.report.Saved)
		isNode := func(n report.MemberStatus) bool { return n.Node == m.Node }
		apart := best.View != "" && !slices.ContainsFunc(slices.Concat(best.Members, best.Others), isNode)
		if errs[i] != nil {
			line.Reason = "its node does not answer: " + errs[i].Error()
		} else if m.report.Phase == host.Running && !m.report.Silent && apart {
			line.Reason = "its node has not joined " + best.Node
		}
		best.Machines = append(best.Machines, line)
		lines += "\n  " + m.Name + ": " + line.Reason
		if line.Has != "" {
			lines += "; it has " + line.Has
		}
	}
	best.Job = cmp.Or(best.Job, rundir.Name(string(dir)))
	if len(answers) == 0 {
		return best, fmt.Errorf("no node of the run in %s answers:%s", dir, lines)
	}
	best.Events = slices.DeleteFunc(best.Events, func(e report.Event) bool { return slices.Contains(ownEvents, e.EventKind()) })
	return best, nil
}

// lastKnownStatus returns the status of a run none of whose nodes answers, with the furthest progress that a silent
// node has reported.
func (c *client) lastKnownStatus() *report.Status {
	s := &report.Status{State: "idle"}
	for _, m := range c.machines {
		if m.conn == nil || m.report.Phase == host.Running {
			s.State = "unknown"
		}
		if p := m.report.Progress; p != nil && m.report.Silent && p.Step >= s.Progress.Step {
			s.Progress = *p
		}
	}
	return s
}

// compareKnowledge orders nodes by how well they know the run. A node that has just joined has no good estimate of the
// remaining time, whereas the coordinator has served longest.
func compareKnowledge(a, b report.Progress) int {
	leads := func(p report.Progress) int {
		if p.World > 0 && p.Coordinator == p.Node {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(leads(a), leads(b)), cmp.Compare(a.Step, b.Step))
}

func nodeStatus(ctx context.Context, peer host.Peer) (s *report.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, host.Silence)
	defer cancel()
	if err = peer.JSON(ctx, host.CallStatus, nil, &s); err == nil && s == nil {
		err = errors.New("it has ended")
	}
	return s, err
}

// look polls each machine once, without orders. No watcher may be running.
func (c *client) look(ctx context.Context) {
	errs := each(len(c.machines), func(i int) error {
		m := c.machines[i]
		defer c.awaiting(m.Name + " to answer")()
		l, err := c.connect(ctx, c.rec.Pods, m.Name)
		if err != nil {
			return err
		}
		m.conn, m.report, m.trouble = &connection{link: l}, reply{}, nil
		withoutLines := host.Poll{ID: c.rec.ID, Offset: math.MaxInt64}
		return l.peer(c.rec.dirOf(m.Node)).JSON(ctx, host.CallPoll, withoutLines, &m.report.Report)
	})
	for i, err := range errs {
		if err != nil {
			c.machines[i].disconnect(err)
		}
	}
}

// status describes a machine after look. saved describes its results.
func (c *client) status(m *machine, saved host.Saved) report.MachineStatus {
	s := report.MachineStatus{Name: m.Name, State: cmp.Or(string(m.report.Phase), "idle"), Step: saved.Step}
	if saved.Step > 0 {
		s.Has = kinds[c.rec.Kind].text(saved.Step)
	} else if saved.Newest > 0 { // the pods of early releases report no step
		s.Has = "a checkpoint"
	}
	switch {
	case m.conn == nil:
		s.State, s.Reason = "unknown", m.trouble.Error()
	case m.report.Stuck != "":
		s.Reason = m.report.Stuck
	case m.report.Unsaved != nil:
		s.Reason = "its disk has rejected that checkpoint, which is only in its node's memory"
	case m.report.Phase != "":
		s.Reason = m.report.Error
	case m.Unlisted:
		s.Reason = "the run's command no longer lists it"
	case m.Used && !m.mayHaveFiles():
		s.Reason = "it no longer has files of the run"
	case m.report.Active:
		s.Reason = "it is receiving the run, or its node is leaving"
	default:
		s.Reason = "no node runs there; repeating the run's command starts one"
	}
	return s
}
