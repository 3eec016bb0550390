package recipe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// This file writes the notes below a table of scores.

// baselineNotes describes the baseline of the scores of answers, which rule names, and that of the scores of
// probabilities. A classifier is judged by its probabilities, since even a good one may never predict a rare class.
// Class weights distort them on purpose, and class frequencies are too weak a baseline if a forecast is better.
func (s *Results) baselineNotes(rule string, answers, probabilities []scorecard.Score) []string {
	distorted := slices.ContainsFunc(s.probabilities, func(p *Probabilities) bool { return p.output.weighted })
	byAnswers := distorted || len(probabilities) == 0 || !namesFrequentClasses(rule)
	notes := []string{baselineNote(rule, answers, byAnswers), baselineNote(FrequencyRule, probabilities, !distorted)}
	return slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}

// namesFrequentClasses reports whether the baseline of each output is its most frequent class.
func namesFrequentClasses(rule string) bool {
	isOther := func(part string) bool { return !strings.HasSuffix(part, frequentClassRule) }
	return !slices.ContainsFunc(strings.Split(rule, ", "), isOther)
}

// baselineNote lists the first scores of a baseline. If it judges, it says so if the model doesn't beat the baseline in
// the first score. It names that score if the model does beat the baseline in another one.
func baselineNote(rule string, scores []scorecard.Score, judges bool) string {
	const listed = 3
	var values []string
	var remark, first, scope string
	for _, s := range scores {
		if s.Baseline == nil {
			continue
		}
		if values == nil {
			remark, first = baselineRemark(s), s.Title
		} else if s.Baseline.Verdict == scorecard.Better {
			scope = "in " + first + ", "
		}
		format := "%s %.3g"
		if s.Baseline.Value >= 100 {
			format = "%s %.0f"
		}
		values = append(values, fmt.Sprintf(format, s.Title, s.Baseline.Value))
	}
	if values == nil {
		return ""
	}
	note := fmt.Sprintf("baseline (%s): %s", rule, strings.Join(values[:min(listed, len(values))], ", "))
	if judges && remark != "" {
		note += "; " + scope + remark
	}
	return note
}

// baselineRemark tells a model that does not beat its baseline from one whose lead is uncertain. It returns "" for a clear lead.
func baselineRemark(s scorecard.Score) string {
	const fewest = 6 // with fewer records, even a win on each of them is not significant
	lead := s.Tuned.Value - s.Baseline.Value
	if s.IsError {
		lead = -lead
	}
	switch {
	case s.Baseline.Verdict == scorecard.Better:
		return ""
	case lead <= 0:
		return "the model does not beat it"
	case s.Records < fewest:
		return fmt.Sprintf("the model is ahead, but it takes at least %d held-out records to rule out chance", fewest)
	}
	return "the model is ahead, but that may be chance"
}

// answerCounts counts the answers of one model that are worth a note.
type answerCounts struct{ cut, thinking, calls int }

func countAnswers(records []RecordResult, scored []int) (n answerCounts) {
	for _, i := range scored {
		r := &records[i]
		n.cut += int(binaryValue(r.Cut))
		n.thinking += int(binaryValue(r.Thinking))
		n.calls += int(binaryValue(r.Calls))
	}
	return n
}

// notes describes the counts. Each note begins with prefix, which names the model.
func (c answerCounts) notes(prefix string) (notes []string) {
	add := func(n int, what string) {
		if n == 1 {
			notes = append(notes, fmt.Sprintf("%s1 answer was %s", prefix, what))
		} else if n > 1 {
			notes = append(notes, fmt.Sprintf("%s%d answers were %s", prefix, n, what))
		}
	}
	add(c.cut, fmt.Sprintf("cut at the length limit (twice the expected length plus %d tokens)", AnswerLimit(0)))
	add(c.thinking, "scored as empty for stopping inside <think>")
	add(c.calls, "given as a tool call where none is expected")
	return notes
}

// recordNotes returns the notes that apply to both models.
func recordNotes(c *scorecard.Card) (notes []string) {
	if c.Documents > 0 {
		notes = append(notes, fmt.Sprintf("documents searched for each query: %d", c.Documents))
	}
	if c.Unequal > 0 {
		notes = append(notes, fmt.Sprintf("records that are not scored, because the models read different entities in them: %d", c.Unequal))
	}
	if c.Truncated > 0 {
		notes = append(notes, fmt.Sprintf("chats that are not scored, because sequence_length cuts their expected answer: %d", c.Truncated))
	}
	return notes
}

// entityNotes describes the entities of one model that a comparison counts separately, as in scorecard.Excluded.
func entityNotes(prefix string, untagged, unjudged int) (notes []string) {
	if untagged > 0 {
		notes = append(notes, fmt.Sprintf("%sentities that count as missed, because it has no tags for their types: %d", prefix, untagged))
	}
	if unjudged > 0 {
		notes = append(notes, fmt.Sprintf("%sentities that it finds and that are not scored, because no record has their types: %d", prefix, unjudged))
	}
	return notes
}
