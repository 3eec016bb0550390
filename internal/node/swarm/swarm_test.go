package swarm

import (
	"bytes"
	"context"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// startBytes is the size of the pieces of start: two for the base, and one for the adapter.
const startBytes = PieceBytes + 2*10 + 4*2

func start(first float32) *checkpoint.Snapshot {
	s := &checkpoint.Snapshot{Trajectory: [32]byte{7}, Meta: []byte("{}"), Job: []byte("{}")}
	base := slices.Repeat([]float32{first, 0.5}, PieceBytes/4+5)
	s.Model = []checkpoint.Tensor{{Name: "base", Shape: []int{len(base)}, Data: base}, {Name: "adapter", Shape: []int{2}, Data: []float32{0.1, 0}}}
	s.State = []checkpoint.Tensor{{Name: "zeros", Shape: []int{100}, Data: make([]float32, 100)}}
	return s
}

type answer func(name string, i int64) ([]byte, error)

// copyStart copies a state from some nodes, and returns the bytes of the pieces that arrived.
func copyStart(t *testing.T, want *checkpoint.Snapshot, to *State, cache Cache, nodes map[string]answer) int64 {
	var received atomic.Int64
	got, err := to.Copy(t.Context(), Config{
		Index: func(context.Context) ([]byte, error) { return to.Answer(IndexName, 0) },
		Peers: func() []string { return []string{"a", "b"} },
		Get: func(_ context.Context, addr, name string, i int64) ([]byte, error) {
			if nodes[addr] == nil {
				return nil, fs.ErrNotExist
			}
			b, err := nodes[addr](name, i)
			if strings.HasSuffix(name, "/piece") {
				received.Add(int64(len(b)))
			}
			return b, err
		},
		Progress: func(_, _ int64) {}, Cache: cache, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil || checkpoint.Digest(got) != checkpoint.Digest(want) {
		t.Errorf("the copy differs (%v)", err)
	}
	return received.Load()
}

func emptyLike(t *testing.T, s *State) *State {
	index, _ := s.Answer(IndexName, 0)
	empty, err := Empty(index, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return empty
}

func TestANodePassesOnPiecesWhileItCopies(t *testing.T) {
	t.Parallel()
	snap := start(1)
	source := Of(snap)
	first, passed, done := emptyLike(t, source), make(chan struct{}, 3), make(chan int64)
	go func() {
		done <- copyStart(t, snap, first, Cache{}, map[string]answer{"a": func(name string, i int64) ([]byte, error) {
			if i == 2 {
				<-passed // the last piece waits until another one has been passed on
			}
			return source.Answer(name, i)
		}})
	}()
	second := copyStart(t, snap, emptyLike(t, source), Cache{}, map[string]answer{"b": func(name string, i int64) ([]byte, error) {
		if strings.HasSuffix(name, "/piece") {
			passed <- struct{}{}
		}
		return first.Answer(name, i)
	}})
	if first := <-done; first != startBytes || second != startBytes {
		t.Errorf("the nodes receive %d and %d bytes, want %d", first, second, startBytes)
	}
}

func TestACompleteNodeIsNotAskedForItsBitmapAgain(t *testing.T) {
	t.Parallel()
	snap := start(1)
	source := Of(snap)
	var asked atomic.Int64
	copyStart(t, snap, emptyLike(t, source), Cache{}, map[string]answer{"a": func(name string, i int64) ([]byte, error) {
		if name == source.bitmapName() {
			asked.Add(1)
		}
		return source.Answer(name, i)
	}})
	if asked.Load() > perPeer {
		t.Errorf("%d requests for the bitmap", asked.Load())
	}
}

func TestACorruptPieceIsCopiedAgain(t *testing.T) {
	t.Parallel()
	snap := start(1)
	source := Of(snap)
	var corrupted atomic.Bool
	copyStart(t, snap, emptyLike(t, source), Cache{}, map[string]answer{
		"a": func(name string, i int64) ([]byte, error) {
			b, err := source.Answer(name, i)
			if strings.HasSuffix(name, "/piece") {
				b = slices.Clone(b)
				b[0]++
				corrupted.Store(true)
			}
			return b, err
		},
		"b": func(name string, i int64) ([]byte, error) {
			if !corrupted.Load() {
				return nil, fs.ErrNotExist
			}
			return source.Answer(name, i)
		},
	})
}

func TestTheCacheKeepsPiecesWithinItsLimit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i, c := range []struct {
		first       float32
		limit, want int64
	}{{1, startBytes, startBytes}, {1, startBytes, 0}, {2, 100, startBytes - 8}, {1, startBytes, 0}, {2, startBytes, startBytes - 8}, {2, startBytes, 0}} {
		snap := start(c.first)
		source := Of(snap)
		got := copyStart(t, snap, emptyLike(t, source), Cache{Dir: dir, Limit: c.limit}, map[string]answer{"a": source.Answer})
		if files, err := os.ReadDir(dir); got != c.want || len(files) != 3 {
			t.Errorf("run %d receives %d bytes and leaves %d files, want %d and 3 (%v)", i, got, len(files), c.want, err)
		}
	}
}

func TestAnInvalidIndexIsRejected(t *testing.T) {
	t.Parallel()
	index, _ := Of(start(1)).Answer(IndexName, 0)
	for _, c := range [][3]string{{"", "", "memory"}, {`"BF16"`, `"I8"`, "invalid"}, {"[1048586]", "[-1]", "invalid"}, {"[1048586]", "[7]", "invalid"}} {
		if _, err := Empty(bytes.Replace(index, []byte(c[0]), []byte(c[1]), 1), 1000); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: got the error %v, want %q", c[1], err, c[2])
		}
	}
}

func TestQuantizedTensorsTravelAsTheirBlocks(t *testing.T) {
	const dtype floats.Type = "Q6_K/256"
	columns := dtype.Len(PieceBytes)/256 + 1 // for two pieces
	v, want := floats.Make(dtype, 256*columns), start(1)
	for i := range v.Blocks.Data {
		v.Blocks.Data[i] = byte(i % 59)
	}
	want.Model = []checkpoint.Tensor{checkpoint.Tensor{Name: "base", Shape: []int{256, columns}}.With(v)}
	from := Of(want)
	to, err := Empty(from.index, int64(len(v.Blocks.Data))+400)
	if err != nil {
		t.Fatal(err)
	}
	received := copyStart(t, want, to, Cache{}, map[string]answer{"a": from.Answer})
	if got := to.snap.Model[0].Values(); received != int64(len(v.Blocks.Data)) || got.Type() != dtype {
		t.Errorf("received %d bytes of %s, want %d of %s", received, got.Type(), len(v.Blocks.Data), dtype)
	}
}
