package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/runlog"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// auditCommand is dlnode audit.
type auditCommand struct {
	recompute
	sample    int
	seed      uint64
	fromStart bool
}

func newAuditCommand(m *Main) *cobra.Command {
	r := &auditCommand{recompute: recompute{Main: m}}
	c := &cobra.Command{
		Use:   "audit RUN",
		Short: "Recompute random steps and compare them with the journals",
		Long: "Choose random steps of a run and check each of them as 'dlnode replay' does. The steps are chosen\n" +
			"among those after the run's oldest checkpoint, or among all with --from-start. The exit code is 1\n" +
			"if a step differs.\n\n" +
			runHelp,
		RunE: untilCtrlC(r.run),
	}
	fl := c.Flags()
	fl.IntVar(&r.sample, "sample", 20, "`number` of steps to check, 0 for all")
	fl.Uint64Var(&r.seed, "seed", 0, "random `seed` for choosing the steps (default random)")
	fl.BoolVar(&r.fromStart, "from-start", false, "choose among all steps; recomputes the run from its start")
	fl.StringVar(&r.checkpoints, "checkpoint", "", "`directory` with the run's checkpoints (default RUN)")
	r.add(c)
	return c
}

func (r *auditCommand) run(ctx context.Context, args []string) (err error) {
	if r.sample < 0 {
		return usage("--sample: %d is not allowed (want at least 1, or 0 for all steps)", r.sample)
	}
	r.dir, r.checkpoints = args[0], cmp.Or(r.checkpoints, args[0])
	for r.seed == 0 {
		r.seed = uint64(rand.Uint32())
	}
	if err := r.open(ctx); err != nil {
		return err
	}
	defer func() { err = r.close(err) }()
	steps, err := r.auditableSteps()
	if err != nil {
		return err
	}
	chosen := chooseSteps(steps, r.sample, r.seed)
	a := auditResult{Seed: r.seed, Recorded: len(steps), Chosen: len(chosen), Agreed: []uint64{}, Differences: []auditDifference{}, Flawed: len(r.log.Flaws)}
	if !r.json {
		r.stdout.printf("checking %d of %d steps (%s), chosen with --seed %d\n", a.Chosen, a.Recorded, stepRange(steps), r.seed)
	}
	if err := r.audit(ctx, chosen, &a); err != nil {
		return err
	}
	if r.json {
		r.stdout.jsonLine(a)
	} else {
		r.stdout.printf("%d of %d steps agree; recomputed %s\n", len(a.Agreed), a.Chosen, ui.Plural(a.Recomputed, "state change"))
		if a.Identical > 0 {
			r.stdout.printf("%s also compared: identical\n", ui.Plural(a.Identical, "checkpoint"))
		}
	}
	if n := len(a.Differences); n > 0 { // the last one has the lowest step
		return exit(codeFailed, fmt.Errorf("step %d differs from what the run recorded; later steps that depend on it were not checked", a.Differences[n-1].Step))
	}
	return r.checkLog()
}

// auditResult is the output of audit --json.
type auditResult struct {
	Seed        uint64            `json:"seed"`
	Recorded    int               `json:"recorded"` // steps to choose from
	Chosen      int               `json:"drawn"`
	Agreed      []uint64          `json:"agreed"`          // chosen steps that agree, ascending
	Recomputed  int               `json:"recomputed"`      // state changes
	Identical   int               `json:"checkpoints_met"` // checkpoints that were reached and are equal
	Differences []auditDifference `json:"differences"`     // the first one after each starting state
	Flawed      int               `json:"flawed_lines"`    // journal lines that were changed after they were written
}

type auditDifference struct {
	From       uint64 `json:"from_step"`            // step of the state that the recomputation started from
	Checkpoint string `json:"checkpoint,omitempty"` // with that state; absent for the initial one
	*runlog.Difference
}

// auditableSteps returns the recorded steps after the oldest checkpoint, or all of them.
func (r *auditCommand) auditableSteps() ([]uint64, error) {
	all := r.log.Steps()
	if len(all) == 0 {
		return nil, exit(codeData, fmt.Errorf("the journals in %s have no steps", r.log.Dir))
	}
	if r.fromStart {
		return all, nil
	}
	oldest := ^uint64(0)
	for _, e := range r.found.Entries {
		if e.Err == nil {
			oldest = min(oldest, e.Manifest.Step)
		}
	}
	steps := slices.DeleteFunc(all, func(s uint64) bool { return s <= oldest })
	if len(steps) == 0 {
		return nil, usage("the run has no steps after its oldest checkpoint: use --from-start to recompute it from its start")
	}
	return steps, nil
}

// chooseSteps chooses n steps, or all of them if n is 0. The result is in ascending order.
func chooseSteps(steps []uint64, n int, seed uint64) []uint64 {
	chosen := slices.Clone(steps)
	if n > 0 && n < len(chosen) {
		rand.New(rand.NewPCG(seed, 0)).Shuffle(len(chosen), func(i, k int) { chosen[i], chosen[k] = chosen[k], chosen[i] })
		chosen = chosen[:n]
	}
	slices.Sort(chosen)
	return chosen
}

// audit checks steps. It recomputes those that start from the same checkpoint together, beginning
// with the last ones.
func (r *auditCommand) audit(ctx context.Context, steps []uint64, a *auditResult) error {
	for len(steps) > 0 {
		last := steps[len(steps)-1]
		b, err := r.baseOf(last)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(steps, func(s uint64) bool { return s > b.step })
		group := steps[i:]
		p, diff, err := r.replay(ctx, b, last, fmt.Sprintf(", %d of %d checked", a.Chosen-len(steps), a.Chosen))
		if err != nil {
			return err
		}
		steps = steps[:i]
		a.Recomputed += p.Compared + p.Unrecorded
		a.Identical += len(p.Identical)
		if diff != nil {
			group = slices.DeleteFunc(slices.Clone(group), func(s uint64) bool { return s >= diff.Step })
			a.Differences = append(a.Differences, auditDifference{b.step, b.path, diff})
		}
		a.Agreed = slices.Concat(group, a.Agreed)
		if r.json {
			continue
		}
		if len(group) > 0 {
			r.stdout.printf("from %s: %s agree\n", b, stepList(group))
		}
		if diff != nil {
			r.stdout.printf("from %s: %s\n", b, strings.Join(diff.Lines, "\n"))
		}
	}
	return nil
}

// stepList lists steps, consecutive ones as a range: "steps 1, 3 to 5".
func stepList(steps []uint64) string {
	var words []string
	for i := 0; i < len(steps); {
		n := 1
		for i+n < len(steps) && steps[i+n] == steps[i]+uint64(n) {
			n++
		}
		word := fmt.Sprint(steps[i])
		if n > 1 {
			word += fmt.Sprintf(" to %d", steps[i+n-1])
		}
		words = append(words, word)
		i += n
	}
	return "steps " + strings.Join(words, ", ")
}
