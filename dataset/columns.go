package dataset

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Columns is the fitted preprocessing of a table. It converts a row to the input vector x: the pixels of each image column, the token
// IDs of each text column, then one value per numeric column and a one-hot vector per categorical column.
type Columns struct {
	Columns []Column `json:"columns"`
	Targets []Column `json:"targets,omitempty"` // regression targets or a multi-label target; empty for classification and with numerics version 2

	Pictures []PictureColumn `json:"pictures,omitempty"` // image columns, whose values come first in x

	Texts     []string        `json:"texts,omitempty"`     // text columns
	Tokenizer *text.Tokenizer `json:"tokenizer,omitempty"` // of all text columns

	Impute bool `json:"-"` // set by [Preprocessing.Imputing]
}

// Column is the preprocessing of one feature. Several features can have the same Name, such as the parts of a date.
type Column struct {
	Name   string          `json:"name"`
	Names  []string        `json:"names,omitempty"` // categories, sorted, or the labels of a multi-label target; empty for a numeric column
	Center float64         `json:"center"`          // x = (value − Center) / Scale
	Scale  float64         `json:"scale"`
	Read   *column.Reading `json:"read,omitempty"` // how fields are parsed; nil selects the rules of numerics version 2
	Seen   *column.Range   `json:"seen,omitempty"` // values of a numeric feature in the training rows; nil before numerics version 4
}

// Len returns the length of x.
func (c *Columns) Len() int {
	n := c.imagesLen() + c.textsLen()
	for _, col := range c.Columns {
		n += max(1, len(col.Names))
	}
	return n
}

// Encode fills x, of length [Columns.Len], from a row. field returns the row's value in the named column. Image paths are relative
// to the working directory.
func (c *Columns) Encode(field func(name string) string, x []float32) error {
	t := c.transform()
	var fields [][]byte
	var places []int
	for i, name := range t.Names() {
		fields, places = append(fields, []byte(field(name))), append(places, i)
	}
	return t.Encoder(places, &imagefile.Budget{}).Encode(context.Background(), "", fields, x, nil)
}

// transform converts c to the form that rows are encoded with.
func (c *Columns) transform() *tabular.Transform {
	feature := func(c Column) tabular.Column { return tabular.Column(c) }
	image := func(c PictureColumn) tabular.ImageColumn { return tabular.ImageColumn(c) }
	return &tabular.Transform{Columns: mapped(c.Columns, feature), Targets: mapped(c.Targets, feature), Images: mapped(c.Pictures, image),
		Texts: c.Texts, Tokenizer: c.Tokenizer, Impute: c.Impute}
}

// columnsOf is the inverse of transform.
func columnsOf(t *tabular.Transform) *Columns {
	feature := func(c tabular.Column) Column { return Column(c) }
	image := func(c tabular.ImageColumn) PictureColumn { return PictureColumn(c) }
	return &Columns{Columns: mapped(t.Columns, feature), Targets: mapped(t.Targets, feature), Pictures: mapped(t.Images, image), Texts: t.Texts, Tokenizer: t.Tokenizer}
}

// mapped applies f to each element. It returns nil for an empty slice.
func mapped[A, B any](from []A, f func(A) B) (to []B) {
	to = slices.Grow(to, len(from))
	for _, a := range from {
		to = append(to, f(a))
	}
	return to
}

func (c *Columns) validate() error {
	if len(c.Columns)+len(c.Pictures)+len(c.Texts) == 0 {
		return errors.New("no columns")
	}
	if (len(c.Texts) > 0) != (c.Tokenizer != nil) {
		return errors.New("texts and tokenizer must be set together")
	}
	if c.Tokenizer != nil {
		if err := c.Tokenizer.Ready(); err != nil {
			return err
		}
	}
	for _, p := range c.Pictures {
		if err := p.Steps.Validate(); err != nil {
			return fmt.Errorf("column %s: %w", diag.Short(p.Name), err)
		}
	}
	return validateColumns(slices.Concat(c.Columns, c.Targets))
}

