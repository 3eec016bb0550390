package parts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/format/objects"
)

// A hiccupStore fails one request for a range.
type hiccupStore struct {
	objects.Store
	before atomic.Int32 // the requests before that one
}

func (s *hiccupStore) Range(ctx context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	if s.before.Add(-1) == -1 {
		return nil, "", errors.New("slow down")
	}
	return s.Store.Range(ctx, name, off, n)
}

func TestARepeatedRequestDoesNotChangeWhatARunIsBoundTo(t *testing.T) {
	t.Parallel()
	const requests = 3 // for the length of the footer, the footer, and the first page
	folder := openLog(t, 0)
	for failing := range int32(requests) {
		t.Run(fmt.Sprint(failing), func(t *testing.T) {
			t.Parallel()
			store := &hiccupStore{Store: folder.store}
			store.before.Store(failing)
			open := func(string) (objects.Store, error) { return store, nil }
			table, err := Open(t.Context(), Options{Path: "s3://logs/", Bucket: open})
			must(t, err)
			if store.before.Load() >= 0 || !reflect.DeepEqual(table.Binding, folder.Binding) {
				t.Errorf("with %d requests left: %+v\nwant %+v", store.before.Load(), table.Binding, folder.Binding)
			}
		})
	}
}
