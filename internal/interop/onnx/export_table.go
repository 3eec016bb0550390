package onnx

import (
	"cmp"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/zone"
)

// This file writes the metadata with which a program converts the fields of a row to the inputs of a model.

// describeTable adds the entries about the columns of a table.
func describeTable(props map[string]string, t *dataset.Columns) {
	paths := partPaths(t)
	columns := []columnInfo{}
	for _, c := range t.Columns {
		info := describeColumn(c)
		info.Path, info.Classes = paths[c.Name], t.Classes[c.Name]
		columns = append(columns, info)
	}
	var ids []columnInfo
	for _, c := range t.IDs {
		ids = append(ids, columnInfo{Name: c.Name, NA: c.NA, Path: paths[c.Name], Classes: t.Classes[c.Name]})
	}
	if ids != nil {
		props["id_columns"], props["id_bins"] = encoded(ids), strconv.Itoa(t.IDBins)
	}
	lists := map[string]listInfo{}
	for _, c := range t.IDLists {
		info := columnInfo{Name: c.Name, NA: c.NA, Marks: true, Path: paths[c.Name], Classes: t.Classes[c.Name]}
		lists[tabular.ListInput(c.Name)] = listInfo{info, c.MaxLen, c.Bins}
	}
	if len(lists) > 0 {
		props["id_lists"] = encoded(lists)
	}
	if len(columns)+len(ids)+len(lists) == 0 {
		columns = nil // programs expect null for a table of only images and texts
	}
	missing, yes, no := column.Spellings()
	props["columns"] = encoded(columns)
	props["spellings"] = encoded(map[string][]string{"missing": missing, "true": yes, "false": no})
	props["column_rules"] = encoded(columnRules)
}

// columnInfo describes a table column in the metadata. columnRules explains its fields.
type columnInfo struct {
	Name  string   `json:"name"`
	Is    string   `json:"is,omitempty"`
	Names []string `json:"names,omitempty"`

	Type         string         `json:"type,omitempty"`
	Path         []any          `json:"path,omitempty"`
	NA           []string       `json:"na,omitempty"`
	Marks        bool           `json:"marks,omitempty"`
	Folded       map[string]int `json:"folded,omitempty"`
	Signs        bool           `json:"signs,omitempty"`
	Classes      []string       `json:"classes,omitempty"`
	DecimalComma bool           `json:"decimal_comma,omitempty"`
	Unit         string         `json:"unit,omitempty"`
	Part         string         `json:"part,omitempty"`
	Zone         string         `json:"zone,omitempty"`
	ZoneRules    *zone.Rules    `json:"zone_rules,omitempty"`
	MonthFirst   bool           `json:"month_first,omitempty"`
}

// listInfo describes a column with lists of IDs. The description of its input says how they are hashed.
type listInfo struct {
	columnInfo
	MaxLen int `json:"maxlen"`
	Bins   int `json:"bins"`
}

// columnRules explains the fields of columnInfo to someone who has only the file.
var columnRules = map[string]string{
	"name":  "the column; its values are read without surrounding whitespace, and an empty one is missing",
	"is":    "the meaning of the input, if it is derived from the value",
	"type":  "number, category, boolean (see the entry spellings), date, or indicator (1 if missing, else 0)",
	"path":  "for a part of a list or object: the column, then the keys and indices that lead to the value",
	"na":    "further values that are missing; numbers match by value, and texts in their folded form",
	"marks": "a value is also missing if the entry spellings lists it as missing, in lower case",
	"names": "the categories; the input is the index of the value here, or else as in folded, or else -1",
	"folded": "the index for other spellings, by their folded form: NFKC, in lower case, with single spaces, " +
		"and without a final period, or else without the zero decimals of an unsigned integer (except for ,000)",
	"signs":   "before a digit, folding drops a leading + and keeps a leading -, and applies to the rest",
	"classes": "the names that the training files declared for the values 0, 1, 2 and so on",
	"part": "year, month (January is 1), day, weekday (Monday is 1, Sunday is 7), hour, " +
		"or days (since 1970-01-01, with whole seconds as the fraction), all by the wall clock",
	"zone": "the IANA zone or offset to which a time with an offset is converted; without it, offsets are ignored",
	"unit": "a unit that numbers may carry, which is ignored",

	"zone_rules":    "the rules of that zone with which the model was trained, as a TZif file (RFC 8536) in Base64",
	"decimal_comma": "the training table wrote 1.5 as 1,5",
	"month_first":   "the training table wrote January 2 as 1/2 instead of 2/1",
}

func describeColumn(c dataset.Column) columnInfo {
	r := cmp.Or(c.Read, &column.Reading{})
	info := columnInfo{Name: c.Name, Type: "number", NA: r.NA, Marks: true, DecimalComma: r.Comma, Unit: r.Unit}
	switch {
	case len(c.Names) > 0:
		info.Type, info.Names, info.Marks = "category", c.Names, r.Marks
		info.Folded, info.Signs = tabular.FoldedNames(&c), r.Signs
	case r.Absent:
		info.Type, info.Is = "indicator", "1 if the value is missing, else 0"
	case r.Truth:
		info.Type, info.Is = "boolean", "1 for yes, 0 for no"
	case r.Date != "":
		info.Type, info.Is = "date", "the "+r.Date+" of the date"
		info.Part, info.Zone, info.ZoneRules, info.MonthFirst = r.Date, r.Zone, r.ZoneRules, r.Months
		if r.Date == "days" {
			info.Is = "days since 1970-01-01"
		}
	}
	return info
}

// partPaths returns the path of each part of a nested column, by its name. A name is ambiguous if keys have periods.
func partPaths(t *dataset.Columns) map[string][]any {
	paths := map[string][]any{}
	for _, shape := range t.Nested {
		names := shape.Parts()
		for i, path := range shape.Paths() {
			paths[names[i]] = path
		}
	}
	return paths
}
