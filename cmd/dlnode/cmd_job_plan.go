package main

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// jobPlan is the output of dlnode job plan --json.
type jobPlan struct {
	Batch plannedBatch `json:"batch"`
	Sync  *plannedSync `json:"sync,omitempty"`
	Nodes int          `json:"nodes"`
	Limit string       `json:"limit,omitempty"`
	Notes []string     `json:"notes"`

	// The expected speedups over one machine: see draft.BatchPlan.
	Gain       float64 `json:"gain,omitempty"`
	Bound      string  `json:"bound,omitempty"`
	PooledGain float64 `json:"pooled_gain,omitempty"`
}

type plannedBatch struct {
	Global     int `json:"global"`
	Microbatch int `json:"microbatch"`
	Pooled     int `json:"pooled,omitempty"`
}

type plannedSync struct {
	VirtualWorkers int `json:"virtual_workers,omitempty"`
	LocalSteps     int `json:"local_steps"`
	Bits           int `json:"bits,omitempty"`
}

type jobPlanCommand struct {
	*Main
	cluster draft.Cluster
	asJSON  bool
}

func newJobPlanCommand(m *Main) *cobra.Command {
	cmd := &jobPlanCommand{Main: m}
	c := &cobra.Command{
		Use:   "plan job.yaml",
		Short: "Print the batch and sync sections that suit a job",
		Long: "Print the batch and sync sections that suit a job. The file is not changed.\n\n" +
			"By default, the batch keeps its size, and is split into microbatches as far as that costs one machine\n" +
			"little. With --machines, both sections are planned as by 'dlnode init', with a forecast of the speedup.\n" +
			"With --pooled too, each machine takes one of the job's batches at a time, and their gradients are\n" +
			"averaged. That is the plan of machines= in Python, which also scales the learning rate.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error { return cmd.run(ctx, args[0]) }),
	}
	addClusterFlags(c, &cmd.cluster)
	c.Flags().BoolVar(&cmd.cluster.Pools, "pooled", false, "give each of the --machines a whole batch of the job")
	c.Flags().BoolVar(&cmd.asJSON, "json", false,
		"print JSON: batch, sync, the number of nodes that have work, the limit of that number, notes, and gains")
	return c
}

// addPlanningFlags adds --machines and --link.
func addPlanningFlags(c *cobra.Command, machines *int, link *draft.Link) {
	fl := c.Flags()
	fl.IntVar(machines, "machines", 1, "`number` of machines to configure the job for; it still runs on any number")
	setLink := func(text string) (err error) {
		*link, err = draft.ParseLink(text)
		return err
	}
	fl.Var(funcFlag{"string", setLink}, "link",
		"`speed` of the network between the --machines, such as 100Mbit or 10Gbit (default 1Gbit)")
}

func checkPlanningFlags(machines int, link draft.Link) error {
	if machines < 1 || machines > draft.MaxMachines {
		return usage("--machines: %d is not allowed (want 1 to %d)", machines, draft.MaxMachines)
	}
	if link != 0 && machines == 1 {
		return usage("--link needs --machines with a number above 1")
	}
	return nil
}

// addClusterFlags adds --nodes to the planning flags.
func addClusterFlags(c *cobra.Command, cluster *draft.Cluster) {
	addPlanningFlags(c, &cluster.Machines, &cluster.Link)
	c.Flags().IntVarP(&cluster.Nodes, "nodes", "n", 1,
		"without --machines: forecast the speedup of this `number` of nodes, with and without --pooled")
}

func checkCluster(c draft.Cluster) error {
	switch {
	case c.Nodes < 1 || c.Nodes > draft.MaxMachines:
		return usage("--nodes: %d is not allowed (want 1 to %d)", c.Nodes, draft.MaxMachines)
	case c.Pools && c.Machines == 1:
		return usage("--pooled needs --machines with a number above 1")
	case c.Nodes > 1 && c.Machines != 1:
		return usage("--nodes cannot be combined with --machines")
	case c.Nodes > 1:
		return nil
	}
	return checkPlanningFlags(c.Machines, c.Link)
}

func (cmd *jobPlanCommand) run(ctx context.Context, path string) (err error) {
	if err := checkCluster(cmd.cluster); err != nil {
		return err
	}
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	train, test, err := cmd.loader().OpenData(ctx, j)
	if err != nil {
		return loadError(ctx, err)
	}
	defer func() { err = errors.Join(err, dataset.Close(train, test)) }()
	t, err := task.New(j, train, test)
	if err != nil {
		return exit(codeUsage, err)
	}
	if t.CheckIsModel() != nil && cmd.cluster.Nodes == 1 {
		return usage("the batch of a traced step is planned when it is traced (use machines= of fit)")
	}
	if j.HasVirtualWorkers() && cmd.cluster.Nodes > 1 {
		return usage("--nodes forecasts exact steps on one batch, but the job has sync or batch.pooled")
	}
	plan, err := draft.PlanBatch(ctx, t, cmd.cluster)
	if err != nil {
		return exit(codeData, err)
	}
	cmd.print(plan)
	return nil
}

func (m *Main) planAsJSON(p draft.BatchPlan) jobPlan {
	notes := []string{}
	for _, note := range p.Notes {
		notes = append(notes, m.client.reword(note))
	}
	rounded := func(gain float64) float64 { return math.Round(100*gain) / 100 }
	return jobPlan{
		Batch: plannedBatch{p.Batch.Global, p.Batch.Microbatch, p.Batch.Pooled}, Sync: (*plannedSync)(p.Sync),
		Nodes: p.Nodes, Limit: m.client.reword(p.Limit), Notes: notes,
		Gain: rounded(p.Gain.Factor), Bound: p.Gain.Bound, PooledGain: rounded(p.PooledGain),
	}
}

func (cmd *jobPlanCommand) print(p draft.BatchPlan) {
	if cmd.asJSON {
		cmd.stdout.json(cmd.planAsJSON(p))
		return
	}
	for _, note := range p.Notes {
		cmd.stdout.printf("# %s\n", note)
	}
	if p.Limit != "" {
		cmd.stdout.printf("# The number of nodes with work is at most %d, because %s.\n", p.Nodes, p.Limit)
	}
	if 0 < p.Gain.Factor && p.Gain.Factor < 1 {
		cmd.stdout.printf("# Expect the machines to be slower than one, because of %s.\n", p.Gain.Bound)
	} else if p.Gain.Factor > 0 {
		cmd.stdout.printf("# Expect a speedup of about %.1f, bound by %s.\n", p.Gain.Factor, p.Gain.Bound)
	}
	if p.PooledGain > 0 {
		cmd.stdout.printf("# With --machines %d --pooled, expect about %.1f.\n", cmd.cluster.Nodes, p.PooledGain)
	}
	pooled := ""
	if p.Batch.Pooled > 0 {
		pooled = fmt.Sprint(", pooled: ", p.Batch.Pooled)
	}
	cmd.stdout.printf("batch: {global: %d, microbatch: %d%s}\n", p.Batch.Global, p.Batch.Microbatch, pooled)
	if p.Sync != nil {
		cmd.stdout.printf("sync: {%s}\n", syncFields(p.Sync))
	}
}

// syncFields returns the fields of a planned sync section that are set, as YAML.
func syncFields(s *job.Sync) string {
	fields := fmt.Sprint("local_steps: ", s.LocalSteps)
	if s.VirtualWorkers > 0 {
		fields = fmt.Sprint("virtual_workers: ", s.VirtualWorkers, ", ", fields)
	}
	if s.Bits > 0 {
		fields += fmt.Sprint(", bits: ", s.Bits)
	}
	return fields
}
