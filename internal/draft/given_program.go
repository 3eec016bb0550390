package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/job"
)

// PlanPooledProgram is PlanBatch for several machines, which pool the batches of the first step of a file. It fails if
// any step of the file cannot be pooled.
func PlanPooledProgram(file *program.File, c Cluster) (BatchPlan, error) {
	pooled, err := traced.Pooled(file, c.Machines)
	if err != nil {
		return BatchPlan{}, err
	}
	first := *file
	first.Steps = file.Steps[:1]
	divided, err := traced.Divided(&first)
	if err != nil {
		return BatchPlan{}, err
	}
	s := stepOfProgram(file, divided).withSumsOf(pooled)
	p := planPooled(s, scope{mayQuantize: true}, c.Machines, c.link())
	if p.Sync != nil && s.earlySums != nil {
		p.Notes = append(p.Notes, "a gradient whose result the same step uses, as in a GAN, is not quantized")
	}
	return p, nil
}

// PlanProgram is PlanBatch for one machine and the train step of a file, given as traced.Divided returns it.
func PlanProgram(file *program.File, step *traced.Step, c Cluster) BatchPlan {
	s, may := stepOfProgram(file, step), scope{mayQuantize: true}
	microbatch, limit := step.DefaultMicrobatch()
	batch := job.Batch{Global: step.BatchSize, Microbatch: microbatch}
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

// forecastProgram returns the batch of a job with a program, and the gains of the cluster's nodes.
func forecastProgram(t *task.Task, c Cluster) (BatchPlan, error) {
	file, err := traced.Decode(t.Job.Program.Steps)
	if err != nil {
		return BatchPlan{}, err
	}
	p := BatchPlan{Batch: t.Job.Batch, Nodes: t.Job.Units()}
	p.forecastNodes(stepOfProgram(file, t.Program.Main), scope{mayQuantize: true}, c)
	return p, nil
}
