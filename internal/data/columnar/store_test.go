package columnar

import (
	"errors"
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/disk"
)

func TestOnlyBlocksThatGoToTheDiskMustFitThere(t *testing.T) {
	t.Parallel()
	var column Builder
	column.Reset()
	k, err := column.AddValue(make([]byte, 100))
	if err != nil {
		t.Fatal(err)
	}
	column.AddRows(k)
	for _, c := range []struct {
		heap int
		free int64
		want error
	}{{50, 50, disk.ErrNoSpace}, {50, 200, nil}, {200, 0, nil}} {
		s := Store{Dir: t.TempDir(), HeapBytes: c.heap, freeSpace: func(string) (int64, bool) { return c.free, true }}
		if err := errors.Join(s.Add([]*Builder{&column}), s.Close()); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestLargeAndSmallChunksComeBackFromTheFile(t *testing.T) {
	t.Parallel()
	var numbers, text Builder
	numbers.Reset()
	text.Reset()
	_, err := text.AddValue([]byte("odd")) // the numbers after it are not aligned
	for i := range 10000 {
		numbers.AddNumbers(float64(i) + 0.5)
		numbers.AddRows(uint16(i))
		text.AddRows(0)
	}
	s, columns := Store{Dir: t.TempDir(), HeapBytes: 50_000}, []*Builder{&text, &numbers}
	defer s.Close() // only read from
	err = errors.Join(err, s.Add(columns), s.Add(columns))
	blocks, mapErr := s.Blocks()
	if err = errors.Join(err, mapErr); err != nil || len(blocks) != 2 {
		t.Fatal(len(blocks), err)
	}
	for _, b := range blocks {
		if got := fmt.Sprintf("%s", b.Row(9999, nil)); got != "[odd 9999.5]" || b.BatchRows() >= b.Rows {
			t.Errorf("the last row is %s, and a batch has %d rows", got, b.BatchRows())
		}
	}
}
