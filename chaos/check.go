//go:build linux

package chaos

import (
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// check compares the results, journals and checkpoints of the nodes with the outcome of one process alone. Their disks must
// still be mounted.
func (p *play) check() error {
	r := p.report
	all, flaws, err := p.journals()
	if err != nil {
		return err
	}
	for _, flaw := range flaws {
		p.problem("%s", flaw)
	}
	if len(r.Outcomes) == 0 {
		p.problem("no node finished")
	}
	for _, v := range r.Outcomes {
		if v.Outcome != r.Want {
			p.problem("%s has the result %+v, one process alone %+v", v.Node, v.Outcome, r.Want)
		}
	}
	for _, bad := range proc.Check(all, proc.Run{Versions: r.Want.Transition, Microbatches: r.Job.Micro(), Samples: r.Job.Samples}) {
		p.problem("%s", bad)
	}
	for _, bad := range grown(r.Before, r.After) {
		p.problem("%s", bad)
	}
	for _, n := range p.fleet.nodes {
		r.Starts += len(n.all)
		if err := p.checkCheckpoints(n); err != nil {
			return err
		}
	}
	track := trackOf(all)
	r.Usual = usualStep(track)
	dateDeaths(r.Played, track)
	r.Costs = costs(r.Played, track)
	r.Joins = joins(r.Played, track, r.Usual)
	return nil
}

func (p *play) journals() ([]proc.Incarnation, []journal.Flaw, error) {
	var names []string
	for _, n := range p.fleet.nodes {
		names = append(names, n.id)
	}
	return proc.ReadJournals(p.fleet.dir, names)
}

// checkCheckpoints verifies a node's checkpoints byte for byte.
func (p *play) checkCheckpoints(n *node) error {
	dir := p.fleet.limits.checkpoints(n.i)
	if dir == "" {
		dir = filepath.Join(p.fleet.dir, n.id, "checkpoints")
	}
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return err
	}
	entries, err := store.List()
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := store.Verify(e.Path); err != nil {
			p.problem("%s: checkpoint %s: %v", n.id, e.Path, err)
			continue
		}
		p.report.Checkpoints++
	}
	return nil
}
