// Package guess infers the task from data that comes without a job: the target and features of a table, the input and target of
// NumPy arrays, and a suitable image size.
package guess

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Task is the likely task for a table.
type Task struct {
	Columns []string // name and type of each column, for the user
	Notes   []string // assumptions for the user to check
	Target  string

	IsText bool   // the task is text classification
	Text   string // the text column, if IsText

	Impute bool      // some features have missing values
	Ignore []string  // columns that leak the target
	Images []string  // the image column, if any
	Size   ImageSize // of its images
}

// evidence holds the evidence about a table and the guess that is made from it.
type evidence struct {
	*tabular.Table
	Task
	surveys []column.Survey
	words   []float64 // mean number of words in the first fields of each column
}

func (l *evidence) look(ctx context.Context) (err error) {
	if l.surveys, err = l.SurveyAll(ctx, l.Train); err != nil {
		return err
	}
	l.words = make([]float64, len(l.Header))
	some := l.Train[:min(len(l.Train), 200)]
	return l.Each(ctx, some, func(_ int, fields [][]byte) error {
		for i := range l.words {
			l.words[i] += float64(len(bytes.Fields(fields[i]))) / float64(len(some))
		}
		return nil
	})
}

func (l *evidence) guess(ctx context.Context, path, target string) error {
	text, inputs := -1, 0
	for i, name := range l.Header {
		l.Columns = append(l.Columns, fmt.Sprintf("%s: %s", tabular.ShownName(name), l.describe(i)))
		if l.hasTexts(i) && (text < 0 || l.words[i] > l.words[text]) {
			text = i
		}
		if l.hasValues(i) {
			inputs++
		}
	}
	at := slices.Index(l.Header, target)
	switch {
	case at >= 0 && target != "": // a column can be unnamed
	case target != "":
		return fmt.Errorf("%s: %w", path, field.OneOf("target", target, l.Header...))
	default:
		if at = l.probableTarget(); at < 0 {
			return fmt.Errorf("%s: cannot guess the target column (specify one of %s)", path, diag.List(l.Header))
		}
		l.Notes = append(l.Notes, fmt.Sprintf("Column %s is assumed to be the target", l.Header[at]))
	}
	l.Target = l.Header[at]
	if text >= 0 && text != at && l.hasClasses(at) && (l.words[text] >= sentence || inputs <= 1 && l.words[text] >= phrase) {
		l.IsText, l.Text = true, l.Header[text]
		return nil
	}
	for i := range l.surveys {
		if s := &l.surveys[i]; i != at && s.Missing.N > 0 && s.Missing.N < s.Rows {
			l.Impute = true
		}
	}
	same, err := l.copiesOf(ctx, at)
	for _, i := range same {
		l.Ignore = append(l.Ignore, l.Header[i])
		l.Notes = append(l.Notes, fmt.Sprintf("Column %s duplicates %s, so it would leak the target", l.Header[i], l.Header[at]))
	}
	l.guessImages()
	return err
}

// guessImages selects the first column of image paths whose first image can be read.
func (l *evidence) guessImages() {
	for i, name := range l.Header {
		if name == l.Target || slices.Contains(l.Ignore, name) || !imagefile.IsPath(l.surveys[i].Others.Field) {
			continue
		}
		read := func(row int) ([]byte, error) {
			fields, err := l.Fields(l.Train[row], nil)
			if err != nil {
				return nil, err
			}
			return imagefile.Read(l.ImageDir("", l.Train[row]), fields[i])
		}
		if _, err := read(0); err != nil {
			l.Notes = append(l.Notes, fmt.Sprintf("Column %s contains image paths, but the first image cannot be read: %v", name, err))
			continue
		}
		l.Images, l.Size, l.Columns[i] = []string{name}, Images(len(l.Train), read), tabular.ShownName(name)+": image paths"
		return
	}
}

// copiesOf returns the columns whose values map one-to-one to those of the target, such as yes and no for 1 and 0.
func (l *evidence) copiesOf(ctx context.Context, target int) (same []int, err error) {
	type pair struct{ there, back map[string]string }
	pairs := make([]*pair, len(l.Header))
	for i := range pairs {
		if i != target {
			pairs[i] = &pair{map[string]string{}, map[string]string{}}
		}
	}
	rows := l.Train[:min(len(l.Train), 5000)]
	err = l.Each(ctx, rows, func(_ int, fields [][]byte) error {
		y := string(column.Trim(fields[target]))
		for i, p := range pairs {
			if p == nil {
				continue
			}
			x := string(column.Trim(fields[i]))
			knownY, hasX := p.there[x]
			knownX, hasY := p.back[y]
			if hasX && knownY != y || hasY && knownX != x {
				pairs[i] = nil
				continue
			}
			p.there[x], p.back[y] = y, x
		}
		return nil
	})
	for i, p := range pairs {
		if p != nil && len(p.there) > 1 && 5*len(p.there) <= len(rows) { // otherwise values rarely repeat
			same = append(same, i)
		}
	}
	return same, err
}

