package observe

import (
	"cmp"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// Roles of a node that is known only from its journal. A node that exited at the end of the run is finished.
const (
	worker  = "worker"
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
	case state != training, h.newest.Sub(j.Process.Last) > h.silence():
		return lost
	}
	return worker
}
