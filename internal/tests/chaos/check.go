//go:build linux

package chaos

import (
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// check compares the results, journals and checkpoints of the nodes with the outcome of one process alone. Their disks must
// still be mounted.
func (p *play) check() error {
	r := p.report
	t, err := journal.ReadTimeline(p.fleet.dir)
	if err != nil {
		return err
	}
	if len(r.Outcomes) == 0 {
		p.problem("no node finished")
	}
	for _, v := range r.Outcomes {
		if v.Outcome != r.Want {
			p.problem("%s has the result %+v, one process alone %+v", v.Node, v.Outcome, r.Want)
		}
	}
	run := rig.Run{Versions: r.Want.Transition, Microbatches: r.Job.Micro(), Samples: r.Job.Samples}
	for _, bad := range append(rig.Check(t, run), grown(r.Before, r.After)...) {
		p.problem("%s", bad)
	}
	for _, n := range p.fleet.nodes {
		r.Starts += n.starts
		if err := p.checkCheckpoints(n); err != nil {
			return err
		}
	}
	progress, err := t.Progress(nil)
	r.Usual = progress.Interval
	r.measure(t)
	for _, bad := range pausesForOutput(r.Played, r.Costs) {
		p.problem("%s", bad)
	}
	return err
}

// checkCheckpoints verifies a node's checkpoints byte for byte.
func (p *play) checkCheckpoints(n *node) error {
	store, err := checkpoint.Open(checkpoint.OS(), p.fleet.checkpoints(n))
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
