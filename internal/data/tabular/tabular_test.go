package tabular

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/source"
)

// fitColumn fits a table whose only feature x has the given values, which are separated by spaces. It does not normalize by default.
func fitColumn(t *testing.T, values string, o Options) (transform *Transform, err error) {
	t.Helper()
	text := "x;y\n"
	for i, value := range strings.Fields(values) {
		text += fmt.Sprintf("%s;%c\n", value, 'a'+i%2)
	}
	table := source.Table{Path: filepath.Join(t.TempDir(), "table.csv")}
	if err := os.WriteFile(table.Path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o.Target, o.TargetType, o.Numerics = "y", "class", numerics.Of(o.Numerics)
	o.Normalize, o.Missing = cmp.Or(o.Normalize, "none"), cmp.Or(o.Missing, "error")
	o.Decimal, o.DateOrder = cmp.Or(o.Decimal, "auto"), cmp.Or(o.DateOrder, "auto")
	err = table.With(t.Context(), func(records *source.Records) error {
		fitted, err := Fit(t.Context(), records, o, new(imagefile.Budget), new(diag.Log))
		if err == nil {
			transform = fitted.Transform
		}
		return err
	})
	return transform, err
}

func TestAFieldIsEncodedAsTheTrainingRowsDetermine(t *testing.T) {
	for _, c := range []struct {
		name, train string
		options     Options
		field       string
		want        []float32
	}{
		{"standard", "2 4 4 4 5 5 7 9", Options{Normalize: "standard"}, "9", []float32{2}}, // mean 5, deviation 2
		{"minmax", "30 10 50 30", Options{Normalize: "minmax"}, "20", []float32{0.25}},
		{"sorted categories", "red green blue red green blue", Options{}, "red", []float32{0, 0, 1}},
		{"numbers as categories", "3 1 2 3 1 2", Options{Names: []string{"x"}}, "2", []float32{0, 1, 0}},
		{"mean", "1 9 2 NA", Options{Missing: "mean"}, "", []float32{4}},
		{"median", "1 9 2 NA 4", Options{Missing: "median"}, "", []float32{3}},
		{"checkbox", "yes none Yes none", Options{Missing: "median", Normalize: "standard"}, "none", []float32{-1}},
		{"numeric checkbox", "1 NA 1 1", Options{Missing: "mean"}, "", []float32{0}},
		{"checkbox in numerics 7", "yes none yes none", Options{Missing: "median", Numerics: 7}, "none", []float32{1}},
		{"boolean with gaps", "yes no yes none", Options{Missing: "median"}, "none", []float32{1}},
		{"indicator", "1 9 2 NA", Options{Missing: "mean", Indicator: true}, "", []float32{4, 1}},
		{"marker", "1 9 2 -999", Options{Missing: "mean", NAValues: []NAValue{{Value: "-999"}}}, "-999", []float32{4}},
		{"decimal point", "0.5 2.25 1.5 0.5", Options{}, "1,250", []float32{1250}},
		{"decimal comma", "0,5 2,25 1,5 0,5", Options{}, "1,250", []float32{1.25}},
		{"declared comma", "1,500 3,250 2,125 1,500", Options{Decimal: "comma"}, "1,250", []float32{1.25}},
		{"day first", "13/01/1970 01/01/1970 20/01/1970 05/01/1970", Options{Dates: "days"}, "01/02/1970", []float32{31}},
		{"month first", "01/13/1970 01/01/1970 01/20/1970 01/05/1970", Options{Dates: "days"}, "01/02/1970", []float32{1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			transform, err := fitColumn(t, c.train, c.options)
			if err != nil {
				t.Fatal(err)
			}
			got := make([]float32, transform.Len())
			err = transform.Encode(func(string) string { return c.field }, got)
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%q is %v, %v; want %v", c.field, got, err, c.want)
			}
		})
	}
}

func TestAnAmbiguousColumnIsRejectedWithTheRemedy(t *testing.T) {
	for values, want := range map[string]string{
		"0.5 2,25 1.5 0,5":                            "decimal: comma",
		"1,500 3,250 2,125 1,500":                     "decimal: comma",
		"13/01/2024 01/13/2024 14/01/2024 01/14/2024": "date_order",
	} {
		if _, err := fitColumn(t, values, Options{Dates: "days"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one that suggests %q", values, err, want)
		}
	}
}

func TestLabelsAreSplit(t *testing.T) {
	for _, c := range []struct {
		field, separator string
		want             []string
		fails            bool
	}{
		{field: "", separator: ";"},
		{field: " a ; b,c;; ", separator: ";", want: []string{"a", "b,c"}},
		{field: `["a;b", 7, ""]`, separator: ";", want: []string{"a;b", "7"}},
		{field: "['a', 'b']", separator: ";", fails: true},
		{field: "[1, 0, 1]", separator: MultiHot, want: []string{"0", "1", "2"}},
		{field: "[0. 1.]", separator: MultiHot, want: []string{"0", "1"}},
		{field: "[0, 2]", separator: MultiHot, fails: true},
	} {
		got, err := SplitLabels([]byte(c.field), c.separator)
		if (err != nil) != c.fails || fmt.Sprintf("%q", got) != fmt.Sprintf("%q", c.want) {
			t.Errorf("%q has the labels %q, %v; want %q, failure %t", c.field, got, err, c.want, c.fails)
		}
	}
}

func TestIDsAreRecognizedByTheirNames(t *testing.T) {
	for want, names := range map[bool][]string{
		true:  {"id", "ID", "user_id", "PassengerId", "index", "Row Number", "", "Unnamed: 0", "...1"},
		false: {"age", "paid", "humid", "ACID", "idle", "number_of_rooms"},
	} {
		for _, name := range names {
			if got := IsID(name); got != want {
				t.Errorf("IsID(%q) = %t, want %t", name, got, want)
			}
		}
	}
}

// Only the second 8,192 rows show the order of day and month, and the first already have as many dates as a survey
// keeps.
func TestTheOrderOfManyDatesFollowsFromTheSameRowsAsInEarlierReleases(t *testing.T) {
	t.Parallel()
	var values strings.Builder
	for i := range 2 * 4096 {
		fmt.Fprintf(&values, "01/02/%d ", 2000+i/2)
	}
	values.WriteString("01/13/2000")
	transform, err := fitColumn(t, values.String(), Options{Dates: "days"})
	if err != nil || !transform.Columns[0].Read.Months {
		t.Errorf("got %+v, %v; want the month first", transform, err)
	}
}

func TestALongColumnOfCodesKeepsItsGapsAndItsDistinctValues(t *testing.T) {
	t.Parallel()
	const rows = 1<<16 + 20_000
	text := []byte("code,n\n")
	for i := range rows {
		text = fmt.Appendf(text, "x%d,%d\n", i, i%7)
	}
	table := source.Table{Path: filepath.Join(t.TempDir(), "table.csv")}
	if err := os.WriteFile(table.Path, append(text, "NA,9\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	err := table.With(t.Context(), func(r *source.Records) error {
		s, err := Table{r}.SurveyAll(t.Context(), r.Train)
		n := s[0].Distinct()
		if n < rows*95/100 || s[0].Missing.N != 1 || s[0].Others.N != rows || s[1].Stats(false).High != 9 {
			t.Errorf("%d distinct and %d missing codes; numbers up to %v", n, s[0].Missing.N, s[1].Stats(false).High)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
