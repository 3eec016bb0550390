package inbox

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestACorruptFeedGivesAnErrorOnEachMachine(t *testing.T) {
	t.Parallel()
	truncate := func(path string) error { return os.Truncate(path, 7) }
	extend := func(path string) error {
		data, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path, append(data, 0xff), 0o600))
	}
	for _, c := range []struct {
		files   string
		corrupt func(path string) error
		want    string
	}{
		{"*.program", os.Remove, "is missing"},
		{"*.program", truncate, "does not match its hash"},
		{"*.block", extend, "its list of programs is invalid"},
		{"*.block", truncate, "it is not a block"},
	} {
		writer, _ := writeTensorFeed(t)
		paths, err := filepath.Glob(filepath.Join(writer.dir, c.files))
		for _, path := range paths {
			err = errors.Join(err, c.corrupt(path))
		}
		if err != nil {
			t.Fatal(err)
		}
		m := Mirror{Store: NewStore(t.TempDir())}
		for number := uint64(0); err == nil; number++ {
			if next, err := m.CopyNext(t.Context(), writer.Answer, number); err != nil || next != number+1 {
				t.Fatalf("%s: block %d is not copied: %v", c.want, number, err)
			}
			_, err = m.Store.Batch(number, layout)
		}
		if !strings.Contains(err.Error(), c.want) {
			t.Errorf("got the error %v, want %q", err, c.want)
		}
	}
}
