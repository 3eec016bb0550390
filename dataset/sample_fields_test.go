package dataset

import (
	"slices"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

func TestTheIDsOfSamplesAreReadFromTheirRows(t *testing.T) {
	t.Parallel()
	for _, inPlace := range []bool{false, true} {
		spec, env := logSpec(writeTree(t, logParts(t))), Env{CacheDir: t.TempDir()}
		spec.InPlace = inPlace
		train, _ := opened(t, spec, env)
		d, info := Slice(train, 100, 600), train.Info()
		samples := []int{499, 0, 7, 8, 250}
		fields, err := FieldsOf(t.Context(), spec, env, d, samples, []string{"user"})
		must(t, err)
		x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
		cell := func(column string, ids []string) string {
			cells := tabular.CellsWithIDs(info.Preprocess.Table, x, ids)
			return cells[slices.IndexFunc(cells, func(c tabular.Cell) bool { return c.Column == column })].Value
		}
		for k, i := range samples {
			_, err := d.Read(i, x, y)
			must(t, err)
			n, err := strconv.Atoi(cell("n", nil))
			must(t, err)
			if got, want := cell("user", fields[k]), parquetfile.ClickLog(n, n+1)[1][3]; got != want {
				t.Errorf("in place %t: row %d has the user %q, want %q", inPlace, n, got, want)
			}
			for _, unknown := range [][]string{nil, {"edited since"}} {
				if got := cell("user", unknown); got != "(hashed)" {
					t.Errorf("with the fields %q, the user is %q", unknown, got)
				}
			}
		}
	}
}
