package evaluate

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

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ScoredRecord is a record with what one or two models answered.
type ScoredRecord struct {
	Source    string `json:"source"` // the file, the line of a table, or else the sample ID
	Prompt    string `json:"prompt,omitempty"`
	Expected  string `json:"expected"`
	Truncated bool   `json:"truncated,omitempty"` // the sample lacks the end of the expected answer
	ScoredAnswer
	Against *ScoredAnswer `json:"against,omitempty"`
}

// A ScoredAnswer is what one model answered.
type ScoredAnswer struct {
	Given  string               `json:"given"`
	Cut    bool                 `json:"cut,omitempty"`
	Scores map[string]cell.Real `json:"scores"`
}

func answerOf(s *recipe.Results, i int) ScoredAnswer {
	result := s.Records[i]
	a := ScoredAnswer{Given: result.Given, Cut: result.Cut, Scores: map[string]cell.Real{}}
	for k, m := range s.Measures {
		if !math.IsNaN(result.Values[k]) {
			a.Scores[m.Name] = cell.Real(result.Values[k])
		}
	}
	return a
}

// origins holds where each record comes from, and its fields in the numeric target columns. Both are by record ID.
type origins struct {
	names   map[uint64]string
	columns []string
	fields  map[uint64][]string // nil unless the records are the rows of a table
}

// readOrigins returns the origins of the records, or nil if the result lists no answers.
func (e *evaluation) readOrigins(ctx context.Context) *origins {
	if !e.Answers && !e.listsWorstAnswers() {
		return nil
	}
	o := &origins{}
	for _, c := range e.set.data.Info().Preprocess.TargetColumns() {
		o.columns = append(o.columns, c.Name)
	}
	o.names, o.fields = e.sources(ctx, o.columns)
	return o
}

// fillExpected sets the expected numbers of the results of a regression output.
func (m model) fillExpected(ctx context.Context, results *recipe.Results) error {
	i := 0
	return m.Samples(ctx, func(_, label []float32) {
		written := map[string]string{}
		for k, field := range m.origins.fields[m.data.ID(m.samples[i])] {
			written[m.origins.columns[k]] = field
		}
		results.Records[i].Expected = m.output.Numbers(label, written)
		i++
	})
}

// addAnswers adds the scored records to the result: all, the worst, or none.
func (e *evaluation) addAnswers(s scored, known *origins) {
	var worst []int
	if e.listsWorstAnswers() {
		worst = s.own.Worst(e.Worst)
	}
	if !e.Answers && len(worst) == 0 {
		return
	}
	sources := make([]string, len(s.samples))
	for i, sample := range s.samples {
		id := record.IDOf(e.set.data.ID(sample))
		sources[i] = cmp.Or(known.names[id], fmt.Sprint("sample ", id))
	}
	for _, i := range worst {
		e.result.WorstAnswers = append(e.result.WorstAnswers, s.record(i, sources[i]))
	}
	e.result.Answers = func(yield func(ScoredRecord) bool) {
		for i, source := range sources {
			if !yield(s.record(i, source)) {
				return
			}
		}
	}
}

func (s scored) record(i int, source string) ScoredRecord {
	own := s.own.Records[i]
	r := ScoredRecord{Source: source, Prompt: own.Input, Expected: own.Expected, Truncated: own.Truncated, ScoredAnswer: answerOf(s.own, i)}
	if s.against != nil {
		r.Against = new(answerOf(s.against, i))
	}
	return r
}

// answerWriters has a writer for each file extension of --answers. measures names the scores of a record, and language
// is set for a language model.
var answerWriters = map[string]func(w io.Writer, measures []string, language bool) func(ScoredRecord) error{
	".csv": answersAsCSV, ".jsonl": answersAsJSON,
}

// CheckAnswersFile returns an error unless a path has a format of [Result.WriteAnswers], and does not exist.
func CheckAnswersFile(path string) error {
	switch {
	case answerWriters[strings.ToLower(filepath.Ext(path))] == nil:
		return fmt.Errorf("%s must end in .csv or .jsonl", path)
	case files.Exists(path):
		return fmt.Errorf("%s already exists", path)
	}
	return nil
}

// WriteAnswers writes the Answers in the format of a path that has passed [CheckAnswersFile].
func (r *Result) WriteAnswers(file io.Writer, path string) error {
	w := bufio.NewWriter(file)
	write := answerWriters[strings.ToLower(filepath.Ext(path))](w, r.measures, r.Language)
	for record := range r.Answers {
		if err := write(record); err != nil {
			return err
		}
	}
	return w.Flush()
}

func answersAsJSON(w io.Writer, _ []string, _ bool) func(ScoredRecord) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return func(r ScoredRecord) error { return enc.Encode(r) }
}

// numberLike matches the texts of digits and signs that a spreadsheet may turn into a number, a date or a time, such as 007 and 1-2.
var numberLike = regexp.MustCompile(`^[\s\p{Sc}(.,+-]*\d[\d\s\p{Sc}).,:/%eE+-]*$`)

func answersAsCSV(w io.Writer, measures []string, language bool) func(ScoredRecord) error {
	const byteOrderMark = "\uFEFF" // without it, Excel does not assume UTF-8
	asText := func(text string) string {
		if language && numberLike.MatchString(text) {
			return "'" + text
		}
		return text
	}
	begun := false
	return func(r ScoredRecord) error {
		header, row := []string{"source", "prompt", "expected"}, []string{r.Source, asText(r.Prompt), asText(r.Expected)}
		add := func(prefix string, a ScoredAnswer) {
			header = append(header, prefix+"given")
			row = append(row, asText(a.Given))
			for _, name := range measures {
				text := ""
				if v, applies := a.Scores[name]; applies {
					text = fmt.Sprintf("%.6g", float64(v))
				}
				header = append(header, prefix+name)
				row = append(row, text)
			}
			if language {
				header = append(header, prefix+"cut")
				row = append(row, strconv.FormatBool(a.Cut))
			}
		}
		add("", r.ScoredAnswer)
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
	var line []byte
	for _, text := range cells {
		line = append(cell.AppendCell(line, text), ',')
	}
	return strings.TrimSuffix(string(line), ",") + "\n"
}
