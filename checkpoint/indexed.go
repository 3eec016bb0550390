package checkpoint

import (
	"crypto/sha256"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

// An indexed base is a shared base that is named after the digest of its pieces, which a run computes once. The manifests of its
// checkpoints list trainedFile in place of modelFile, so writing them hashes no frozen tensor. Hashes still cover all of them:
//
//	manifest ── SHA-256 ──► trainedFile ── name in its metadata ──► indexed base
const indexedPrefix = basePrefix + "pieces-"

func indexedName(x pieces.Index) string { return indexedPrefix + Hash(x.Digest()).String() }

func isIndexed(base Entry) bool { return strings.HasPrefix(filepath.Base(base.Path), indexedPrefix) }

func (s *Snapshot) hasIndexedBase() bool {
	return s.SharedBase && len(s.Frozen) > 0 && s.BaseIndex != nil
}

// indexBase returns the index of the frozen tensors. See [pieces.Index.Hash] for known.
func (s *Snapshot) indexBase(known pieces.Index) pieces.Index {
	x := pieces.Index{}
	for _, t := range s.only(true) {
		x[t.Name] = pieces.Tensor{Shape: t.Shape, Values: t.Values()}
	}
	x.Hash(known)
	return x
}

// keepIndexedBase is keepBase for an indexed base. For an intermediate checkpoint, it reads the file only if that has changed.
func (s *Store) keepIndexedBase(snap *Snapshot) (name string, err error) {
	index := snap.BaseIndex
	if len(index) == 0 {
		index = snap.indexBase(s.knownIndex())
	}
	if name = indexedName(index); snap.Intermediate && s.isUnchanged(name, 0) {
		return name, nil
	}
	frozen := tensorfile.NewNarrowEncoder(snap.only(true))
	p := part{baseFile, frozen.Size(), frozen}
	if !s.has(join(s.dir, name), p) {
		if there, err := s.exists(join(s.dir, name)); err != nil {
			return "", err
		} else if there { // if the memory is corrupt and not the file, the file must stay
			index = snap.indexBase(nil)
			name = indexedName(index)
		}
		write := func(f File) (int64, error) { return frozen.WriteTo(&syncingWriter{file: f}) }
		fill := func(dir string) (string, error) { return join(s.dir, name), s.create(dir, baseFile, write) }
		if err := s.publishBase(p, fill); err != nil {
			return "", err
		}
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return "", err
	}
	s.base.Store(new(s.stamp(name, 0)))
	s.index.Store(&index)
	return name, nil
}

// syncBytes limits the unsynced part of a base. A process can neither exit nor show progress during a sync, so each must be short.
const syncBytes = 64 << 20

// syncingWriter syncs a file after every syncBytes.
type syncingWriter struct {
	file     File
	unsynced int
}

func (w *syncingWriter) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	if w.unsynced += n; err == nil && w.unsynced >= syncBytes {
		w.unsynced, err = 0, w.file.Sync()
	}
	return n, err
}

// ReuseHashes gives the store the BaseIndex of a snapshot. Tensors that share that snapshot's memory, because the Decoder knows them, are
// then verified without being hashed again.
func (s *Store) ReuseHashes(x pieces.Index) { s.index.Store(&x) }

func (s *Store) knownIndex() pieces.Index {
	if x := s.index.Load(); x != nil {
		return *x
	}
	return nil
}

// storedParts returns the files that the manifest of a snapshot lists in a store. If these refer to a base, it makes sure that the store
// has that.
func (s *Store) storedParts(snap *Snapshot) ([]part, error) {
	ps := parts(snap)
	if !snap.hasIndexedBase() {
		return ps, nil
	}
	trained, err := s.trainedPart(snap)
	ps[slices.IndexFunc(ps, func(p part) bool { return p.name == modelFile })] = trained
	return ps, err
}

// assembleIndexed is like assemble for a checkpoint whose manifest lists trainedFile, which has been verified.
func (s *Store) assembleIndexed(path string) (*assembled, error) {
	a, err := s.assemble(path)
	if err != nil {
		return nil, unreadable(path, trainedFile, err)
	}
	if !isIndexed(a.base) {
		_ = a.Close() // read-only
		return nil, &Damage{Path: path, File: trainedFile, Reason: "malformed: it names no indexed base"}
	}
	return a, nil
}

// loadIndexed reads and verifies the model of a checkpoint whose manifest lists trainedFile.
func (s *Store) loadIndexed(snap *Snapshot, path string, trained FileSum) error {
	if err := s.verifyFile(path, trained); err != nil { // before its header is believed
		return err
	}
	a, err := s.assembleIndexed(path)
	if err != nil {
		return err
	}
	defer a.Close() // read-only
	decoder, quantized, err := s.decoderFor(a)
	if err != nil {
		return err
	}
	a.merge(quantized) // the index verifies their blocks, so they need not be decoded
	if snap.Model, err = decoder.Read(a, a.size); err != nil {
		return unreadable(path, modelFile, err)
	}
	snap.Model = append(snap.Model, quantized...)
	slices.SortFunc(snap.Model, func(x, y Tensor) int { return strings.Compare(x.Name, y.Name) })
	if got := Hash(a.trainedSum.Sum(nil)); got != trained.SHA256 {
		return &Damage{Path: path, File: trainedFile, Reason: wrongDigest(got, trained.SHA256)}
	}
	snap.Frozen, snap.SharedBase, snap.Intermediate = a.frozen, true, true
	snap.BaseIndex = snap.indexBase(s.knownIndex())
	return checkIndex(a.base, snap.BaseIndex)
}

func checkIndex(base Entry, x pieces.Index) error {
	if indexedName(x) != filepath.Base(base.Path) {
		return &Damage{Path: base.Path, File: baseFile, Reason: fmt.Sprintf("digest mismatch: its pieces hash to %x", x.Digest())}
	}
	return nil
}

// verifyIndexedBase compares an indexed base with its name, and copies its file to w.
func (s *Store) verifyIndexedBase(base Entry, w io.Writer) error {
	r, size, err := s.fs.Open(join(base.Path, baseFile))
	if err != nil {
		return unreadable(base.Path, baseFile, err)
	}
	defer r.Close() // read-only
	x, err := pieces.Read(io.TeeReader(r, w), size)
	if err != nil {
		return unreadable(base.Path, baseFile, err)
	}
	return checkIndex(base, x)
}

// verifyBaseOf verifies the base of a checkpoint whose manifest lists trainedFile.
func (s *Store) verifyBaseOf(path string) error {
	a, err := s.assembleIndexed(path)
	if err != nil {
		return err
	}
	_ = a.Close() // read-only
	return s.verifyBase(a.base)
}

// sumIndexedBase returns the SHA-256 of the file of an indexed base, which a copy needs. A Store computes it once.
func (s *Store) sumIndexedBase(base Entry) (Hash, error) {
	if sum, ok := s.baseSums.Load(base.Path); ok {
		return sum.(Hash), nil
	}
	h := sha256.New()
	if err := s.verifyIndexedBase(base, h); err != nil {
		return Hash{}, err
	}
	s.baseSums.Store(base.Path, Hash(h.Sum(nil)))
	return Hash(h.Sum(nil)), nil
}
