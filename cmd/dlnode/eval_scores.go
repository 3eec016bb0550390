package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/recipe"
)

// recordCount is the value of --records.
type recordCount int

func (*recordCount) Type() string     { return "number" }
func (c *recordCount) String() string { return strconv.Itoa(int(*c)) }

func (c *recordCount) Set(text string) error {
	n, err := strconv.Atoi(text)
	if text == "all" {
		n = math.MaxInt
	} else if err != nil || n < 0 {
		return errors.New("want a number of at least 0, or all")
	}
	*c = recordCount(n)
	return nil
}

// recordsToScore returns the limit on the number of records. Scoring takes a second pass over them. Except for chats, entities and
// embeddings the metrics tell the same, so it is done only for a flag that needs it.
func (cmd *evalCommand) recordsToScore(data *predict.Labeled) int {
	switch o := data.Task.Outputs()[0]; {
	case cmd.given("records"):
		return int(cmd.records)
	case o.Kind == recipe.Chat, o.Kind == recipe.Entities, recipe.Embeds(o.Kind), cmd.json, cmd.against != "", cmd.answersFile != "", cmd.worst > 0 && needClasses(data) != nil:
		return data.ScoredRecords()
	}
	return 0
}

// addScores adds the scores and the answers to a result. other may be nil.
func (cmd *evalCommand) addScores(ctx context.Context, run *predict.Run, data *predict.Labeled, other *rival, r *evalResult) error {
	n := cmd.recordsToScore(data)
	if n == 0 {
		return nil
	}
	s, err := cmd.score(ctx, run, data, other, n)
	asked := cmd.given("records") || cmd.against != "" || cmd.answersFile != "" || cmd.worst > 0
	if err != nil && !asked && ctx.Err() == nil {
		cmd.notef("warning: cannot compute the scores: %v", err)
		return nil
	}
	if err != nil {
		return exit(codeData, err)
	}
	r.Card, r.Scores = s.card, map[string]float64{}
	for _, score := range s.card.Scores {
		r.Scores[score.Name] = score.Tuned.Value
	}
	return cmd.addAnswers(ctx, data, s, r)
}

// scored holds the marks of one or two models.
type scored struct {
	samples    []int         // indices in the data of the first model
	own, other *recipe.Sheet // other is nil without a rival
	card       *scorecard.Card
}

// score scores a model on at most n records. other may be nil.
func (cmd *evalCommand) score(ctx context.Context, run *predict.Run, data *predict.Labeled, other *rival, n int) (s scored, err error) {
	if s.samples, err = data.Sample(ctx, n); err != nil {
		return s, err
	}
	if s.own, err = cmd.sheetOf(ctx, "model", run, data, s.samples); err != nil {
		return s, err
	}
	base := ""
	if other != nil {
		base = other.name
		var samples []int
		for _, i := range s.samples {
			samples = append(samples, other.indices[i])
		}
		if s.other, err = cmd.sheetOf(ctx, base, other.run, other.data, samples); err != nil {
			return s, err
		}
		s.other.Model = base
		if !slices.Equal(s.own.Measures, s.other.Measures) {
			return s, inference.Incompatible(fmt.Errorf("the models have different tasks: one is scored by %s, and the other by %s", titlesOf(s.own), titlesOf(s.other)))
		}
	}
	s.card = s.own.Card(s.other)
	s.card.Base, s.card.Of = base, data.Data.Len()
	if cmd.on == "" {
		s.card.Split = cmd.part
	}
	return s, nil
}

func titlesOf(s *recipe.Sheet) string {
	return joinFunc(s.Measures, " and ", func(m recipe.Measure) string { return m.Title })
}

// sheetOf is Run.Score with progress, and with the time that generating took.
func (cmd *evalCommand) sheetOf(ctx context.Context, name string, run *predict.Run, data *predict.Labeled, samples []int) (*recipe.Sheet, error) {
	debug.FreeOSMemory() // the buffers of the pass before, beside which the KV cache may not fit
	began := time.Now()
	data.Progress = cmd.lateProgress()
	sheet, err := run.Score(ctx, data, samples)
	if err == nil && data.Task.Outputs()[0].Kind == recipe.Chat {
		cmd.stderr.messagef("%s: generated the answers in %s\n", name, took(time.Since(began)))
	}
	return sheet, err
}

// lateProgress returns a function that shows progress once the work turns out to take a while.
func (m *Main) lateProgress() func(dataset.Progress) {
	began, quiet := time.Now(), 5*time.Second
	if m.stderr.interactive() {
		quiet = time.Second / 2
	}
	return func(p dataset.Progress) {
		if time.Since(began) > quiet {
			m.meter.show(p)
		}
	}
}

// printCard prints scores as a table. model is the heading of the column of the model.
func printCard(out *printer, c *scorecard.Card, model string) {
	records := ui.Plural(c.Of, strings.TrimSpace(c.Split+" record"))
	if c.Records < c.Of {
		records = fmt.Sprintf("%d of %s", c.Records, records)
	}
	out.printf("\nScores on %s, with 95 %% intervals:\n", records)
	t := table{{"", model}}
	if c.Base != "" {
		t = table{{"", c.Base, model, "difference"}}
	}
	for _, s := range c.Scores {
		if s.Records < c.Records {
			s.Title += fmt.Sprintf(" (of %d)", s.Records)
		}
		digits := decimalsFor(s.Tuned)
		text := func(e scorecard.Estimate) string {
			return fmt.Sprintf("%.*f (%.*f-%.*f)", digits, e.Value, digits, e.Low, digits, e.High)
		}
		if s.Base == nil || s.Difference == nil {
			t.add(s.Title, text(s.Tuned))
		} else {
			t.add(s.Title, text(*s.Base), text(s.Tuned), fmt.Sprintf("%+.*f %s", digits, s.Difference.Value, s.Verdict))
		}
	}
	if len(c.Scores) > 0 {
		out.table(t)
	}
	out.lines(c.Notes...)
}

// decimalsFor returns 3, unless the numbers of an estimate are much larger or smaller than 1.
func decimalsFor(e scorecard.Estimate) int {
	if e.High <= 0 || e.High >= 0.01 && e.High < 10 {
		return 3
	}
	return max(0, 2-int(math.Floor(math.Log10(e.High))))
}
