package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sync"

	format "github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

// A checkpoint can share its frozen tensors with others. It then has trainedFile, with the other tensors, in place of modelFile. Sharing
// is only a way to store modelFile: the manifest is the same, and a Store reads and verifies the same bytes. The frozen tensors are in
//
//   - a shared base, if the metadata of trainedFile name one: baseFile, in a directory of the store that is named after its SHA-256;
//   - otherwise the modelFile of version 0 of the run.
//
// An indexed base differs in its name, and in the manifests of its checkpoints: see indexed.go.
const (
	trainedFile = "trained.safetensors"
	baseFile    = "frozen.safetensors"
	basePrefix  = "base-"
)

// basePath returns the value of format.BaseKey for a directory of the store.
func basePath(name string) string { return "../../" + name + "/" + baseFile }

// writeModel writes p, the weights of a snapshot, to dir. It writes only the trained tensors if the store has the frozen ones.
func (s *Store) writeModel(dir string, snap *Snapshot, p part) (FileSum, error) {
	if len(snap.Frozen) == 0 {
		return s.writeFile(dir, p)
	}
	sum := sync.OnceValues(func() (FileSum, error) { return writePart(discard{s.fs}, p) })
	if snap.SharedBase {
		go sum()    // while the files are written
		defer sum() // the caller may modify the snapshot afterwards
	}
	trained, err := s.trainedPart(snap)
	if err == nil {
		_, err = s.writeFile(dir, trained)
	}
	if err != nil {
		return FileSum{}, err
	}
	if snap.SharedBase || s.has(dir, p) {
		return sum()
	}
	if err := s.fs.RemoveAll(join(dir, trainedFile)); err != nil {
		return FileSum{}, err
	}
	return s.writeFile(dir, p)
}

// trainedPart returns the trainedFile of a snapshot. If that names a shared base, it makes sure that the store has it.
func (s *Store) trainedPart(snap *Snapshot) (part, error) {
	var metadata map[string]string
	if snap.SharedBase {
		name, err := s.keepBase(snap)
		if err != nil {
			return part{}, err
		}
		metadata = map[string]string{format.BaseKey: basePath(name)}
	}
	trained, err := tensorfile.NewEncoderWithMetadata(snap.only(false), metadata)
	if err != nil {
		return part{}, err
	}
	return part{trainedFile, trained.Size(), trained}, nil
}

// only returns either the frozen or the other tensors of the model.
func (s *Snapshot) only(frozen bool) []Tensor {
	return slices.DeleteFunc(slices.Clone(s.Model), func(t Tensor) bool { return s.Frozen[t.Name] != frozen })
}

// baseStamp identifies a base that was found intact, without reading it again.
type baseStamp struct {
	name           string
	content        uint32 // CRC of the tensors in memory; 0 for an indexed base, whose name identifies them
	size, modified int64  // of the file; zero if the FS doesn't report both
}

func (s *Store) stamp(name string, content uint32) baseStamp {
	b := baseStamp{name: name, content: content}
	r, _, err := s.fs.Open(join(join(s.dir, name), baseFile))
	if err != nil {
		return b
	}
	defer r.Close() // read-only
	if f, ok := unwatched(r).(fs.File); ok {
		if info, err := f.Stat(); err == nil {
			b.size, b.modified = info.Size(), info.ModTime().UnixNano()
		}
	}
	return b
}

// isUnchanged reports whether a base is the last one that was found intact, and has the same stamp as then.
func (s *Store) isUnchanged(name string, content uint32) bool {
	last := s.base.Load()
	return last != nil && last.size > 0 && *last == s.stamp(name, content)
}

// keepBase returns the name of the directory that has the base of a snapshot. It looks at the stored tensors only if they or those in
// memory have changed since its last call.
func (s *Store) keepBase(snap *Snapshot) (name string, err error) {
	if snap.hasIndexedBase() {
		return s.keepIndexedBase(snap)
	}
	frozen, crc := tensorfile.NewNarrowEncoder(snap.only(true)), crc32.NewIEEE()
	_, _ = frozen.WriteTo(io.MultiWriter(crc, discard{s.fs})) // neither fails
	if last := s.base.Load(); last != nil && s.isUnchanged(last.name, crc.Sum32()) {
		return last.name, nil
	}
	if name, err = s.writeBase(part{baseFile, frozen.Size(), frozen}); err == nil {
		s.base.Store(new(s.stamp(name, crc.Sum32())))
	}
	return name, err
}

