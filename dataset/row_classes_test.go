package dataset

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
)

func TestRowsHaveTheClassIDsOfTheModel(t *testing.T) {
	t.Parallel()
	model := &Preprocessing{Preprocess: &Preprocess{Table: &Columns{
		Columns: []Column{{Name: "x", Names: []string{"0", "1"}, Read: &column.Reading{}}},
		Classes: map[string][]string{"x": {"red", "blue"}},
	}}}
	file, err := os.ReadFile("testdata/meanings/more.parquet")
	if err != nil {
		t.Fatal(err)
	}
	rows, err := (&Table{Header: true}).Rows(t.Context(), bytes.NewReader(file), numerics.Newest)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close() // only read from
	encode, err := rows.RowEncoder(t.Context(), model, "auto", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range [][]float32{{1, 0}, {0, 1}, {0, 0}} { // red, blue and green
		fields, line, err := rows.Next()
		if err != nil {
			t.Fatal(err)
		}
		x := make([]float32, 2)
		if err := encode(fields, x, nil); err != nil || !slices.Equal(x, want) {
			t.Errorf("row %d: got %v (%v), want %v", line, x, err, want)
		}
	}
}
