package column

import "fmt"

// WarningKind says what is doubtful about a field.
type WarningKind uint8

// The kinds of warnings.
const (
	UnseenCategory WarningKind = iota // no training row had the category
	OutOfRange                        // the number is far outside the range of the training rows
	TruncatedText                     // the text is longer than the model's sequences
	UnknownWords                      // no word of the text is in the vocabulary, or a large part of it becomes unknown tokens
	AmbiguousValue                    // the training rows did not show the decimal separator or the order of day and month
	MissingValue                      // the field is missing and was imputed, although training imputed nothing in its column
	SpecialToken                      // the text spells a special token of the tokenizer
	AlteredID                         // the ID has lost digits, or has another form than all IDs of the training rows
	EmptyColumn                       // none of many rows has a value, unlike the training rows
	SmallerScale                      // the numbers of many rows are far smaller than those of the training rows
	TruncatedList                     // the list has more IDs than the model reads
)

// Warning describes a field that was encoded, but for which the model's prediction may be wrong.
type Warning struct {
	Kind   WarningKind
	Column string // empty for a text that is not part of a row
	Value  string // the field, truncated for messages
	Text   string // what is doubtful about the value, and how it was encoded
}

// String returns the text with the name of the column.
func (w Warning) String() string {
	if w.Column == "" {
		return w.Text
	}
	return fmt.Sprintf("column %s: %s", w.Column, w.Text)
}

// Range summarizes the values of a numeric column in the training rows, in the column's own units.
type Range struct {
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
	Median float64 `json:"median"` // estimated from a subset of the rows if the table is large

	Missing bool `json:"missing,omitempty"` // some values were missing and were imputed
}

// Far reports whether the distance of v from the range exceeds the width of the range.
func (r *Range) Far(v float64) bool {
	width := r.High - r.Low
	return v < r.Low-width || v > r.High+width
}
