package inbox

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func TestAProgramIsCopiedOnce(t *testing.T) {
	t.Parallel()
	feed, err := testjobs.Traced{Fed: true, Epochs: 8}.TensorFeed()
	if err != nil {
		t.Fatal(err)
	}
	writer, m := NewStore(t.TempDir()), Mirror{Store: NewStore(t.TempDir())}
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

	copies, uses := 0, 0
	from := func(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
		if strings.HasPrefix(name, askProgram) {
			copies++
		}
		return writer.Answer(ctx, name, offset, length)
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
