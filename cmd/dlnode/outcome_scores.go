package main

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/jsonfile"
)

// closingScores is the dlnode eval with which dlnode train ends. It refers to neither the node nor its task, whose memory it needs.
type closingScores struct {
	evalCommand
	dir, checkpoints string   // of the node
	run              [32]byte // the run fingerprint
}

// begin notes what to score, once a node has its task.
func (c *closingScores) begin(n *node, t *step.Task) {
	c.Main, c.threads = n.Main, n.threads
	c.dir, c.checkpoints, c.run = n.runDir, n.cfg.Checkpoints, t.Trajectory
	if t.Test != nil {
		c.part = "test"
	} else if t.Validation != nil {
		c.part = "validation"
	}
	c.given = func(flag string) bool { return flag == "split" }
	if t.StartsTrained() {
		c.base = t.ForkStart().Model
	}
}

// print prints the stored scores of a finished run that has held-out records, or computes them. The training has succeeded, so no
// failure is more than a warning. digest is the model's SHA-256.
func (c *closingScores) print(ctx context.Context, digest string) {
	if c.part == "" {
		return
	}
	card, err := scorecard.Read(c.dir)
	if err != nil {
		c.stderr.messagef("warning: %v\n", err)
	}
	if card == nil || card.Model != digest {
		if card, err = c.compute(ctx); err != nil {
			c.stderr.messagef("The model is saved, but not scored: %v. To score it:\n  %s\n", cmp.Or(context.Cause(ctx), err), c.command())
			return
		}
		card.Model = digest
		if err := jsonfile.WriteIndented(rundir.Dir(c.dir).Scores(), card, "  "); err != nil {
			c.stderr.messagef("warning: cannot store the scores: %v\n", err)
		}
	}
	if card.Base != "" {
		printCard(c.stderr, card, "tuned")
	} else {
		printCard(c.stderr, card, "model")
	}
}

func (c *closingScores) compute(ctx context.Context) (*scorecard.Card, error) {
	c.stderr.messagef("\nScoring the saved model; Ctrl-C skips this.\n")
	store, err := checkpoint.Open(checkpoint.OS(), c.checkpoints)
	if err != nil {
		return nil, err
	}
	initial := store.Path(c.run, 0)
	if c.base != nil {
		c.against = initial
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(c.threads))
	debug.FreeOSMemory() // of the training
	run, err := c.openSharing(ctx, filepath.Dir(initial), c.base)
	if err != nil {
		return nil, err
	}
	data, err := c.jobData(ctx, run)
	if err != nil {
		return nil, err
	}
	defer dataset.Close(data.Task.Train, data.Task.Test) // only read
	n, err := data.Affordable(ctx, run.Snapshot.Step)
	if err != nil {
		return nil, err
	}
	if n < min(2, data.Data.Len()) {
		return nil, errors.New("that would take long compared with the training")
	}
	c.records = recordCount(n)
	base, err := c.openRival(ctx, run, data)
	if err != nil {
		return nil, err
	}
	s, err := c.score(ctx, run, data, base, n)
	if err != nil {
		return nil, err
	}
	for _, note := range data.Notes {
		s.card.Notes = append(s.card.Notes, noteLine(note))
	}
	if base == nil {
		err = addBaseline(ctx, run, data, s.card)
	}
	return s.card, err
}

// addBaseline adds a comparison with the trivial baseline, for a model that has no base to be compared with. The log has one only for the
// validation set.
func addBaseline(ctx context.Context, run *predict.Run, data *predict.Labeled, card *scorecard.Card) error {
	if card.Split != "test" {
		return nil
	}
	t, params, err := data.Task.WithWeights(run.Snapshot)
	if err != nil {
		return err
	}
	for _, c := range diagnose.Assess(ctx, diagnose.Subject{Task: &t.Task, Params: params, Data: data.Data, Split: card.Split}).Comparisons {
		card.Notes = append(card.Notes, "baseline: "+c.BaselineText())
	}
	return ctx.Err()
}

// command returns the command that computes the scores.
func (c *closingScores) command() string {
	args := []string{"dlnode", "eval", c.checkpoints, "--records", strconv.Itoa(cmp.Or(int(c.records), recipe.SampledRecords))}
	if c.against != "" {
		args = append(args, "--against", c.against)
	}
	return shellText(args)
}
