package dataset

import (
	"fmt"
	"slices"
	"testing"
)

// Cells shows the rows of a table of which the samples were made.
func TestCellsAreThoseOfTheRow(t *testing.T) {
	t.Parallel()
	const text = "town,size,garden,sold,price\nUlm,80.5,yes,2024-01-31,210500\nBonn,64.25,no,2024-02-29,199000\nJena,,yes,2023-12-01,305250\nUlm,-40.75,no,2020-05-05,98000\n"
	want := []string{
		"[{town Ulm} {size 80.5} {garden yes} {sold 2024-01-31}]", "[{town Bonn} {size 64.25} {garden no} {sold 2024-02-29}]",
		"[{town Jena} {size } {garden yes} {sold 2023-12-01}]", "[{town Ulm} {size -40.75} {garden no} {sold 2020-05-05}]",
	}
	for _, normalize := range []string{"none", "standard", "minmax"} {
		spec := csvOf(t, text, "price")
		spec.Normalize, spec.Dates, spec.Missing, spec.Indicator = normalize, "days", "median", true
		d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		var got []string
		for _, s := range readAll(t, d) {
			got = append(got, fmt.Sprint(d.Info().Preprocess.Table.Cells(s.X)))
		}
		slices.Sort(got)
		if sorted := slices.Sorted(slices.Values(want)); !slices.Equal(got, sorted) {
			t.Errorf("normalize %s:\n got %s\nwant %s", normalize, got, sorted)
		}
	}
}
