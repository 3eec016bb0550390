package checkpoint_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/pieces"
)

// indexed is withBase for an intermediate checkpoint with an indexed base.
func indexed(version uint64) *checkpoint.Snapshot {
	s := withBase(version)
	s.BaseIndex, s.Intermediate = indexOf(s), true
	return s
}

func indexOf(s *checkpoint.Snapshot) pieces.Index {
	index := pieces.Index{}
	for name := range s.Frozen {
		x, _ := checkpoint.Find(s.Model, name)
		index[name] = pieces.Tensor{Shape: x.Shape, Values: x.Values()}
	}
	index.Hash(nil)
	return index
}

func final(version uint64) *checkpoint.Snapshot {
	s := indexed(version)
	s.Intermediate = false
	return s
}

// modified changes a frozen value, and leaves the index as it is.
func modified(s *checkpoint.Snapshot) *checkpoint.Snapshot {
	x, _ := checkpoint.Find(s.Model, "brain")
	x.Data[0]++
	return s
}

func TestAnIndexedBaseChangesNoDigest(t *testing.T) {
	want := checkpoint.Describe(withBase(7))
	for _, snap := range []*checkpoint.Snapshot{indexed(7), final(7)} {
		d, copied := newDisk(), newDisk()
		store := open(t, d.Process())
		saved := save(t, store, snap)
		m := store.Find(snap.Trajectory, 7).Manifest
		if m.IsWhole() || m.Digest() != want.Digest() || m.ModelDigest() != want.ModelDigest() || saved.Digest != want.Digest() {
			t.Errorf("the digests differ for %s", m.Encode())
		}
		got, err := store.Load(saved.Path)
		if err != nil {
			t.Fatal(err)
		}
		if save(t, open(t, copied.Process()), got).Digest != want.Digest() || !slices.Equal(copied.Paths(), d.Paths()) {
			t.Errorf("a copy differs, and has the files %v", copied.Paths())
		}
		if !save(t, store, withBase(7)).Kept || !save(t, store, indexed(7)).Kept {
			t.Error("the same state in another format replaces the checkpoint")
		}
		if _, err := store.Save(modified(got)); !errors.Is(err, checkpoint.ErrConflict) {
			t.Errorf("other frozen tensors: %v", err)
		}
	}
}

func TestOnlyTheFinalCheckpointReadsAnIndexedBaseAgain(t *testing.T) {
	store, err := checkpoint.Open(checkpoint.OS(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, snap := range []*checkpoint.Snapshot{indexed(0), modified(indexed(1)), modified(final(2))} {
		if err := checkpoint.WriteOne(store, 0, snap).Err; err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []*checkpoint.Snapshot{withBase(0), withBase(1), modified(withBase(2))} {
		if got, err := store.LoadVersion(want.Trajectory, want.Transition); err != nil || checkpoint.Digest(got) != checkpoint.Digest(want) {
			t.Errorf("version %d has other tensors (%v)", want.Transition, err)
		}
	}
}

func TestTheNameOfAnIndexedBaseIsStable(t *testing.T) {
	snap, data := indexed(0), make([]float32, pieces.Bytes/2+1) // a piece of zeros, and a short one
	data[len(data)-1] = 1
	snap.Model, snap.Frozen = []checkpoint.Tensor{{Name: "a", Shape: []int{1, len(data)}, Data: data}}, map[string]bool{"a": true}
	d := newDisk()
	store := open(t, d.Process())
	if err := store.Verify(save(t, store, snap).Path); err != nil {
		t.Error(err)
	}
	text := fmt.Appendf(nil, "dlnode pieces 1\n61 [1 1048577] BF16 [%064d %x]\n", 0, sha256.Sum256([]byte{0x80, 0x3f}))
	if got, want := filepath.Base(filepath.Dir(bases(d)[0])), fmt.Sprintf("base-pieces-%x", sha256.Sum256(text)); got != want {
		t.Errorf("the base is %s, want %s", got, want)
	}
}

func TestAWriterPreparesBeforeItWrites(t *testing.T) {
	var calls []string
	w := checkpoint.NewWriter(checkpoint.WriterConfig{
		Store:   open(t, newDisk().Process()),
		Prepare: func() { calls = append(calls, "prepare") },
		Done:    func(checkpoint.Result) { calls = append(calls, "done") },
	})
	w.Submit(snapshot(1))
	if err := w.Close(t.Context()); err != nil || !slices.Equal(calls, []string{"prepare", "done"}) {
		t.Errorf("got the calls %v (%v)", calls, err)
	}
}
