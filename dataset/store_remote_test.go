package dataset

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/data/supply"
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
