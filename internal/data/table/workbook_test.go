package table

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/xuri/excelize/v2"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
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

func TestCellsAreReadByTypeAndNumberFormat(t *testing.T) {
	tb, got := read(t, fixture(t, "typed.xlsx"), Options{})
	const day = "2023-06-23"
	want := []string{day, day, day, day, day, "08:30:00", "90000", "12", "1.5", "1.10", "TRUE"}
	if diff := cmp.Diff(want, byColumn(got)["value"]); diff != "" {
		t.Error(diff)
	}
	if _, broken := tb.Broken(); broken != 0 || !strings.Contains(notes(tb), `line 14 below the table is skipped: "Source: a survey"`) {
		t.Errorf("%d malformed rows, although only their last cells are empty; notes:\n%s", broken, notes(tb))
	}
}

func TestNumerics3KeepsItsCellValues(t *testing.T) {
	text := rewritten(t, fixture(t, "typed.xlsx"), `<c r="C1" t="inlineStr"><is><t>last</t></is></c>`, "")
	_, got := read(t, text, Options{Numerics: numerics.V3})
	want := []string{"2023-06-23", "45100", "45100", "2023-06-23", "45100", "08:30:00", "1900-01-01 01:00:00", "1900-01-12", "1.5", "1.1", "TRUE"}
	if diff := cmp.Diff(want, byColumn(got)["value"]); diff != "" {
		t.Error(diff)
	}
}

// The library keeps a sheet of more than 16 MiB in a temporary file.
func TestMergedCellsAreFoundInLargeSheets(t *testing.T) {
	longtest.Only(t)
	text := rewritten(t, fixture(t, "typed.xlsx"), "</sheetData>",
		`</sheetData><mergeCells><mergeCell ref="A2:A4"/></mergeCells>`+strings.Repeat(" ", 16<<20))
	tb, got := read(t, text, Options{})
	if got[3][0] != "d-mmm" || !strings.Contains(notes(tb), "2 merged cells") {
		t.Errorf("the third row is %q; notes:\n%s", got[3], notes(tb))
	}
}

// rewritten returns a workbook in whose XML a text has been replaced.
func rewritten(t *testing.T, book, old, replacement string) string {
	t.Helper()
	z, err := zip.NewReader(strings.NewReader(book), int64(len(book)))
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	out := zip.NewWriter(&b)
	for _, f := range z.File {
		part, err := fs.ReadFile(z, f.Name)
		w, createErr := out.CreateHeader(&zip.FileHeader{Name: f.Name})
		if err = errors.Join(err, createErr); err == nil {
			_, err = w.Write(bytes.Replace(part, []byte(old), []byte(replacement), 1))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}
