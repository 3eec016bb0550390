package ui

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"io"
	"math"
	"slices"
	"testing"
)

var odd = &Table{Columns: []string{"run", "step", "loss"}, Rows: [][]any{
	{"=1+1", uint64(1) << 53, -0.5}, {"-x", -3, math.NaN()}, {"+x", nil, math.Inf(1)}, {"@x", nil, math.Inf(-1)}, {"\tx", nil, 1e-300}, {"a\"b,\nc", nil, nil}, {"12", nil, nil},
}}

func written(t *testing.T, write func(io.Writer) error) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := write(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestNoTextInCSVIsAFormula(t *testing.T) {
	t.Parallel()
	rows, err := csv.NewReader(bytes.NewReader(written(t, odd.WriteCSV))).ReadAll()
	want := [][]string{
		{"run", "step", "loss"},
		{"'=1+1", "9007199254740992", "-0.5"}, {"'-x", "-3", "NaN"}, {"'+x", "", "Infinity"}, {"'@x", "", "-Infinity"}, {"'\tx", "", "1e-300"}, {"a\"b,\nc", "", ""}, {"12", "", ""},
	}
	if err != nil || !slices.EqualFunc(rows, want, slices.Equal) {
		t.Errorf("%v %q", err, rows)
	}
}

func TestNumbersAndTextsKeepTheirTypesInJSON(t *testing.T) {
	t.Parallel()
	var rows []map[string]any
	if err := json.Unmarshal(written(t, odd.WriteJSON), &rows); err != nil {
		t.Fatal(err)
	}
	loss, known := rows[1]["loss"]
	if len(rows) != 7 || rows[0]["run"] != "=1+1" || rows[0]["loss"] != -0.5 || rows[6]["run"] != "12" || loss != nil || !known || len(rows[5]) != 1 {
		t.Errorf("%v", rows)
	}
	if err := json.Unmarshal(written(t, (&Table{}).WriteJSON), &rows); err != nil || rows == nil || len(rows) != 0 {
		t.Errorf("an empty table: %v, %v", rows, err)
	}
}
