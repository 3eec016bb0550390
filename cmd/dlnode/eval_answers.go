package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// scoredRecord is a record with what one or two models answered.
type scoredRecord struct {
	Source    string `json:"source"` // the file, the line of a table, or else the sample ID
	Prompt    string `json:"prompt,omitempty"`
	Expected  string `json:"expected"`
	Truncated bool   `json:"truncated,omitempty"` // as in recipe.Mark
	scoredAnswer
	Against *scoredAnswer `json:"against,omitempty"`
}

type scoredAnswer struct {
	Given  string          `json:"given"`
	Cut    bool            `json:"cut,omitempty"`
	Scores map[string]real `json:"scores"`
}

func scoredAnswerOf(s *recipe.Sheet, i int) scoredAnswer {
	mark := s.Marks[i]
	a := scoredAnswer{Given: mark.Given, Cut: mark.Cut, Scores: map[string]real{}}
	for k, m := range s.Measures {
		if !math.IsNaN(mark.Values[k]) {
			a.Scores[m.Name] = real(mark.Values[k])
		}
	}
	return a
}

// addAnswers implements --answers, and --worst for the models that addMistakes does not cover.
func (cmd *evalCommand) addAnswers(ctx context.Context, data *predict.Labeled, s scored, r *evalResult) error {
	sources := sync.OnceValue(func() map[uint64]string { return cmd.sourcesOf(ctx, data) })
	record := func(i int) scoredRecord {
		m, id := s.own.Marks[i], record.IDOf(data.Data.ID(s.samples[i]))
		rec := scoredRecord{
			Source: cmp.Or(sources()[id], fmt.Sprint("sample ", id)), Prompt: m.Input, Expected: m.Expected, Truncated: m.Truncated,
			scoredAnswer: scoredAnswerOf(s.own, i),
		}
		if s.other != nil {
			rec.Against = new(scoredAnswerOf(s.other, i))
		}
		return rec
	}
	if cmd.worst > 0 && needClasses(data) != nil {
		for _, i := range s.own.Worst(cmd.worst) {
			r.WorstAnswers = append(r.WorstAnswers, record(i))
		}
	}
	if cmd.answersFile == "" {
		return nil
	}
	return createNew(cmd.answersFile, func(file io.Writer) error {
		w := bufio.NewWriter(file)
		write := answerWriters[strings.ToLower(filepath.Ext(cmd.answersFile))](w, s.card, data.Task.PredictsTokens())
		for i := range s.samples {
			if err := write(record(i)); err != nil {
				return err
			}
		}
		return w.Flush()
	})
}

// answerWriters has the formats of --answers, by extension. language is set for a language model.
var answerWriters = map[string]func(w io.Writer, card *scorecard.Card, language bool) func(scoredRecord) error{
	".csv": answersAsCSV, ".jsonl": answersAsJSON,
}

// checkAnswersFile checks --answers before the work begins.
func checkAnswersFile(path string) error {
	switch {
	case path == "":
	case answerWriters[strings.ToLower(filepath.Ext(path))] == nil:
		return fmt.Errorf("--answers: %s must end in .csv or .jsonl", path)
	case files.Exists(path):
		return fmt.Errorf("--answers: %s already exists", path)
	}
	return nil
}

func answersAsJSON(w io.Writer, _ *scorecard.Card, _ bool) func(scoredRecord) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return func(r scoredRecord) error { return enc.Encode(r) }
}

// numberLike matches the texts of digits and signs that a spreadsheet may turn into a number, a date or a time, such as 007 and 1-2.
var numberLike = regexp.MustCompile(`^[\s\p{Sc}(.,+-]*\d[\d\s\p{Sc}).,:/%eE+-]*$`)

func answersAsCSV(w io.Writer, card *scorecard.Card, language bool) func(scoredRecord) error {
	const byteOrderMark = "\uFEFF" // without it, Excel does not assume UTF-8
	asText := func(cell string) string {
		if language && numberLike.MatchString(cell) {
			return "'" + cell
		}
		return cell
	}
	begun := false
	return func(r scoredRecord) error {
		header, row := []string{"source", "prompt", "expected"}, []string{r.Source, asText(r.Prompt), asText(r.Expected)}
		add := func(prefix string, a scoredAnswer) {
			header = append(header, prefix+"given")
			row = append(row, asText(a.Given))
			for _, s := range card.Scores {
				cell := ""
				if v, applies := a.Scores[s.Name]; applies {
					cell = fmt.Sprintf("%.6g", float64(v))
				}
				header = append(header, prefix+s.Name)
				row = append(row, cell)
			}
			if language {
				header = append(header, prefix+"cut")
				row = append(row, strconv.FormatBool(a.Cut))
			}
		}
		add("", r.scoredAnswer)
		if r.Against != nil {
			add("against_", *r.Against)
		}
		if language {
			header = append(header, "truncated")
			row = append(row, strconv.FormatBool(r.Truncated))
		}
		text := spreadsheetLine(row)
		if !begun {
			text = byteOrderMark + spreadsheetLine(header) + text
			begun = true
		}
		_, err := io.WriteString(w, text)
		return err
	}
}

func spreadsheetLine(cells []string) string {
	return joinFunc(cells, ",", func(text string) string { return string(appendCell(nil, text)) }) + "\n"
}

// printWorstAnswers prints a paragraph for each record.
func printWorstAnswers(out *printer, all []scoredRecord, card *scorecard.Card) {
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