// hasTexts reports whether a column contains free text.
func (l *evidence) hasTexts(i int) bool {
	s := &l.surveys[i]
	return s.Kind() == column.Text || s.Kind() == column.Name && l.words[i] >= sentence && 2*len(s.Names()) > s.Rows
}

// hasValues reports whether a column could be a feature or a target.
func (l *evidence) hasValues(i int) bool {
	s := &l.surveys[i]
	switch s.Kind() {
	case column.Number:
		stats := s.Stats(false)
		return stats.Low < stats.High
	case column.Truth, column.Name:
		return len(s.Names())+s.Numbers() > 1 && !l.hasTexts(i)
	}
	return false
}

// hasClasses reports whether a column holds categories or a few integers, such as star ratings.
func (l *evidence) hasClasses(i int) bool {
	s := &l.surveys[i]
	stats := s.Stats(false)
	return s.Kind() != column.Number || s.Parts(false).N == 0 && stats.High-stats.Low < tabular.MaxIntegerClasses
}

// describe returns the type of a column, for the user.
func (l *evidence) describe(i int) string {
	s, text := &l.surveys[i], ""
	kind := s.Kind()
	if l.hasTexts(i) {
		kind = column.Text
	}
	switch kind {
	case column.Nothing:
		return "empty"
	case column.Number:
		text = "numeric"
	case column.Truth:
		text = "boolean"
	case column.Name:
		text = "categorical"
		if s.Numbers() == 0 { // otherwise some, such as 1st, look like numbers, and were not counted
			text = fmt.Sprintf("%d categories", len(s.Names()))
		}
	case column.Date:
		text = "dates"
	case column.Text:
		text = "text"
		if imagefile.IsPath(s.Others.Field) {
			text = fmt.Sprintf("image paths (set pictures: [%s] to load the images)", l.Header[i])
		}
	}
	if s.Missing.N > 0 {
		text += fmt.Sprintf(", %d missing", s.Missing.N)
	}
	return text
}

// probableTarget returns the column with a common target name, or else the last possible target that most rows have a value for,
// or else -1.
func (l *evidence) probableTarget() int {
	for _, usual := range usualTargets {
		for i, name := range l.Header {
			if plainName(name) == plainName(usual) && l.hasValues(i) {
				return i
			}
		}
	}
	for i := len(l.Header) - 1; i >= 0; i-- {
		if s := &l.surveys[i]; 2*s.Missing.N <= s.Rows && l.hasValues(i) && !tabular.IDColumn.MatchString(strings.ToLower(l.Header[i])) {
			return i
		}
	}
	return -1
}

// Table guesses the task for the table at path. If target is empty, it also guesses the target column. It fails if header,
// which says whether t was opened with a header row, is probably wrong.
func Table(ctx context.Context, t *tabular.Table, path string, header bool, target string) (*Task, error) {
	l := &evidence{Table: t}
	if err := l.look(ctx); err != nil {
		return nil, err
	}
	first := l.Header
	if !header {
		fields, err := l.Fields(0, nil)
		if err != nil {
			return nil, err
		}
		first = nil
		for _, f := range fields {
			first = append(first, string(f))
		}
	}
	if isSample(first, l.surveys) == header {
		return nil, errHeader
	}
	return &l.Task, l.guess(ctx, path, target)
}

// errHeader is returned if the first row was read as a header but is a sample, or the reverse.
var errHeader = errors.New("the first row is a sample, not a header (set header: false)")

// isSample reports whether the first row of a table resembles the other rows, and so is not a header: it has a number in each
// numeric column and a known category in each categorical column. Consecutive numbers, such as years, may be column names.
func isSample(first []string, surveys []column.Survey) bool {
	alike, counts, last := 0, 0, 0.0
	for i := range surveys {
		s, b := &surveys[i], column.Trim([]byte(first[i]))
		n, number := column.Parse(b)
		switch s.Kind() {
		case column.Number:
			if !number && !column.IsMissing(b) {
				return false
			}
		case column.Name, column.Truth:
			if s.Names()[string(b)] == nil && !number {
				return false
			}
		case column.Date:
			if _, _, ok := column.ParseDate(b, column.AnyOrder); !ok {
				return false
			}
		default: // empty, or free text
			continue
		}
		alike++
		if v := n.Value(false); number && (counts == 0 || v == last+1) {
			counts, last = counts+1, v
		}
	}
	return alike > 0 && (counts < alike || alike == 1)
}

// A column is free text rather than categorical if its fields have at least sentence words on average, or at least phrase words if
// it is the only possible feature.
const (
	sentence = 6
	phrase   = 2
)

// usualTargets are common names of target columns, the most likely first.
var usualTargets = []string{
	"target", "label", "labels", "y", "outcome", "survived", "species", "diagnosis", "churn", "exited", "attrition", "default",
	"fraud", "is fraud", "sale price", "price", "median house value", "med house val", "medv", "mpg", "sentiment", "class", "category",
	"quality", "income", "charges", "salary", "count", "cnt",
}

// plainName returns a name in lower case, without spaces and separators.
func plainName(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "", ".", "").Replace(name))
}
