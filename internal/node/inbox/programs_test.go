package inbox

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// writeTensorFeed returns a store with a block for each batch of a feed.
func writeTensorFeed(t *testing.T) (*Store, *testjobs.TensorFeed) {
	t.Helper()
	feed, err := testjobs.Traced{Fed: true, Epochs: 8}.TensorFeed()
	if err != nil {
		t.Fatal(err)
	}
	writer := NewStore(t.TempDir())
	err = os.MkdirAll(writer.dir, 0o700)
	for name, text := range feed.Programs {
		err = errors.Join(err, os.WriteFile(writer.programPath(name), []byte(text), 0o600))
	}
	for i := range feed.Len() {
		err = errors.Join(err, os.WriteFile(writer.path(uint64(i)), feed.Block(i, i+1), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return writer, feed
}

func TestAProgramIsCopiedOnce(t *testing.T) {
	t.Parallel()
	writer, feed := writeTensorFeed(t)
	m := Mirror{Store: NewStore(t.TempDir())}
	copies, uses := 0, 0
	from := func(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
		if strings.HasPrefix(name, askProgram) {
			copies++
		}
		return serve(writer).Answer(ctx, name, offset, length)
	}
	for number := range uint64(feed.Len()) {
		if next, err := m.CopyNext(t.Context(), from, number); err != nil || next != number+1 {
			t.Fatalf("block %d: the next one is %d: %v", number, next, err)
		}
		b, err := m.Store.Batch(number, layout)
		if err != nil {
			t.Fatal(err)
		}
		if b.Program != "" {
			uses++
		}
	}
	if copies != len(feed.Programs) || uses <= copies {
		t.Errorf("%d programs were copied %d times, for %d batches", len(feed.Programs), copies, uses)
	}
}

func TestTheCopyStopsAtTheFirstMissingProgram(t *testing.T) {
	t.Parallel()
	writer, feed := writeTensorFeed(t)
	block := feed.Block(0, 1)
	binary.LittleEndian.PutUint32(block[len(block)-4:], uint32(len(block)-batches.HeaderBytes-4)/32)
	if err := os.WriteFile(writer.path(0), block, 0o600); err != nil {
		t.Fatal(err)
	}
	requests := 0
	from := func(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
		if strings.HasPrefix(name, askProgramBytes) {
			requests++
		}
		return serve(writer).Answer(ctx, name, offset, length)
	}
	m := Mirror{Store: NewStore(t.TempDir())}
	if _, err := m.CopyNext(t.Context(), from, 0); err != nil || requests != 1 {
		t.Errorf("a corrupt count has caused %d requests for programs: %v", requests, err)
	}
}
