package checkpoint_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

func TestAModelIsHashedOnceAfterItsCheckpointIsSaved(t *testing.T) {
	store, err := checkpoint.Open(checkpoint.OS(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	snap := withQuantized(final(7), 1)
	snap.BaseIndex = indexOf(snap)
	want := checkpoint.Digest(snap.Widened())
	written := checkpoint.WriteOne(store, 0, snap)
	if written.Err != nil || written.Saved.Digest != [32]byte{} {
		t.Fatalf("writing has hashed the model, or has failed: %v", written.Err)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	hashes := func() bool {
		_, err := store.Complete(stopped, snap)
		return errors.Is(err, context.Canceled)
	}
	cache := filepath.Join(written.Saved.Path, "whole.json")
	for _, invalid := range [][]byte{nil, checkpoint.Describe(snap).Encode()[:100], checkpoint.Describe(final(8)).Encode()} {
		if invalid != nil {
			if err := os.WriteFile(cache, invalid, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := store.Load(written.Saved.Path); err != nil || checkpoint.Digest(got) != want || !hashes() {
			t.Errorf("the checkpoint is unusable, or %q is believed (%v)", invalid, err)
		}
		if got := store.Find(snap.Trajectory, 7).Manifest.Digest(); got != want {
			t.Errorf("the stored files have the digest %x, want %x", got, want)
		}
		if whole, err := store.Complete(t.Context(), snap); err != nil || whole.Digest() != want || hashes() {
			t.Errorf("the digest is wrong, or it was not stored (%v)", err)
		}
	}
}

func TestALargeFileHasItsSHA256(t *testing.T) {
	data := make([]float32, 2<<20+12345)
	for i := range data {
		data[i] = float32(i)
	}
	snap, h := snapshot(1), sha256.New()
	snap.Model = []checkpoint.Tensor{{Name: "a", Shape: []int{len(data)}, Data: data}}
	if _, err := tensorfile.NewEncoder(snap.Model).WriteTo(h); err != nil {
		t.Fatal(err)
	}
	store := open(t, newDisk().Process())
	saved := save(t, store, snap)
	if err := store.Verify(saved.Path); err != nil || saved.ModelDigest != [32]byte(h.Sum(nil)) {
		t.Errorf("got %x, want %x (%v)", saved.ModelDigest, h.Sum(nil), err)
	}
}

func TestAModelThatChangedInMemoryIsHashedFromItsFiles(t *testing.T) {
	store, snap := open(t, newDisk().Process()), withQuantized(final(7), 1)
	snap.BaseIndex = indexOf(snap)
	want := checkpoint.Digest(snap.Widened())
	if written := checkpoint.WriteOne(store, 0, snap); written.Err != nil {
		t.Fatal(written.Err)
	}
	trained := slices.IndexFunc(snap.Model, func(x checkpoint.Tensor) bool { return !snap.Frozen[x.Name] })
	snap.Model[trained].Data[0]++
	if whole, err := store.Complete(t.Context(), snap); err != nil || whole.Digest() != want {
		t.Errorf("got the digest %x, want that of the files, %x (%v)", whole.Digest(), want, err)
	}
}
