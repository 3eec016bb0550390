package dataset

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// A packedBucket serves a folder of packed data, until it is throttled.
type packedBucket struct {
	dir       string
	throttled atomic.Bool
}

func (b *packedBucket) String() string { return "s3://packed" }

func (b *packedBucket) Whole(_ context.Context, name string, _ int64, check func([]byte) error) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(b.dir, name))
	if err != nil {
		return nil, err
	}
	return text, check(text)
}

func (b *packedBucket) Part(_ context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	text, err := os.ReadFile(filepath.Join(b.dir, name))
	if b.throttled.Load() {
		err = fs.ErrPermission
	}
	if err != nil {
		return 0, err
	}
	n := copy(dst, text[off:])
	return n, check(n)
}

func TestOnlyTrainingAwaitsPackedDataWithoutALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guard, end := newPackedGuard(slog.New(slog.DiscardHandler)), time.Now().Add(time.Hour)
		request := &access.Request{Borrow: func(supply.Lender) error { return fs.ErrNotExist }, Own: func() error {
			if time.Now().Before(end) {
				return retry.Transient(errors.New("busy"))
			}
			return nil
		}}
		if err := guard.Do(t.Context(), request); !retry.IsTransient(err) {
			t.Errorf("outside of training: %v", err)
		}
		guard.BorrowFrom(func(context.Context, string, int64, []byte, func(int) error) error { return fs.ErrNotExist })
		must(t, guard.Do(t.Context(), request))
	})
}

func TestPackedDataComesFromAnotherNodeWhileTheBucketFails(t *testing.T) {
	t.Parallel()
	table, dir := logSpec(writeTree(t, logParts(t))), filepath.Join(t.TempDir(), "packed")
	table.InPlace, table.TestSplit = false, 0.2
	must(t, Pack(t.Context(), table, Env{CacheDir: t.TempDir()}, dir))
	spec := &Packed{Path: "s3://packed"}
	open := func(b *packedBucket) (train, test Dataset) {
		return opened(t, spec, Env{CacheDir: t.TempDir(), Buckets: func(string) (Source, error) { return b, nil }})
	}
	healthyTrain, healthyTest := open(&packedBucket{dir: dir})
	Relay(healthyTest)
	share, err := NewShare(t.Context(), spec, healthyTrain, healthyTest)
	must(t, err)

	failing := &packedBucket{dir: dir}
	train, test := open(failing)
	supply.Of(train).Cache.BorrowFrom(
		func(ctx context.Context, name string, off int64, dst []byte, check func(int) error) error {
			_, err := share.Part(ctx, name, off, dst, check)
			return err
		})
	sameSamples(t, "from the bucket", healthyTrain, train)
	failing.throttled.Store(true)
	sameSamples(t, "from the other node", test, healthyTest)
}
