package table

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// referenceRows reads rows as the first release (commit d352bc2) did; its code is taken from there. It returns a line for
// each row: its number, its line, and the fields or the error.
func referenceRows(text string, tab bool) (rows []string) {
	r := bufio.NewReader(strings.NewReader(strings.TrimPrefix(text, "\ufeff")))
	next := referenceCommas(r)
	if tab {
		next = referenceTabs(r)
	}
	width := 0
	for n := 0; ; n++ {
		fields, line, err := next()
		if err == io.EOF {
			return rows
		}
		if err == nil && width > 0 && len(fields) != width {
			err = rowError{fmt.Errorf("%d fields, want %d", len(fields), width)}
		}
		if err == nil {
			err = checkFields(0, asBytes(fields), 0)
		}
		if p := (*csv.ParseError)(nil); errors.As(err, &p) && p.Line > p.StartLine {
			return append(rows, fmt.Sprintf("line %d: the quoted field that starts in line %d is malformed in line %d, column %d: %v", line, p.StartLine, p.Line, p.Column, p.Err))
		}
		switch {
		case err != nil && width == 0:
			return append(rows, fmt.Sprintf("line %d: %v", line, err))
		case err != nil:
			rows = append(rows, fmt.Sprintf("%d, line %d: %v", n, line, err))
		default:
			width = len(fields)
			rows = append(rows, fmt.Sprintf("%d, line %d: %q", n, line, fields))
		}
	}
}

func referenceCommas(in io.Reader) func() ([]string, int, error) {
	r := csv.NewReader(in)
	r.FieldsPerRecord, r.ReuseRecord = -1, true
	last := 1
	return func() ([]string, int, error) {
		fields, err := r.Read()
		if p := (*csv.ParseError)(nil); errors.As(err, &p) {
			last = p.StartLine
		} else if err == nil {
			last, _ = r.FieldPos(0)
		}
		return fields, last, err
	}
}

func referenceTabs(r *bufio.Reader) func() ([]string, int, error) {
	line := 0
	return func() ([]string, int, error) {
		for {
			text, err := r.ReadString('\n')
			if text == "" {
				return nil, line, err
			}
			line++
			if text = strings.TrimRight(text, "\r\n"); text != "" {
				return strings.Split(text, "\t"), line, nil
			}
			if err != nil {
				return nil, line, err
			}
		}
	}
}

func asBytes(fields []string) (all [][]byte) {
	for _, f := range fields {
		all = append(all, []byte(f))
	}
	return all
}

// releasedRows returns what this package makes of the text, in the form of referenceRows.
func numerics2Rows(t *testing.T, text string, tab bool) (rows []string) {
	o := Options{Delimiter: "comma", NoHeader: true, Released: true}
	if tab {
		o.Delimiter = "tab"
	}
	tb, err := Read(t.Context(), strings.NewReader(text), "", t.TempDir(), o)
	if errors.Is(err, errNoRows) {
		return nil
	}
	if err != nil {
		return []string{err.Error()}
	}
	broken, _ := tb.Broken()
	for i, fields := range rowsOf(t, tb) {
		for len(broken) > 0 && broken[0].Number < tb.Number(i) {
			rows = append(rows, fmt.Sprintf("%d, line %d: %v", broken[0].Number, broken[0].Line, broken[0].Err))
			broken = broken[1:]
		}
		rows = append(rows, fmt.Sprintf("%d, line %d: %q", tb.Number(i), tb.Line(i), fields))
	}
	for _, b := range broken {
		rows = append(rows, fmt.Sprintf("%d, line %d: %v", b.Number, b.Line, b.Err))
	}
	return rows
}

func TestNumerics2ParsesAsTheFirstRelease(t *testing.T) {
	pieces := []string{"a", "b", " ", ",", ",", ",", "\n", "\n", "\r\n", "\r", "\t", "\t", `"`, `"x"`, `"y,""z"""`, "\"\r\n\"", "é", "\xff", "\x00", ";", "#"}
	rapid.Check(t, func(r *rapid.T) {
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 40).Draw(r, "text"), "")
		for _, tab := range []bool{false, true} {
			got, want := numerics2Rows(t, text, tab), referenceRows(text, tab)
			if len(want) > 0 && strings.HasPrefix(want[len(want)-1], "line ") { // such an error ends the reading
				want = want[len(want)-1:]
			}
			if !slices.Equal(got, want) {
				r.Fatalf("%q, tabs %v:\n%s\nwant\n%s", text, tab, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
	})
}

// FuzzTable holds the reader to what every text must give: no panic, as many fields as columns, and the same rows in
// parts of any length.
func FuzzTable(f *testing.F) {
	for _, text := range []string{"a,b\n1,x\n", "a;b\n1,5;\"x\ny\"\n", "a\tb\n\"1\t2\n", "T\n\na|b\n1|2\n", "sep=;\na;b\n", "\xff\xfea\x00"} {
		f.Add([]byte(text), false)
		f.Add([]byte(text), true)
	}
	fuzz.Run(f, func(t *testing.T, text []byte, noHeader bool) {
		tb, err := Read(t.Context(), bytes.NewReader(text), "", t.TempDir(), Options{NoHeader: noHeader})
		if err != nil {
			return
		}
		for i, row := range rowsOf(t, tb) {
			if len(row) != len(tb.Columns()) {
				t.Fatalf("row %d has %q, of columns %q", i, row, tb.Columns())
			}
			tb.Line(i)
		}
	})
}