func validateColumns(all []Column) error {
	for _, col := range all {
		finite := math.Abs(col.Center) <= math.MaxFloat64 && math.Abs(col.Scale) <= math.MaxFloat64
		if len(col.Names) == 0 && !(finite && col.Scale != 0) || !slices.IsSorted(col.Names) && !col.multiLabel() {
			return fmt.Errorf("column %s: invalid preprocessing (center %v, scale %v, %d categories)", diag.Short(col.Name), col.Center, col.Scale, len(col.Names))
		}
		if col.Read != nil {
			if err := col.Read.Validate(); err != nil {
				return fmt.Errorf("column %s: %w", diag.Short(col.Name), err)
			}
		}
	}
	return nil
}

// PictureColumn is the preprocessing of a table column that contains image paths.
type PictureColumn struct {
	Name  string        `json:"name"`
	Steps picture.Steps `json:"steps"`
}

// inputs returns the shape of x and its parts. Without images and texts, x is a single input.
func (c *Columns) inputs() (shape []int, parts []Part) {
	for _, p := range c.Pictures {
		parts = append(parts, Part{tabular.InputName(p.Name), []int{p.Steps.Height, p.Steps.Width, p.Steps.Channels()}})
	}
	for _, name := range c.sequences() {
		parts = append(parts, Part{tabular.InputName(name), []int{c.Tokenizer.MaxLen}})
	}
	if len(parts) == 0 {
		return []int{c.Len()}, nil
	}
	if n := c.Len() - c.imagesLen() - c.textsLen(); n > 0 {
		parts = append(parts, Part{tabular.InputTable, []int{n}})
	}
	if len(parts) == 1 {
		return parts[0].Shape, parts
	}
	return []int{c.Len()}, parts
}

// imagesLen returns the number of image values, which come first in x.
func (c *Columns) imagesLen() (n int) {
	for _, p := range c.Pictures {
		n += p.Steps.Len()
	}
	return n
}

func (c *Columns) pictureNames() []string {
	return mapped(c.Pictures, func(p PictureColumn) string { return p.Name })
}

// textsLen returns the number of token IDs, which follow the images in x.
func (c *Columns) textsLen() int {
	if c.Tokenizer == nil {
		return 0
	}
	return len(c.sequences()) * c.Tokenizer.MaxLen
}

// sequences returns the text columns that begin a sequence of token IDs. A published model reads two columns as one sequence.
func (c *Columns) sequences() []string {
	return (&tabular.Transform{Texts: c.Texts, Tokenizer: c.Tokenizer}).Sequences()
}

func (c *Column) multiLabel() bool { return (*tabular.Column)(c).MultiLabel() }

// ColumnNamed returns the index of a column in a header, or -1. Without an exact match, case and whitespace are ignored, provided that
// the match is unique.
func ColumnNamed(header []string, name string) int { return match.Column(header, name) }

// Input returns a human-readable description of how the column is encoded.
func (c *Column) Input() string {
	if len(c.Names) > 0 {
		shown := slices.Clone(c.Names[:min(len(c.Names), 8)])
		if shown[0] == "" {
			shown[0] = "(missing)"
		}
		return fmt.Sprintf("one-hot, %d categories: %s", len(c.Names), strings.Join(shown, ", "))
	}
	value := "value"
	switch r := c.Read; {
	case r == nil:
	case r.Absent:
		return "1 if missing, else 0"
	case r.Truth:
		value = "1 for yes, 0 for no"
	case r.Date != "":
		value = r.Date
	}
	return fmt.Sprintf("(%s - %.6g) / %.6g", value, c.Center, c.Scale)
}

// PredictsAmounts reports whether any regression target is not boolean.
func (c *Columns) PredictsAmounts() bool {
	return slices.ContainsFunc(c.Targets, func(t Column) bool { return t.Read == nil || !t.Read.Truth && !t.multiLabel() })
}

// PredictsAmount reports whether the named target is normalized, in which case its predictions are neither class IDs nor
// probabilities.
func (c *Columns) PredictsAmount(name string) bool {
	return slices.ContainsFunc(c.Targets, func(t Column) bool { return t.Name == name && (t.Center != 0 || t.Scale != 1) })
}

