package observe

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// Roles of a node that is known only from its journal. A node that exited at the end of the run is finished.
const (
	worker  = "worker"
	standby = "standby"
	leaving = "leaving"
	lost    = "lost"
)

// computed records a node's share of a step.
func (j *nodeJournal) computed(r *journal.Record) {
	n := float64(r.Hi - r.Lo)
	if j.world == 0 {
		j.work = n
	}
	j.world, j.first = r.World, r.Lo
	if r.Rank != nil {
		j.first = *r.Rank
	}
	j.work += (n - j.work) / 16
}

// nodes lists the nodes that have a journal. Training nodes have a rank, a share of the work and a speed if all their journals are present.
func (h *History) nodes(state string, p *Progress) []Node {
	all := make([]Node, len(h.journals))
	var members []int // of all
	total := 0.0
	for i, j := range h.journals {
		all[i] = Node{Name: j.Node, Role: h.role(j, state), Rank: -1}
		if all[i].Role == worker && h.newest.Sub(j.step) < 2*time.Second+20*h.steps.stepTime() { // journals are flushed only periodically
			members = append(members, i)
			total += j.work
		}
	}
	if state != training || len(members) != p.World || total == 0 {
		return all
	}
	slices.SortStableFunc(members, func(a, b int) int { return cmp.Compare(h.journals[a].first, h.journals[b].first) })
	for rank, i := range members {
		n := &all[i]
		n.Rank, n.Share = rank, h.journals[i].work/total
		n.Speed = n.Share * p.Rate
	}
	return all
}

// role returns the role of a node according to its journal.
func (h *History) role(j *nodeJournal, state string) string {
	switch {
	case state == finished && j.Process.Ended:
		return finished
	case j.Process.Ended:
		return leaving
	case state != training, h.newest.Sub(j.Process.Last) > h.silence(), h.isDead(j):
		return lost
	case j.standby:
		return standby
	}
	return worker
}

// addLoss records the time of an event that reports nodes as lost.
func (m *merged) addLoss(r *journal.Record) {
	if kind := r.EventKind(); kind != report.EventLost && kind != report.EventStandbyLost {
		return
	}
	if m.lostAt == nil {
		m.lostAt = map[string]time.Time{}
	}
	for name := range strings.SplitSeq(r.About, ", ") {
		if r.Time.After(m.lostAt[name]) {
			m.lostAt[name] = r.Time
		}
	}
}

// isDead reports whether the last process of a node is known to be gone, although it may not have recorded its end.
// Either another node has lost it since its last record, or it ran on this machine and no longer exists.
func (h *History) isDead(j *nodeJournal) bool {
	return h.lostAt[j.Node].After(j.Process.Last) || rundir.Dir(j.Dir).HolderHasDied()
}
