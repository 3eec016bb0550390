package checkpoint

import (
	"context"
	"fmt"
	"io"
	"slices"
)

// The SHA-256 of modelFile covers the frozen tensors in float32, and only one core can compute it. That takes minutes for billions of
// parameters, so a checkpoint with an indexed base is saved, read and verified without it. Store.Complete adds the whole manifest later, as
// wholeFile. That file is only a cache: no manifest lists it, and it is ignored unless it is valid.
const wholeFile = "whole.json"

// Complete returns [Manifest.Whole] for the saved checkpoint of a snapshot, and stores the result in that checkpoint. Unless the store
// already has the result, it hashes the tensors of the snapshot, and stops early when ctx ends.
func (s *Store) Complete(ctx context.Context, snap *Snapshot) (Manifest, error) {
	e := s.Find(snap.Trajectory, snap.Transition)
	if e.Err != nil {
		return Manifest{}, fmt.Errorf("checkpoint: hash the model: %w", e.Err)
	}
	if whole, ok := s.Completed(e); ok {
		return whole, nil
	}
	sum, err := writePart(untilDone{ctx, discard{s.fs}}, modelPart(snap))
	if err != nil {
		return Manifest{}, fmt.Errorf("checkpoint: hash the model of %s: %w", e.Path, err)
	}
	if !s.holds(e, snap) { // the memory has changed since it was saved
		return s.wholeManifest(e)
	}
	return s.keepWhole(e, e.Manifest.withModel(sum)), nil
}

// holds reports whether the model of a checkpoint with an indexed base equals that of a snapshot.
func (s *Store) holds(e Entry, snap *Snapshot) bool {
	trained, err := s.trainedPart(snap) // compares the frozen tensors with the stored base
	if err != nil {
		return false
	}
	sum, err := writePart(io.Discard, trained)
	return err == nil && slices.Contains(e.Manifest.Files, sum)
}

// keepWhole stores and returns the whole manifest of a checkpoint. If the store is read-only, the next reader hashes the model again.
func (s *Store) keepWhole(e Entry, whole Manifest) Manifest {
	if s.fs.RemoveAll(join(e.Path, wholeFile)) == nil { // a crash may have left a part of it
		text := plain(whole.Encode())
		_, _ = s.writeFile(e.Path, part{wholeFile, int64(len(text)), text})
	}
	return whole
}

// Completed returns [Manifest.Whole] for a checkpoint, if that needs no hashing. It verifies none of the checkpoint's tensors.
func (s *Store) Completed(e Entry) (whole Manifest, ok bool) {
	if e.Err != nil || e.Manifest.IsWhole() {
		return e.Manifest, e.Err == nil
	}
	b, err := s.readSmall(e.Path, wholeFile, maxManifest)
	if err == nil {
		whole, err = parseManifest(b)
	}
	if err != nil || !whole.IsWhole() || whole.Seal != e.Manifest.withModel(whole.Files[whole.find(modelFile)]).Seal {
		return Manifest{}, false
	}
	return whole, true
}

// withModel returns the whole manifest for a manifest that lists trainedFile.
func (m Manifest) withModel(model FileSum) Manifest {
	files := slices.Clone(m.Files)
	files[m.find(trainedFile)] = model
	return newManifest(m.blank(), files)
}

// wholeManifest implements [Manifest.Whole] for a checkpoint whose manifest lists trainedFile.
func (s *Store) wholeManifest(e Entry) (Manifest, error) {
	defer s.Hold(e.Path)()
	if whole, ok := s.Completed(e); ok {
		return whole, nil
	}
	m, err := s.verify(e.Path)
	if err != nil || m.IsWhole() { // another process may have replaced it
		return m, err
	}
	a, err := s.assembleIndexed(e.Path)
	if err != nil {
		return Manifest{}, err
	}
	defer a.Close() // read-only
	sum, err := hashWrites(a.size, func(w io.Writer) error {
		_, err := io.Copy(w, a)
		return err
	})
	if err != nil {
		return Manifest{}, unreadable(e.Path, modelFile, err)
	}
	return m.withModel(FileSum{modelFile, a.size, sum}), nil
}

// untilDone is a writer that fails once its context has ended.
type untilDone struct {
	ctx context.Context
	w   io.Writer
}

func (u untilDone) Write(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.w.Write(b)
}
