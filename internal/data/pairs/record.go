// Package pairs reads the records on which an embedding model is trained: a query with its right documents and optional negatives, or
// two texts with a score. It finds their columns, and works out which documents answer which query.
package pairs

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/pyliteral"
	"github.com/dlnode/dlnode/internal/data/schema"
)

// Columns names the columns of the records.
type Columns struct {
	Query, Document string
	Negatives       []string
	Score           string // "" unless the pairs are scored
}

// Names returns the columns in the order of the fields.
func (c Columns) Names() []string {
	names := append([]string{c.Query, c.Document}, c.Negatives...)
	if c.Score != "" {
		names = append(names, c.Score)
	}
	return names
}

// Account records the roles of the columns in usage.
func (c Columns) Account(usage *schema.Usage) {
	if c.Score != "" {
		usage.Assign(schema.Input, c.Query, c.Document)
		usage.Assign(schema.Target, c.Score)
		return
	}
	usage.Assign("query", c.Query)
	usage.Assign("document", c.Document)
	usage.Assign("negatives", c.Negatives...)
	usage.Enter(c.Document, func(key string) bool { return strings.EqualFold(key, "text") || strings.EqualFold(key, "title") })
}

// A Record is a row of a table. It has at least one positive, and no empty text.
type Record struct {
	Query                string
	Positives, Negatives []string
	Score                float64
}

// Texts returns the query and the first documents, up to a limit. The positives come first, and leave the negatives up to half of the room.
func (r Record) Texts(documents int) []string {
	positives := min(len(r.Positives), documents-min(len(r.Negatives), documents/2))
	all := slices.Concat([]string{r.Query}, r.Positives[:positives], r.Negatives)
	return all[:min(len(all), 1+documents)]
}

// A Reader reads the rows of a table whose fields are JSON. It is safe for concurrent use.
type Reader struct {
	names  []string // as in Columns.Names
	places []int
	scored bool
}

// In returns the reader for a table with a header. It fails if a column is missing.
func (c Columns) In(header []string) (*Reader, error) {
	places, err := match.Columns(header, false, c.Names()...)
	return &Reader{c.Names(), places, c.Score != ""}, err
}

// Read returns the record of a row.
func (r *Reader) Read(fields [][]byte) (record Record, err error) {
	for i, at := range r.places {
		if err := r.readField(&record, i, fields[at]); err != nil {
			return Record{}, fmt.Errorf("column %s: %w", r.names[i], err)
		}
	}
	return record, nil
}

// readField adds the field of the column names[i] to a record.
func (r *Reader) readField(record *Record, i int, field []byte) error {
	texts, err := textsOf(field)
	switch {
	case err != nil:
	case i >= 2 && !r.scored:
		record.Negatives = append(record.Negatives, texts...)
	case len(texts) == 0:
		return column.ErrMissing
	case len(texts) > 1 && (i == 0 || r.scored):
		return fmt.Errorf("expected one value, got a list of %d", len(texts))
	case i == 0:
		record.Query = texts[0]
	case i == 1:
		record.Positives = texts
	default:
		record.Score, err = scoreOf(texts[0])
	}
	return err
}

// printedList matches a list of strings in JSON, or as Python prints it.
var printedList = regexp.MustCompile(`(?s)^\[['"].*['"]\]$`)

// textsOf returns the texts in a JSON value: a text, a passage with the keys text and optionally title, or a list of those. The list may
// itself be written in a string, as in a cell of a CSV file.
func textsOf(field []byte) (texts []string, err error) {
	switch {
	case len(field) == 0 || string(field) == "null":
		return nil, nil
	case field[0] == '[':
		var items []json.RawMessage
		err := json.Unmarshal(field, &items)
		for i := 0; i < len(items) && err == nil; i++ {
			var some []string
			some, err = textsOf(items[i])
			texts = append(texts, some...)
		}
		return texts, err
	case field[0] == '{':
		var passage struct{ Title, Text string }
		if json.Unmarshal(field, &passage) != nil || passage.Text == "" {
			return nil, fmt.Errorf("the object %s has no text under the key text", diag.Short(string(field)))
		}
		return []string{strings.TrimSpace(passage.Title + " " + passage.Text)}, nil
	case field[0] != '"':
		return []string{string(field)}, nil
	}
	var s string
	err = json.Unmarshal(field, &s)
	s = text.UnixLines(strings.TrimSpace(s))
	switch {
	case s == "" || s == "[]":
		return nil, err
	case !printedList.MatchString(s):
		return []string{s}, nil
	case json.Valid([]byte(s)):
		return textsOf([]byte(s))
	}
	if list := pyliteral.ToJSON(s); json.Valid(list) {
		return textsOf(list)
	}
	return []string{s}, nil
}

// scoreOf reads a number or a Boolean. Scores are small, so a single comma is the decimal separator.
func scoreOf(s string) (float64, error) {
	_, truth := column.ParseTruth([]byte(s))
	v, _, err := (&column.Reading{Comma: strings.Contains(s, ","), Truth: truth, Unit: "%"}).Number([]byte(s))
	return v, err
}
