package startup

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// runOwnTask is Run for a program that builds the task itself. The node has the same defaults as one with a job.
func (n *node) runOwnTask(ctx context.Context) (report.Result, error) {
	var j *job.Job
	if n.Task != nil {
		j = n.Task.Job
	} else if n.FromPeers != nil {
		j = n.FromPeers.Job
	}
	n.setDefaultName()
	if j != nil && n.Dir != "" && n.Checkpoints == "" {
		n.Checkpoints, _ = run.CheckpointDir(j, n.Dir) // only Mirror uploads them
		n.preferStarted(ctx, j, ".")
	}
	if n.Task != nil && n.Dir != "" {
		existing, err := n.Loader.FindRun(ctx, new(*j), n.Checkpoints)
		if err != nil {
			return report.Result{}, err
		}
		n.logNotes(run.Origin{Existing: existing, HasPeers: n.hasPeers(), InProgram: n.InProgram}.NearbyNotes(n.Task))
	}
	return agent.Run(ctx, n.Config.Config)
}

// preferStarted replaces the default checkpoint directory by that of earlier releases, if only that has the job's run.
func (n *node) preferStarted(ctx context.Context, j *job.Job, earlier string) {
	if n.Loader.HasRun(ctx, j, earlier) && !n.Loader.HasRun(ctx, j, n.Checkpoints) {
		n.warn(fmt.Sprintf("the checkpoints of this job are in %q, so the run continues there and not in %s; "+
			"set Checkpoints to choose the directory", earlier, n.Checkpoints))
		n.Checkpoints = earlier
	}
}
