package table

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// houses are rows of towns, rooms, areas and prices.
var houses = []string{"Ulm,4,81.5,210500", "Bonn,3,64.25,199000", "Jena,5,120,305250", "Ulm,2,40.75,98000", "Bonn,6,151.5,420100", "Jena,3,70,188300"}

func TestTotalsAreNotSamples(t *testing.T) {
	const head = "town,rooms,area,price\n"
	rows := func(from, to int) string { return strings.Join(houses[from:to], "\n") + "\n" }
	bare := func(s string) string { // without the towns
		var b strings.Builder
		for line := range strings.Lines(s) {
			_, rest, _ := strings.Cut(line, ",")
			b.WriteString(rest)
		}
		return b.String()
	}
	const (
		first, second, both = ",12,265.75,714750\n", ",11,262.25,706400\n", ",23,528,1421150\n"
		means               = "Average,3.833,88,236858.33\n"
	)
	for name, c := range map[string]struct{ text, note string }{
		"below":                 {rows(0, 6) + "Total" + both, "line 8"},
		"below, without a name": {rows(0, 6) + both, "line 8"},
		"above":                 {"Total" + both + rows(0, 6), "line 2"},
		"above, without a name": {both + rows(0, 6), "line 2"},
		"between":               {rows(0, 3) + "Subtotal" + first + rows(3, 6), "line 5"},
		"of groups":             {rows(0, 3) + "Zwischensumme" + first + rows(3, 6) + "Zwischensumme" + second, "lines 5 and 9"},
		"of groups and all":     {rows(0, 3) + first + rows(3, 6) + second + both, "lines 5, 9 and 10"},
		"above their groups":    {"Grand Total" + both + "A Total" + first + rows(0, 3) + "B Total" + second + rows(3, 6), "lines 2, 3 and 7"},
		"and a mean":            {rows(0, 6) + "Total" + both + means, "lines 8 and 9"},
		"of another name":       {rows(0, 6) + "Germany" + both, "line 8"},
	} {
		tb, got := read(t, head+c.text, Options{})
		if _, want := read(t, head+rows(0, 6), Options{}); !cmp.Equal(want, got) {
			t.Errorf("%s: %s", name, cmp.Diff(want, got))
		}
		if !strings.Contains(notes(tb), "! skipped totals in "+c.note+":") {
			t.Errorf("%s: want %q in\n%s", name, c.note, notes(tb))
		}
	}
	tb, got := read(t, bare(head+rows(0, 6)+both), Options{})
	if len(got) != 7 || !strings.Contains(notes(tb), "! skipped totals in line 8:") {
		t.Errorf("only numbers: %q\n%s", got, notes(tb))
	}
}

func TestRowsAfterATotalKeepTheirNumbersAndLines(t *testing.T) {
	text := "town,rooms,area,price\nbroken\n" + strings.Join(houses[:3], "\n") + "\nTotal,12,265.75,714750\nbroken\n" + strings.Join(houses[3:], "\n") + "\n"
	tb, _ := read(t, text, Options{})
	broken, n := tb.Broken()
	if tb.Len() != 6 || n != 2 || broken[1].Number != 4 || broken[1].Line != 7 || tb.Line(3) != 8 || tb.Number(2) != 3 || tb.Number(3) != 5 {
		t.Errorf("%d rows, the fourth is number %d in line %d; broken: %+v", tb.Len(), tb.Number(3), tb.Line(3), broken)
	}
}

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
	seed := uint64(time.Now().UnixNano())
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
