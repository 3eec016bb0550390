package table

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
)

const pagedRows = 1000 // in each of two row groups

func pagedTime(row int) time.Time { return time.Unix(int64(row-pagedRows-50)*5000, 0).UTC() }

// pagedFile returns a file with many pages in each column.
func pagedFile(t *testing.T) (*Footer, []GroupColumn) {
	type row struct {
		At     int64 `parquet:"at,timestamp(millisecond)"`
		Spark  deprecated.Int96
		Number float64 `parquet:"number,optional"`
		Code   int32   `parquet:"code,dict"`
		Word   string  `parquet:"word,dict,optional"`
		Text   string
		List   []int32 `parquet:"list,list"`
	}
	var file bytes.Buffer
	w := parquet.NewGenericWriter[row](&file, parquet.PageBufferSize(200), parquet.MaxRowsPerRowGroup(pagedRows))
	for i := range 2 * pagedRows {
		const julianEpoch = 2440588
		at, word := pagedTime(i), []string{"", "a", "b"}[i%3]
		spark := deprecated.Int96{0, 0, uint32(julianEpoch + at.Truncate(24*time.Hour).Unix()/86400)}
		r := row{at.UnixMilli(), spark, float64(i % 7 * i), int32(i % 11), word, fmt.Sprint("t", i), make([]int32, i%4)}
		if _, err := w.Write([]row{r}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	f, err := ParseFooter("paged.parquet", int64(file.Len()), file.Bytes(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	var columns []GroupColumn
	for i, name := range f.Columns() {
		columns = append(columns, GroupColumn{Name: name, Index: i, From: bytes.NewReader(file.Bytes())})
	}
	return f, append(columns, GroupColumn{Name: "absent", Index: -1, Constant: "c"})
}

func TestARangeHasTheRowsOfTheWholeRowGroup(t *testing.T) {
	f, columns := pagedFile(t)
	read := func(lo, hi int) (rows []string) {
		err := f.ReadRows(t.Context(), 1, lo, hi, columns, nil, func(some *Table) error {
			for i := range some.Len() {
				rows = append(rows, fmt.Sprintf("%d %q", some.Line(i), some.blockRow(i, nil)))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return rows
	}
	all, random := read(0, pagedRows), rand.New(rand.NewPCG(1, 2))
	for lo := 0; lo < pagedRows; lo += 1 + lo/100 {
		hi := min(pagedRows, lo+1+random.IntN(60))
		if got := read(lo, hi); !slices.Equal(got, all[lo:hi]) {
			t.Fatalf("the rows %d to %d are\n%s\nwant\n%s", lo, hi, got, all[lo:hi])
		}
	}
}

func TestEachTimestampHasItsDay(t *testing.T) {
	f, columns := pagedFile(t)
	for _, c := range columns[:2] {
		right := 0
		err := f.EachDay(1, c, func(row int, value []byte) {
			if bytes.HasPrefix(value, []byte(pagedTime(pagedRows+row).Format(time.DateOnly))) {
				right++
			}
		})
		if err != nil || right != pagedRows || !f.HasTimestamps(c.Index) {
			t.Errorf("column %s has %d right days of %d: %v", c.Name, right, pagedRows, err)
		}
	}
}
