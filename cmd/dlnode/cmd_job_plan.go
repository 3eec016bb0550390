package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/task"
)

// jobPlan is the output of dlnode job plan --json.
type jobPlan struct {
	Batch plannedBatch `json:"batch"`
	Sync  *plannedSync `json:"sync,omitempty"`
	Nodes int          `json:"nodes"`
	Limit string       `json:"limit,omitempty"`
	Notes []string     `json:"notes"`
}

type plannedBatch struct {
	Global     int `json:"global"`
	Microbatch int `json:"microbatch"`
}

type plannedSync struct {
	VirtualWorkers int `json:"virtual_workers,omitempty"`
	LocalSteps     int `json:"local_steps"`
}

type jobPlanCommand struct {
	*Main
	machines int
	link     draft.Link
	asJSON   bool
}

func newJobPlanCommand(m *Main) *cobra.Command {
	cmd := &jobPlanCommand{Main: m}
	c := &cobra.Command{
		Use:   "plan job.yaml",
		Short: "Print the batch and sync sections that suit a job",
		Long: "Print the batch and sync sections that suit a job. The file is not changed.\n\n" +
			"By default, the batch keeps its size, and is split into microbatches as far as that costs one machine\n" +
			"little. With --machines, both sections are planned as by 'dlnode init', with a forecast of the speedup.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error { return cmd.run(ctx, args[0]) }),
	}
	addPlanningFlags(c, &cmd.machines, &cmd.link)
	c.Flags().BoolVar(&cmd.asJSON, "json", false,
		"print JSON: batch, sync, the number of nodes that have work, the limit of that number, and notes")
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

func (cmd *jobPlanCommand) run(ctx context.Context, path string) (err error) {
	if err := checkPlanningFlags(cmd.machines, cmd.link); err != nil {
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
	if t.CheckIsModel() != nil {
		const text = "a traced step has a fixed batch size and no sync, so there is nothing to plan " +
			"(machines= of fit divides its batch)"
		return usage(text)
	}
	plan, err := draft.PlanBatch(ctx, t, cmd.machines, cmd.link)
	if err != nil {
		return exit(codeData, err)
	}
	cmd.print(plan)
	return nil
}

func (cmd *jobPlanCommand) print(p draft.BatchPlan) {
	if cmd.asJSON {
		notes := []string{}
		for _, note := range p.Notes {
			notes = append(notes, cmd.client.reword(note))
		}
		limit := cmd.client.reword(p.Limit)
		cmd.stdout.json(jobPlan{plannedBatch(p.Batch), (*plannedSync)(p.Sync), p.Nodes, limit, notes})
		return
	}
	for _, note := range p.Notes {
		cmd.stdout.printf("# %s\n", note)
	}
	if p.Limit != "" {
		cmd.stdout.printf("# The number of nodes with work is at most %d, because %s.\n", p.Nodes, p.Limit)
	}
	cmd.stdout.printf("batch: {global: %d, microbatch: %d}\n", p.Batch.Global, p.Batch.Microbatch)
	if s := p.Sync; s != nil && s.VirtualWorkers > 0 {
		cmd.stdout.printf("sync: {virtual_workers: %d, local_steps: %d}\n", s.VirtualWorkers, s.LocalSteps)
	} else if s != nil {
		cmd.stdout.printf("sync: {local_steps: %d}\n", s.LocalSteps)
	}
}