// maxListedColumns is the number of columns of each type that a summary lists.
const maxListedColumns = 50

// summary describes how the columns are read, with one line per column type.
func (c *Columns) summary() (lines []string) {
	var kinds []string
	columns := map[string][]string{}
	for i := range c.Columns {
		kind, name := c.Columns[i].kind()
		if !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
		if list := columns[kind]; !slices.Contains(list[max(0, len(list)-1):], name) { // a date is several features
			columns[kind] = append(list, name)
		}
	}
	if len(c.Pictures) > 0 {
		kinds = append(kinds, "image")
		for _, p := range c.Pictures {
			columns["image"] = append(columns["image"], fmt.Sprintf("%s (%d×%d pixels, %s)", p.Name, p.Steps.Height, p.Steps.Width, p.Steps.Color))
		}
	}
	if len(c.Texts) > 0 {
		kinds, columns["text"] = append(kinds, "text"), c.Texts
	}
	for _, kind := range kinds {
		list := columns[kind]
		line := fmt.Sprintf("%s columns: %s", kind, strings.Join(list[:min(len(list), maxListedColumns)], ", "))
		if n := len(list) - maxListedColumns; n > 0 {
			line += fmt.Sprintf(" and %d others", n)
		}
		lines = append(lines, line)
	}
	return lines
}

// kind returns the type of the column, and its name with details worth checking.
func (c *Column) kind() (kind, name string) {
	switch r := c.Read; {
	case len(c.Names) > 0:
		n, missing := len(c.Names), ""
		if c.Names[0] == "" {
			n, missing = n-1, " or missing"
		}
		return "categorical", fmt.Sprintf("%s (%d%s)", c.Name, n, missing)
	case r == nil:
	case r.Absent:
		return "missing-value indicator", c.Name
	case r.Truth:
		return "boolean", c.Name
	case r.Date != "":
		return "date", c.Name
	case r.Comma && !r.Open:
		return "numeric (decimal comma)", c.Name
	}
	return "numeric", c.Name
}

// Cell is a field of a table row, reconstructed from the model's input.
type Cell struct {
	Column string
	Value  string // empty if the value is missing or is an unseen category
}

// Cells is the inverse of [Columns.Encode]: it reconstructs the fields of a row from x. Image columns are omitted.
func (c *Columns) Cells(x []float32) (all []Cell) {
	x = x[c.imagesLen():]
	for _, name := range c.sequences() {
		if ids := tokenIDs(x[:c.Tokenizer.MaxLen]); c.Tokenizer.Joins(len(c.Texts)) {
			first, second := c.Tokenizer.DecodePair(ids)
			all = append(all, Cell{name, first}, Cell{c.Texts[1], second})
		} else {
			all = append(all, Cell{name, c.Tokenizer.Decode(ids)})
		}
		x = x[c.Tokenizer.MaxLen:]
	}
	places := map[string]int{}
	for i := range c.Columns {
		col := &c.Columns[i]
		n := max(1, len(col.Names))
		value, absent := col.field(x[:n])
		x = x[n:]
		place, twice := places[col.Name]
		switch {
		case !twice:
			places[col.Name] = len(all)
			all = append(all, Cell{col.Name, value})
		case absent:
			all[place].Value = ""
		case value != "": // parts of a date
			all[place].Value += " " + value
		}
	}
	return all
}

// field reconstructs the field that x encodes. absent reports that a missing-value indicator is set.
func (c *Column) field(x []float32) (value string, absent bool) {
	if len(c.Names) > 0 {
		for i, v := range x {
			if v == 1 {
				return c.Names[i], false
			}
		}
		return "", false
	}
	v := float64(c.restored(x[0]))
	switch r := c.Read; {
	case r == nil:
	case r.Absent:
		return "", v == 1
	case r.Truth && v == 1:
		return "yes", false
	case r.Truth && v == 0:
		return "no", false
	case r.Date == "days":
		return time.Unix(int64(column.Rounded(v)*86400), 0).UTC().Format(time.DateOnly), false
	case r.Date != "":
		return r.Date + " " + column.Decimal(v), false
	}
	return column.Decimal(v), false
}
