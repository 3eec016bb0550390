package tabular

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
)

// This file describes a transform and its samples for the user.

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
	case c.Log:
		value = "log(value)"
	case c.Log1p:
		value = "log1p(value)"
	case r == nil:
	case r.Absent:
		return "1 if missing, else 0"
	case r.Truth:
		value = "1 for yes, 0 for no"
	case c.Period > 0 && c.Phase > 0:
		return fmt.Sprintf("cos(2π %s / %v)", r.Date, c.Period)
	case c.Period > 0:
		return fmt.Sprintf("sin(2π %s / %v)", r.Date, c.Period)
	case r.Date != "":
		value = r.Date
	}
	if c.Clamp {
		value = "clamped " + value
	}
	value = fmt.Sprintf("(%s - %.6g) / %.6g", value, c.Center, c.Scale)
	if c.Asinh {
		return "asinh(" + value + ")"
	}
	return value
}

// maxListedColumns is the number of columns of each type that a summary lists.
const maxListedColumns = 50

// Summary describes how the columns are read, with one line per column type.
func Summary(t *Transform) (lines []string) {
	var kinds []string
	columns := map[string][]string{}
	for i := range t.Columns {
		kind, name := t.Columns[i].kind()
		if !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
		if list := columns[kind]; !slices.Contains(list[max(0, len(list)-1):], name) { // a date is several features
			columns[kind] = append(list, name)
		}
	}
	if len(t.Pictures) > 0 {
		kinds = append(kinds, "image")
		for _, p := range t.Pictures {
			columns["image"] = append(columns["image"], fmt.Sprintf("%s (%d×%d pixels, %s)", p.Name, p.Steps.Height, p.Steps.Width, p.Steps.Color))
		}
	}
	if len(t.Texts) > 0 {
		kinds, columns["text"] = append(kinds, "text"), t.Texts
	}
	if len(t.IDs) > 0 {
		kinds, columns["ID"] = append(kinds, "ID"), idNames(t)
	}
	if len(t.IDLists) > 0 {
		kinds, columns["ID list"] = append(kinds, "ID list"), listNames(t.IDLists)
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
	case r.Zone != "":
		return "date", fmt.Sprintf("%s (%s)", c.Name, r.Zone)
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

// Cells is the inverse of [Transform.Encode]: it reconstructs the fields of a row from x. Image columns are omitted.
// An ID is shown as its index, such as #4711, unless its column is also numeric.
func (t *Transform) Cells(x []float32) (all []Cell) {
	x = x[ImagesLen(t.Pictures):]
	for _, name := range Sequences(t) {
		ids := TokenIDs(x[:t.Tokenizer.MaxLen])
		if t.Tokenizer.Joins(len(t.Texts)) {
			first, second := t.Tokenizer.DecodePair(ids)
			all = append(all, Cell{name, first}, Cell{t.Texts[1], second})
		} else {
			all = append(all, Cell{name, t.Tokenizer.Decode(ids)})
		}
		x = x[t.Tokenizer.MaxLen:]
	}
	for _, list := range t.IDLists {
		all, x = append(all, list.cell(x)), x[list.MaxLen:]
	}
	for k, id := range t.IDs {
		if !slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Name == id.Name }) {
			all = append(all, Cell{id.Name, fmt.Sprintf("#%d", int(x[k]))})
		}
	}
	x = x[len(t.IDs):]
	places := map[string]int{}
	var previous float32 // the last element of the previous feature
	for i := range t.Columns {
		col := &t.Columns[i]
		n := max(1, len(col.Names))
		value, absent := col.field(x[:n], previous)
		previous, x = x[n-1], x[n:]
		place, twice := places[col.Name]
		switch {
		case !twice:
			places[col.Name] = len(all)
			all = append(all, Cell{col.Name, value})
		case absent:
			all[place].Value = ""
		case value != "": // parts of a date
			all[place].Value = strings.TrimSpace(all[place].Value + " " + value)
		}
	}
	return all
}

// field reconstructs the field that x encodes. absent reports that a missing-value indicator is set. The value
// of a cycle comes with its cosine, for which previous is the sine.
func (c *Column) field(x []float32, previous float32) (value string, absent bool) {
	if c.Period > 0 && c.Phase == 0 {
		return "", false
	}
	if c.Period > 0 {
		return fmt.Sprint(c.Read.Date, " ", c.cycleValue(previous, x[0])), false
	}
	if len(c.Names) > 0 {
		if i := slices.Index(x, 1); i >= 0 {
			return c.Names[i], false
		}
		return "", false
	}
	v := float64(Restore(c, x[0]))
	if !c.Log && math.Abs(v) < 1e-7*math.Abs(c.Center) { // the rounding error of a centered 0
		v = 0
	}
	if whole := math.Round(v) + 0; c.Asinh && c.bounded(whole) == whole && Normalizes(c, whole, x[0]) {
		v = whole // sinh enlarges the rounding error
	}
	switch r := c.Read; {
	case r == nil:
	case r.Absent:
		return "", v == 1
	case r.Truth && v == 1:
		return "yes", false
	case r.Truth && v == 0:
		return "no", false
	case r.Date == "days":
		return time.Unix(int64(math.Round(v*24*60))*60, 0).UTC().Format(time.DateOnly), false
	case r.Date != "":
		return r.Date + " " + column.Decimal(v), false
	}
	return column.Decimal(v), false
}

// Account records the roles of the table's columns in its schema.Usage, and warns of classes that are structured
// values.
func (r *Fitted) Account() {
	assign := func(role string, names ...string) {
		for _, name := range names {
			if at := r.header.Find(name); at >= 0 && name != "" {
				r.Usage.Assign(role, r.Header[at])
			}
		}
	}
	assign(schema.Feature, Fields(r.Transform)...)
	if r.OnlyText {
		assign(schema.Input, r.Transform.Texts...)
	}
	assign("time of the split", r.Grouping.Time)
	assign("group of the split", r.Grouping.Group)
	assign("sample weight", r.SampleWeight)
	assign(schema.Target, r.TargetNames()...)
	targets, classes := r.ClassNames()
	for k, names := range classes {
		isSpan := func(name string) bool {
			return r.MultiLabel != "" && strings.HasPrefix(name, "[") && json.Valid([]byte(name))
		}
		if i := slices.IndexFunc(names, func(name string) bool { return schema.IsStructured(name) || isSpan(name) }); i >= 0 {
			r.log.Warn("column %s: structured values such as %s are taken for the names of classes (for spans, use data of the kind tagged)", targets[k], diag.Short(names[i]))
		}
	}
}
