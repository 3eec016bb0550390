package inbox

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

var (
	feed   = testjobs.Fed{Training: true, Epochs: 20}.Batches()
	layout = &batches.Layout{Inputs: []batches.Input{{Width: 5, Divisor: 1}}, Target: 1, MostSamples: 20}
)

func write(t *testing.T, s *Store, first, end, keepFrom int) {
	t.Helper()
	err := os.MkdirAll(s.dir, 0o700)
	if err == nil {
		err = files.Replace(s.path(uint64(first)), testjobs.Block(feed, first, end, keepFrom))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func serve(s *Store) Server { return Server{s, layout} }

// open returns a running inbox.
func open(t *testing.T, s *Store, sources ...Source) *Inbox {
	in := New(s, layout, 0)
	var running sync.WaitGroup
	running.Go(func() { in.Load(t.Context()) })
	running.Go(func() { in.Mirror(t.Context(), func() []Source { return sources }, slog.New(slog.DiscardHandler)) })
	t.Cleanup(running.Wait)
	return in
}

func mustGet(t *testing.T, in *Inbox, numbers ...uint64) {
	t.Helper()
	for _, number := range numbers {
		b, err := in.Batch(t.Context(), number)
		if err != nil || b.Number != number || !slices.Equal(b.Hash[:], feed[number][32:64]) {
			t.Fatalf("batch %d: got %+v, %v", number, b, err)
		}
	}
}

func TestANodeGetsAnyBatchOnceItIsWritten(t *testing.T) {
	t.Parallel()
	s := NewStore(t.TempDir())
	in := open(t, s)
	if b, err := in.Peek(0); b != nil || err != nil {
		t.Fatalf("an empty feed gives %v, %v", b, err)
	}
	write(t, s, 0, 3, 0)
	write(t, s, 3, 4, 0)
	mustGet(t, in, 0, 1, 2, 3)
	write(t, s, 4, 9, 0)
	write(t, s, 9, 12, 0)
	mustGet(t, in, 4, 10, 1, 2, 3, 8) // after a copy of the state, and after a rollback

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := in.Batch(ctx, 12); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled wait ends with %v", err)
	}
}

func TestEachBlockLeavesTheWriterOnceAndMirrorsDeleteWhatItHasDeleted(t *testing.T) {
	t.Parallel()
	writer, receiver, other := NewStore(t.TempDir()), NewStore(t.TempDir()), NewStore(t.TempDir())
	var sent atomic.Int32
	client := func(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
		if strings.HasPrefix(name, askBlock) {
			sent.Add(1)
		}
		return serve(writer).AnswerDurably(ctx, name, offset, length)
	}
	dead := func(context.Context, string, int64, int) ([]byte, error) { return nil, errors.New("refused") }
	in, mirror := open(t, other, dead, serve(receiver).Answer), Mirror{Store: receiver}
	for first := 0; first < 12; first += 3 {
		write(t, writer, first, first+3, max(0, first-3))
		next, err := mirror.CopyNext(t.Context(), client, uint64(max(0, first-3)))
		if err != nil || int(next) != first+3 {
			t.Fatalf("the copy of block %d continues with %d: %v", first, next, err)
		}
		mustGet(t, in, uint64(first), uint64(first+2))
	}
	if kept, err := receiver.list(); sent.Load() != 4 || !slices.Equal(kept, []uint64{6, 9}) {
		t.Errorf("the writer has sent %d blocks, and the receiver keeps %v: %v", sent.Load(), kept, err)
	}
	if _, err := other.Batch(2, layout); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the other node still has batch 2: %v", err)
	}
}

func TestACorruptBlockIsAnErrorOnceItIsNeededAndOnlyACopyIsDeleted(t *testing.T) {
	t.Parallel()
	writer, m := NewStore(t.TempDir()), Mirror{Store: NewStore(t.TempDir())}
	write(t, writer, 0, 2, 0)
	block := testjobs.Block(feed, 2, 4, 0)
	block[len(block)-1] ^= 1
	if err := os.WriteFile(writer.path(2), block, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, first := range []uint64{0, 2} {
		if _, err := m.CopyNext(t.Context(), serve(writer).Answer, first); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := m.Store.Batch(2, layout); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("a corrupt copy gives the error %v", err)
	}
	if _, err := m.CopyNext(t.Context(), serve(writer).Answer, 2); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Store{writer, m.Store} {
		in := open(t, s)
		mustGet(t, in, 0, 1)
		_, err := in.Batch(t.Context(), 2)
		if err == nil || !strings.Contains(err.Error(), "batch 3: it does not match") {
			t.Errorf("got the error %v", err)
		}
	}
	if files.Exists(m.Store.path(2)) {
		t.Error("the corrupt copy would keep the next process from copying it again")
	}
	if !files.Exists(writer.path(2)) {
		t.Error("the next process would wait forever for the writer's block")
	}
}

func TestAMirrorRejectsFalseAnswers(t *testing.T) {
	t.Parallel()
	for want, answer := range map[string]string{
		"is invalid":                   `{"First": 4, "End": 9, "Bytes": 40}`,
		"differs from its description": `{"First": 0, "End": 9, "Bytes": 40}`,
		"has room for":                 `{"First": 0, "End": 9, "Bytes": 4000000000000000}`,
	} {
		m := Mirror{Store: NewStore(t.TempDir())}
		source := func(context.Context, string, int64, int) ([]byte, error) { return []byte(answer), nil }
		_, err := m.CopyNext(t.Context(), source, 0)
		if kept, _ := m.Store.list(); err == nil || !strings.Contains(err.Error(), want) || kept != nil {
			t.Errorf("%s: got the error %v and the blocks %v, want %q", answer, err, kept, want)
		}
	}
	if _, err := serve(NewStore(t.TempDir())).Answer(t.Context(), askBlock+"../ledger.bin", 0, 8); err == nil {
		t.Error("a request for another file was answered")
	}
}
