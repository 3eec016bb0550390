package table

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/xuri/excelize/v2"
)

// book returns an Excel workbook with a hidden sheet, a sheet People with a title, and another one.
func book(t *testing.T) string {
	t.Helper()
	f := excelize.NewFile()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(f.SetSheetName("Sheet1", "Notes"))
	for _, name := range []string{"People", "Places"} {
		_, err := f.NewSheet(name)
		check(err)
	}
	f.SetActiveSheet(1)
	check(f.SetSheetVisible("Notes", false))
	day := time.Date(2024, 1, 31, 0, 0, 0, 0, time.UTC)
	for i, row := range [][]any{
		{"Guests"},
		nil,
		{"name", "size", "share", "since", "member"},
		{"Ann \"A\"", 1234.5, 0.123456, day, true},
		{"Bo\nJr", 1.234, 0.5, day.Add(36 * time.Hour), false},
		{"Cy", 3, nil, day.AddDate(0, 0, 2), true},
	} {
		cell, err := excelize.CoordinatesToCellName(1, i+1)
		check(err)
		check(f.SetSheetRow("People", cell, &row))
	}
	percent, err := f.NewStyle(&excelize.Style{NumFmt: 9}) // shows 12%
	check(err)
	check(f.SetCellStyle("People", "C4", "C6", percent))
	thousands, err := f.NewStyle(&excelize.Style{NumFmt: 3}) // shows 1,235
	check(err)
	check(f.SetCellStyle("People", "B4", "B6", thousands))
	check(f.SetSheetRow("Places", "A1", &[]any{"town", "size"}))
	check(f.SetSheetRow("Places", "A2", &[]any{"Ulm", 7}))
	var b bytes.Buffer
	check(f.Write(&b))
	check(f.Close())
	return b.String()
}

func TestWorkbooksHaveTheValuesOfTheirCells(t *testing.T) {
	text := book(t)
	tb, got := read(t, text, Options{})
	want := [][]string{
		{"name", "size", "share", "since", "member"},
		{`Ann "A"`, "1234.5", "0.123456", "2024-01-31", "TRUE"},
		{"Bo Jr", "1.2340", "0.5", "2024-02-01 12:00:00", "FALSE"},
		{"Cy", "3", "", "2024-02-02", "TRUE"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if tb.Line(0) != 4 || !strings.Contains(notes(tb), "reading sheet People; the others are Places") || !strings.Contains(notes(tb), "Guests") {
		t.Errorf("row 0 is in line %d, notes\n%s", tb.Line(0), notes(tb))
	}
	if _, got = read(t, text, Options{Sheet: "Places"}); !cmp.Equal(got, [][]string{{"town", "size"}, {"Ulm", "7"}}) {
		t.Errorf("the other sheet has %q", got)
	}
	if _, err := Read(t.Context(), strings.NewReader(text), "a.xlsx", t.TempDir(), Options{Sheet: "x"}); err == nil || !strings.Contains(err.Error(), "expected one of People, Places") {
		t.Errorf("a sheet that is not there: %v", err)
	}
}

func TestMergedCellsHaveOneValue(t *testing.T) {
	f := excelize.NewFile()
	rows := [][]any{{"Report"}, {"town", "size", "price"}, {"Ulm", 1, 5}, {nil, 2, 6}, {nil, 3, 9}, {"Bonn", 4, 7}, {"Jena", 5, nil}, {nil, 6, nil}}
	for i, row := range rows {
		if err := f.SetSheetRow("Sheet1", fmt.Sprintf("A%d", i+1), &row); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.SetCellValue("Sheet1", "C7", 8), f.MergeCell("Sheet1", "A1", "C1"), f.MergeCell("Sheet1", "A3", "A5"), f.MergeCell("Sheet1", "A7", "A8"), f.MergeCell("Sheet1", "C7", "C8")); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := errors.Join(f.Write(&b), f.Close()); err != nil {
		t.Fatal(err)
	}
	tb, got := read(t, b.String(), Options{})
	want := [][]string{{"town", "size", "price"}, {"Ulm", "1", "5"}, {"Ulm", "2", "6"}, {"Ulm", "3", "9"}, {"Bonn", "4", "7"}, {"Jena", "5", "8"}, {"Jena", "6", "8"}}
	if diff := cmp.Diff(want, got); diff != "" || !strings.Contains(notes(tb), "4 merged cells") {
		t.Errorf("%s\n%s", diff, notes(tb))
	}
}
