package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/runlog"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// replayCommand is dlnode replay.
type replayCommand struct {
	recompute
	step uint64
}

func newReplayCommand(m *Main) *cobra.Command {
	r := &replayCommand{recompute: recompute{Main: m}}
	c := &cobra.Command{
		Use:   "replay --checkpoint DIR --step N",
		Short: "Recompute one step and compare it with the journals",
		Long: "Recompute a run on this machine, from the newest checkpoint before step N up to step N. Compare\n" +
			"each step with what all nodes wrote into their journals: the state before it, its gradient, and\n" +
			"each node's part of the gradient. If a step differs, print which nodes computed it incorrectly; the\n" +
			"exit code is then 1.\n\n" +
			checkpointDirHelp,
		Args: takes(),
		RunE: untilCtrlC(r.run),
	}
	c.Flags().StringVar(&r.checkpoints, "checkpoint", "", "run `directory`, or the checkpoint to start from")
	c.Flags().Uint64Var(&r.step, "step", 0, "`number` of the step to recompute, from 1")
	c.Flags().StringVar(&r.dir, "run", "", "run `directory` with the journals (default the one that --checkpoint is in)")
	r.add(c)
	return c
}

func (r *replayCommand) run(ctx context.Context, _ []string) (err error) {
	step := r.step
	switch {
	case r.checkpoints == "":
		return usage("replay: --checkpoint is required (a run directory or a checkpoint)")
	case step == 0:
		return usage("replay: --step is required (a step number, from 1)")
	}
	if err := r.open(ctx); err != nil {
		return err
	}
	defer func() { err = r.close(err) }()
	if steps := r.log.Steps(); !slices.Contains(steps, step) {
		return exit(codeData, fmt.Errorf("replay: step %d is not in the journals of %s, which cover %s", step, r.log.Dir, stepRange(steps)))
	}
	b, err := r.baseOf(step)
	if err != nil {
		return err
	}
	p, diff, err := r.replay(ctx, b, step, "")
	if err != nil {
		return err
	}
	switch {
	case r.json:
		r.stdout.jsonLine(r.result(b, p, diff))
	case diff != nil:
		r.stdout.lines(diff.Lines...)
	default:
		r.print(b, p)
	}
	if diff != nil {
		return exit(codeFailed, fmt.Errorf("step %d differs from what the run recorded", diff.Step))
	}
	return r.checkLog()
}

// replayResult is the output of replay --json.
type replayResult struct {
	Step        uint64             `json:"step"`
	Agrees      bool               `json:"agrees"`
	From        uint64             `json:"from_step"`              // step of the state that the recomputation started from
	Checkpoint  string             `json:"checkpoint,omitempty"`   // with that state; absent for the initial one
	Gradient    string             `json:"gradient,omitempty"`     // of the step; absent if a step before it differs
	StateBefore string             `json:"state_before,omitempty"` // likewise
	Compared    int                `json:"compared"`               // state changes found in a journal
	ByNode      map[string]uint64  `json:"by_node"`                // state changes found in the journal of each node
	Unrecorded  int                `json:"unrecorded"`             // state changes found in no journal
	Identical   map[uint64]string  `json:"checkpoints_met"`        // SHA-256 of the checkpoints that were reached and are equal, by state version
	Difference  *runlog.Difference `json:"difference,omitempty"`   // the first one
	Flawed      int                `json:"flawed_lines"`           // journal lines that were changed after they were written
}

func (r *replayCommand) result(b base, p *runlog.Replay, diff *runlog.Difference) replayResult {
	got := replayResult{
		Step: r.step, Agrees: diff == nil, From: b.step, Checkpoint: b.path, Compared: p.Compared, ByNode: p.ByNode, Unrecorded: p.Unrecorded,
		Identical: map[uint64]string{}, Difference: diff, Flawed: len(r.log.Flaws),
	}
	if diff == nil {
		got.Gradient, got.StateBefore = p.Last.Gradient, p.Last.Watch
	}
	for _, version := range p.Identical {
		got.Identical[version] = fmt.Sprintf("%x", p.Checkpoints[version]())
	}
	return got
}

// print prints a replay without a difference.
func (r *replayCommand) print(b base, p *runlog.Replay) {
	r.stdout.printf("step %d agrees with the journals, recomputed from %s\n", r.step, b)
	r.stdout.printf("gradient      %s\nstate before  %s\n", p.Last.Gradient, p.Last.Watch)
	var by []string
	for _, node := range p.Log.Nodes {
		if n := p.ByNode[node]; n > 0 {
			by = append(by, fmt.Sprintf("%s %d", node, n))
		}
	}
	r.stdout.printf("compared      %s (%s)\n", ui.Plural(p.Compared, "state change"), strings.Join(by, ", "))
	if p.Unrecorded > 0 {
		r.stdout.printf("not compared  %s not recorded in any journal\n", ui.Plural(p.Unrecorded, "state change"))
	}
	for _, version := range p.Identical {
		r.stdout.printf("checkpoint    state version %d is identical, SHA-256 %x\n", version, p.Checkpoints[version]())
	}
}
