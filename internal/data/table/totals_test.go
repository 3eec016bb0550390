package table

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

func TestALargeTableHasTotalsToo(t *testing.T) {
	var b strings.Builder
	b.WriteString("town,size\n")
	n, sum := smallTable+5000, 0
	for i := range n {
		fmt.Fprintf(&b, "a,%d\n", i%97)
		sum += i % 97
		if i == 19_999 {
			fmt.Fprintf(&b, "Subtotal,%d\n", sum)
		}
	}
	fmt.Fprintf(&b, ",%d\n", sum)
	tb, _ := read(t, b.String(), Options{})
	if tb.Len() != n || !strings.Contains(notes(tb), "totals in lines 20002 and 37771:") {
		t.Errorf("%d rows, want %d\n%s", tb.Len(), n, notes(tb))
	}
}

// TestOrdinaryRowsAreNotTotals reads many small tables, in which sums occur by chance.
func TestOrdinaryRowsAreNotTotals(t *testing.T) {
	const seed = 1
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	words := []string{"Ulm", "Bonn", "average", "Average Exposure", "Total", "all", "Mean Street", "Sum 41", "", "x"}
	kinds := []func() string{
		func() string { return "0" },
		func() string { return strconv.Itoa(r.IntN(2)) },
		func() string { return strconv.Itoa(r.IntN(10)) },
		func() string { return strconv.Itoa(1000 * r.IntN(10)) },
		func() string { return strconv.Itoa(r.IntN(1000)) },
		func() string { return strconv.FormatFloat(r.ExpFloat64(), 'f', 2, 64) },
		func() string { return strconv.Itoa(r.IntN(100) - 50) },
		func() string { return words[r.IntN(2)] },
	}
	tables := 2000
	tmp := t.TempDir()
	for range tables {
		columns, n := 1+r.IntN(5), 1+r.IntN(12)
		var b strings.Builder
		row := func(field func(k int) string) {
			for k := range columns {
				if k > 0 {
					b.WriteByte(',')
				}
				b.WriteString(field(k))
			}
			b.WriteByte('\n')
		}
		row(func(k int) string { return string(rune('a' + k)) })
		of := make([]int, columns)
		for k := range of {
			of[k] = r.IntN(len(kinds))
		}
		missing := r.IntN(2) * r.IntN(10)
		rows := 0
		for range n {
			before := b.Len()
			row(func(k int) string {
				if r.IntN(100) < missing {
					return ""
				}
				return kinds[of[k]]()
			})
			if strings.Trim(b.String()[before:], ",\n") != "" {
				rows++
			}
		}
		if rows == 0 {
			continue
		}
		tb, err := Read(t.Context(), strings.NewReader(b.String()), "", tmp, Options{Delimiter: "comma"})
		if err != nil {
			t.Fatalf("%v:\n%s", err, b.String())
		}
		if tb.Len() != rows && strings.Contains(notes(tb), "skipped totals") {
			t.Fatalf("%d of %d rows:\n%s%s", tb.Len(), rows, notes(tb), b.String())
		}
	}
}
