package main

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// evaluation returns a request that prints its progress.
func (m *Main) evaluation() evaluate.Request {
	return evaluate.Request{Loader: m.loader(), Progress: m.showPass, Generated: func(g evaluate.Generated) {
		copied := ""
		if g.Copied > 0 {
			copied = fmt.Sprintf(", %d of them on other machines", g.Copied)
		}
		m.stderr.messagef("generated %s in %s%s\n", ui.Plural(g.Answers, "answer"), took(g.Took), copied)
	}}
}

// showPass shows the progress of a pass over the records, once the pass turns out to be slow.
func (m *Main) showPass(p evaluate.Progress) {
	quiet := 5 * time.Second
	if m.stderr.interactive() {
		quiet = time.Second / 2
	}
	if p.Elapsed > quiet {
		m.meter.showWithETA(p.Progress, p.Left)
	}
}

// printCard prints scores as a table. model is the heading of the column of the model.
func printCard(out *printer, c *scorecard.Card, model string) {
	records := ui.Plural(c.Of, strings.TrimSpace(c.Split+" record"))
	if c.Records < c.Of {
		records = fmt.Sprintf("%d of %s", c.Records, records)
	}
	if len(c.WeightedScores) > 0 {
		records += " with their sample weights"
	}
	out.printf("\nScores on %s, with 95 %% intervals:\n", records)
	t := table{{"", model}}
	if c.Base != "" {
		t = table{{"", c.Base, model, "difference"}}
	}
	for _, s := range c.Shown() {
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
			t.add(s.Title, text(*s.Base), text(s.Tuned), fmt.Sprintf("%+.*f %s", digits, s.Difference.Value, cmp.Or(s.Conclusion, s.Verdict)))
		}
	}
	if len(c.Shown()) > 0 {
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

// printWorstAnswers prints a paragraph for each record.
func printWorstAnswers(out *printer, all []evaluate.ScoredRecord, card *scorecard.Card) {
	if len(all) > 0 {
		out.lines("", "Worst answers:")
	}
	for _, r := range all {
		var scores []string
		for _, s := range card.Scores {
			if v, applies := r.Scores[s.Name]; applies {
				scores = append(scores, fmt.Sprintf("%s %.4g", s.Name, float64(v)))
			}
		}
		t := table{{"source", r.Source}}
		add := func(name, text string) { t.add(name, shortened(strings.ReplaceAll(text, "\n", `\n`), 3*maxShown)) }
		if r.Prompt != "" {
			add("prompt", r.Prompt)
		}
		if r.Expected+r.Given != "" {
			add("expected", r.Expected)
			add("given", r.Given)
			if r.Against != nil {
				add(card.Base, r.Against.Given)
			}
		}
		t.add("scores", strings.Join(scores, ", "))
		out.lines("")
		out.table(t)
	}
}

// shortened returns at most n characters of a text.
func shortened(text string, n int) string {
	if all := []rune(text); len(all) > n {
		return string(all[:n-1]) + "…"
	}
	return text
}
