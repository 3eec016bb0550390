package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/job"
)

// PlanProgram is PlanBatch for the train step of a file, given as traced.Divided returns it. Several machines always
// pool its batches. For one machine, it chooses the microbatch if that is 0.
func PlanProgram(file *program.File, step *traced.Step, microbatch int, c Cluster) BatchPlan {
	s, may := stepOfProgram(file, step), scope{mayQuantize: true}
	if c.Machines > 1 {
		return planPooled(s, may, c.Machines, c.link())
	}
	limit := fmt.Sprintf("the job has microbatches of %d", microbatch)
	if microbatch == 0 {
		microbatch, limit = step.DefaultMicrobatch()
	}
	batch := job.Batch{Global: step.BatchSize, Microbatch: min(microbatch, step.BatchSize)}
	p := BatchPlan{Batch: batch, Nodes: batch.Microbatches(), Limit: limit}

	const noticeable = 0.1 // of the work
	report := step.Report()
	total := report.DividedWork + report.WholeWork
	if o := report.Obstacle; o != nil && o.Work > noticeable*total && step.BatchSize > 1 {
		const text = "each node computes %.0f%% of a step for the whole batch, " +
			"because the operation %s cannot be divided"
		p.Notes = append(p.Notes, fmt.Sprintf(text, 100*o.Work/total, o))
	}
	if c.Nodes > 1 {
		p.forecastNodes(s, may, c)
	}
	return p
}
