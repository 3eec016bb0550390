package columnar

import (
	"errors"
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
