// Package diag collects what the readers of a dataset report to the user: notes, warnings, unused files and invalid samples.
package diag

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
)

// Note is a message about how files were interpreted. It is public as dataset.Note.
type Note struct {
	Warning bool   `json:"warning,omitempty"` // it describes a probable mistake
	Text    string `json:"text"`
	Skipped int    `json:"skipped,omitempty"` // number of rows skipped for this reason, such as titles and totals
	Topic   string `json:"topic,omitempty"`   // notes of one topic share a line in a summary, which omits the topic "detail"
}

// The topics of notes.
const (
	OnSamples = "samples" // their numbers and classes
	OnColumns = "columns" // their roles and types
	OnReading = "reading" // any other decision of a reader
	OnPrompts = "prompts" // whether they let a model think
	OnWeights = "weights" // the initial ones
	Detail    = "detail"
)

// About returns a copy of the notes in which all but the warnings have a topic: their own, or else the given one.
func About(topic string, notes ...Note) []Note {
	notes = slices.Clone(notes)
	for i, n := range notes {
		if !n.Warning {
			notes[i].Topic = cmp.Or(n.Topic, topic)
		}
	}
	return notes
}

// Summary joins the notes of each topic, in the place of the first. It returns the details separately.
func Summary(notes []Note) (summary, details []Note) {
	for _, n := range notes {
		first := slices.IndexFunc(summary, func(s Note) bool { return s.Topic == n.Topic && s.Warning == n.Warning })
		switch {
		case n.Topic == Detail:
			details = append(details, n)
		case n.Topic == "" || first < 0:
			summary = append(summary, n)
		case n.Topic == OnWeights: // these notes all begin with the name of the job's field
			label, _, _ := strings.Cut(summary[first].Text, ": ")
			summary[first].Text += "; " + strings.TrimPrefix(n.Text, label+": ")
		default:
			summary[first].Text += "; " + n.Text
		}
	}
	return summary, details
}

// Log collects notes.
type Log []Note

// Note adds an informational note.
func (l *Log) Note(format string, args ...any) {
	*l = append(*l, Note{Text: fmt.Sprintf(format, args...)})
}

// NoteOn adds a note with a topic, which a summary keeps apart from the notes of other topics.
func (l *Log) NoteOn(topic, format string, args ...any) {
	*l = append(*l, Note{Topic: topic, Text: fmt.Sprintf(format, args...)})
}

// Detail adds a note that a summary omits.
func (l *Log) Detail(format string, args ...any) {
	*l = append(*l, Note{Topic: Detail, Text: fmt.Sprintf(format, args...)})
}

// Warn adds a note about a probable mistake, on which the user should act.
func (l *Log) Warn(format string, args ...any) {
	*l = append(*l, Note{Warning: true, Text: fmt.Sprintf(format, args...)})
}

// Unused describes files or rows that were left out for the same reason.
type Unused struct {
	Count   int    `json:"count"`
	What    string `json:"what"`    // what they are and why they were left out
	Example string `json:"example"` // name of the first
}

func (u Unused) String() string {
	return fmt.Sprintf("%s (%d, such as %s)", u.What, u.Count, u.Example)
}

// List lists the first 20 names, each truncated, for a message.
func List(names []string) string {
	shown := make([]string, 0, 21)
	for _, name := range names[:min(len(names), 20)] {
		shown = append(shown, Short(name))
	}
	if len(names) > 20 {
		shown = append(shown, fmt.Sprintf("… (%d in all)", len(names)))
	}
	return strings.Join(shown, ", ")
}

// Short truncates a value for a message.
func Short(s string) string { return column.Short([]byte(s)) }

// Failures collects the files or rows that could not be decoded.
type Failures struct {
	Skip   bool     // skip them instead of failing
	Total  int      // number of all files or rows
	Count  int      // number of failures
	Errors []string // the first errors
	Hint   string   // an additional remedy
}

// Add records a failure.
func (b *Failures) Add(err error) {
	if b.Count++; b.Count <= MaxListed {
		b.Errors = append(b.Errors, err.Error())
	}
}

// Listed returns the errors, to be stored with the dataset.
func (b *Failures) Listed() []string {
	if more := b.Count - len(b.Errors); more > 0 {
		return append(slices.Clone(b.Errors), fmt.Sprintf("and %d more", more))
	}
	return b.Errors
}

// Err returns an error that lists the failures, unless they are to be skipped and left, the number of remaining samples, is
// positive.
func (b *Failures) Err(left int) error {
	if b.Count == 0 || b.Skip && left > 0 {
		return nil
	}
	shown, more := b.Errors, ""
	if len(shown) > 10 {
		shown, more = shown[:10], fmt.Sprintf("\n  and %d more", b.Count-10)
	}
	hint := "to skip them, set on_broken: skip" + b.Hint
	if b.Skip {
		hint = "no samples remain"
	}
	return fmt.Errorf("%d of %d samples cannot be decoded (%s):\n  %s%s", b.Count, b.Total, hint, strings.Join(shown, "\n  "), more)
}

// MaxListed is the number of errors that are kept. It bounds memory use if every row is invalid.
const MaxListed = 10_000

// DataName returns what messages call a kind of data, or a dataset that is named after its kind. Jobs and stored data
// call every table csv or text_csv, also one in Parquet, Excel or JSON Lines.
func DataName(kind string) string {
	switch kind {
	case "csv":
		return "table"
	case "text_csv":
		return "text table"
	}
	return kind
}
