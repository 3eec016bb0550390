package tabular

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/source"
)

// warningsOn returns the kinds of the warnings about some values of the column x, which are separated by spaces.
func warningsOn(t *testing.T, transform *Transform, values string) (kinds []column.WarningKind) {
	t.Helper()
	table := source.Table{Path: filepath.Join(t.TempDir(), "new.csv")}
	text := "x;y\n" + strings.Join(strings.Fields(values), ";a\n") + ";a\n"
	if err := os.WriteFile(table.Path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var total Drift
	var all []column.Warning
	out := Output{
		Sample:  func(_ int, s *Sample) error { all = append(all, s.Warnings...); return nil },
		Invalid: func(_ int, cause error) error { return cause },
	}
	err := table.With(t.Context(), func(records *source.Records) error {
		coder, err := FeatureCoder(t.Context(), records, transform, "")
		if err != nil {
			return err
		}
		for rows := range slices.Chunk(records.Train, 7) {
			out.Drift = new(Drift)
			err = errors.Join(err, coder.Encode(t.Context(), rows, out))
			total.Add(*out.Drift)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range append(all, total.Warnings(transform)...) {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

func TestChangedDataIsNamed(t *testing.T) {
	t.Parallel()
	type kinds = []column.WarningKind
	many := func(values string) string { return strings.Repeat(values+" ", 100) }
	ids, oldIDs := Options{IDs: []string{"x"}, IDBins: 8}, Options{IDs: []string{"x"}, IDBins: 8, Numerics: 10}
	for _, c := range []struct {
		name, train string
		options     Options
		values      string
		want        kinds
	}{
		{"new IDs", "1 2 3 4", ids, "5 -6 7.0 1234567890123456800", nil},
		{"rounded ID", "1 2 3 4", oldIDs, "1 1.2345678901234568e+18", kinds{column.AlteredID}},
		{"ID of another form", "1 2 3 4", ids, "1 u2", kinds{column.AlteredID}},
		{"missing ID", "1 2 3 4", ids, "1 NA", kinds{column.MissingValue}},
		{"missing ID in numerics 10", "1 2 3 4", oldIDs, "1 NA", nil},
		{"usual gap in IDs", "1 2 3 NA", ids, "1 NA", nil},
		{"missing category", "red blue red blue", Options{}, "red NA", kinds{column.MissingValue}},

		{"no IDs", "1 2 3 NA", ids, many("NA"), kinds{column.EmptyColumn}},
		{"no numbers", "1 2 3 NA", Options{Indicator: true}, many("NA"), kinds{column.EmptyColumn}},
		{"no numbers in numerics 10", "1 2 3 NA", Options{Numerics: 10}, many("NA"), nil},
		{"no categories", "red blue red blue NA", Options{}, many("NA"), kinds{column.EmptyColumn}},
		{"one number", "1 2 3 NA", Options{}, many("NA") + "2 NA", nil},
		{"few rows", "1 2 3 NA", Options{}, "NA NA", nil},
		{"sparse column", many("NA") + "2 3", Options{}, many("NA"), nil},

		{"euros", "0 150 900 1200 90000 NA", Options{}, many("0 1.5 9 9 12 900 NA"), kinds{column.SmallerScale}},
		{"logarithm of euros", "5 900 1200 7000", Options{Log1p: []string{"x"}}, many("9"), kinds{column.SmallerScale}},
		{"two scales", "1 2 900 900 900", Options{}, many("1 2 900 900 900"), nil},
		{"zeros", "0 1 1 1", Options{}, many("0"), nil},
	} {
		c.options.Missing, c.options.Normalize = "median", "standard"
		transform, err := fitColumn(t, c.train, c.options)
		if err != nil {
			t.Fatal(c.name, err)
		}
		if got := warningsOn(t, transform, c.values); !slices.Equal(got, c.want) {
			t.Errorf("%s: got the warnings %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAnIDShowsThatItWasRounded(t *testing.T) {
	t.Parallel()
	for floatBits, c := range map[int]struct{ rounded, exact string }{
		0:  {"1.2345678E7 1,23457E+18 1e+05 1234567890123456768.0", "377e5019 1e10 17.0 1234567890123456789.0 1.5e-07"},
		32: {"16777216 123456790", "16777215 123456789"},
		64: {"9007199254740992 -1234567890123456800", "9007199254740991 1234567890123456789"},
	} {
		for want, ids := range map[bool]string{true: c.rounded, false: c.exact} {
			for id := range strings.FieldsSeq(ids) {
				if doubt := CheckRounding([]byte(id), floatBits); (doubt != nil) != want {
					t.Errorf("%s in floats of %d bits: got %v", id, floatBits, doubt)
				}
			}
		}
	}
}