// writeBase writes a base unless the store has an intact copy, and returns the name of its directory.
func (s *Store) writeBase(p part) (name string, err error) {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return "", err
	}
	intact := func(name string) bool {
		return format.BasePath.MatchString(basePath(name)) && s.has(join(s.dir, name), p)
	}
	if i := slices.IndexFunc(names, intact); i >= 0 {
		return names[i], s.fs.SyncDir(s.dir) // its writer may have died before syncing
	}
	fill := func(dir string) (string, error) {
		sum, err := s.writeFile(dir, p)
		name = basePrefix + sum.SHA256.String()
		return join(s.dir, name), err
	}
	if err := s.publishBase(p, fill); err != nil {
		return "", err
	}
	return name, s.fs.SyncDir(s.dir)
}

// publishBase creates the directory of a base with Store.write, in place of one whose file differs from p.
func (s *Store) publishBase(p part, fill func(dir string) (string, error)) error {
	keep := func(target string) (bool, error) {
		if s.has(target, p) {
			return true, nil
		}
		return false, s.remove(target)
	}
	_, err := s.write(s.dir, basePrefix, fill, keep)
	return err
}

// verifyBase compares a shared base with the digest in its name.
func (s *Store) verifyBase(base Entry) error {
	if isIndexed(base) {
		return s.verifyIndexedBase(base, io.Discard)
	}
	return s.verifyFile(base.Path, base.Manifest.Files[0])
}

// has reports whether a file in dir can be read and equals p.
func (s *Store) has(dir string, p part) bool {
	r, size, err := s.open(dir, p.name)
	if err != nil {
		return false
	}
	defer r.Close() // read-only
	if size == p.size {
		_, err = p.content.WriteTo(&comparer{want: r})
	}
	return size == p.size && err == nil
}

// comparer fails unless what is written to it equals what it reads.
type comparer struct {
	want io.Reader
	buf  []byte
}

func (c *comparer) Write(b []byte) (int, error) {
	c.buf = slices.Grow(c.buf[:0], len(b))[:len(b)]
	n, err := io.ReadFull(c.want, c.buf)
	if err == nil && !bytes.Equal(b, c.buf) {
		err = errors.New("the contents differ")
	}
	return n, err
}

// open opens a file of the checkpoint in dir, however it is stored.
func (s *Store) open(dir, name string) (io.ReadCloser, int64, error) {
	r, size, err := s.fs.Open(join(dir, name))
	if name == modelFile && errors.Is(err, fs.ErrNotExist) {
		switch a, sharedErr := s.assemble(dir); {
		case sharedErr == nil:
			return a, a.size, nil
		case !errors.Is(sharedErr, fs.ErrNotExist):
			return nil, 0, sharedErr
		}
	}
	return r, size, err
}

// Stored returns the entries whose files, read with OpenFile, make a copy of a checkpoint. If it has a shared base, the manifest of own
// lists the trained tensors in place of the model, and base is the directory of the frozen ones. Otherwise own is e, and base is zero.
func (s *Store) Stored(e Entry) (own, base Entry, err error) {
	r, _, err := s.open(e.Path, modelFile)
	if err != nil {
		return e, base, unreadable(e.Path, modelFile, err)
	}
	defer r.Close() // read-only
	a, ok := r.(*assembled)
	if !ok || a.base.Path == "" {
		return e, base, nil
	}
	if isIndexed(a.base) {
		if a.base.Manifest.Files[0].SHA256, err = s.sumIndexedBase(a.base); err != nil {
			return e, base, err
		}
	}
	if !e.Manifest.IsWhole() {
		return e, a.base, nil
	}
	trained := a.files[1]
	if _, err := io.Copy(io.Discard, trained); err != nil {
		return e, base, fmt.Errorf("%s: %w", join(e.Path, trainedFile), err)
	}
	e.Manifest.Files = slices.Clone(e.Manifest.Files)
	e.Manifest.Files[e.Manifest.find(modelFile)] = FileSum{trainedFile, trained.size, Hash(a.trainedSum.Sum(nil))}
	return e, a.base, nil
}
