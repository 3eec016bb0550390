package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/internal/sys/files"
)

const (
	tempPrefix = ".tmp-"
	deadPrefix = ".dead-"

	attempts = 5 // maximum tries of an operation that another process interferes with
)

// ErrConflict is wrapped by the error from Save if the store has a different valid state for the same run and version. One of the two
// was miscomputed, because of faulty memory, a faulty processor or a bug.
var ErrConflict = errors.New("the store has a different state for the same run and version")

// Store is a directory of checkpoints. It is safe for concurrent use. Several processes may share a directory, but each should use a
// single Store for it.
type Store struct {
	// Decoder reads the tensors of models. Set it before the store is used.
	Decoder tensorfile.Decoder

	fs   FS
	dir  string
	base atomic.Pointer[baseStamp] // the shared base that was last written or verified

	index    atomic.Pointer[pieces.Index] // of the last such base that is indexed
	baseSums sync.Map                     // see sumIndexedBase: a Hash by path

	mu      sync.Mutex
	readers map[string]int  // number of readers by checkpoint; Prune keeps checkpoints that are being read
	rooted  map[string]bool // directories that are durable, including all their ancestors
}

// Open returns the store in dir. It writes nothing; Save creates the directory if needed.
func Open(fsys FS, dir string) (*Store, error) {
	_, err := fsys.ReadDir(dir)
	if files.IgnoreMissing(err) != nil || errors.Is(err, syscall.ENOTDIR) && isFile(fsys, dir) {
		return nil, fmt.Errorf("checkpoint: open %s: %w", dir, err)
	}
	return &Store{fs: fsys, dir: clean(dir), readers: map[string]int{}, rooted: map[string]bool{}}, nil
}

// isFile reports whether path is a regular file. On Windows, ENOTDIR may also mean that a parent is missing.
func isFile(fsys FS, path string) bool {
	r, _, err := fsys.Open(path)
	return err == nil && r.Close() == nil
}

// Dir returns the store's directory.
func (s *Store) Dir() string { return s.dir }

// Saved is the result of Save. A [Writer] leaves the digests zero unless the manifest [Manifest.IsWhole]: see [Store.Complete].
type Saved struct {
	Path        string   // the checkpoint's directory
	Digest      [32]byte // Digest(snapshot)
	ModelDigest [32]byte // ModelDigest(snapshot)
	Bytes       int64    // size of all files
	Kept        bool     // the checkpoint already existed and was verified
}

// Save writes a snapshot. Once it returns successfully, the checkpoint survives a power failure. An existing checkpoint of the same
// state is verified and kept, or replaced if it is corrupt. The error wraps ErrConflict if an existing checkpoint has a different
// state.
//
// After an error, no partial checkpoint remains.
func (s *Store) Save(snap *Snapshot) (Saved, error) {
	if snap.hasIndexedBase() { // the caller may have modified a snapshot that it has loaded
		snap = new(*snap)
		snap.BaseIndex = snap.indexBase(snap.BaseIndex)
	}
	saved, err := s.put(snap)
	if err != nil || saved.Digest != [32]byte{} {
		return saved, err
	}
	whole, err := s.Complete(context.Background(), snap)
	if err != nil { // another process has removed the checkpoint, or it can't be read back
		whole = s.describe(snap, parts(snap))
	}
	saved.Digest, saved.ModelDigest = whole.Digest(), whole.ModelDigest()
	return saved, nil
}

// describe returns the manifest of a snapshot with the given files.
func (s *Store) describe(snap *Snapshot, ps []part) Manifest {
	return newManifest(snap, sumParts(discard{s.fs}, ps))
}

// put is like Save, but trusts Snapshot.BaseIndex, and returns only the digests that the manifest has.
func (s *Store) put(snap *Snapshot) (Saved, error) {
	target := join(s.runDir(snap.Trajectory), versionName(snap.Transition))
	var m Manifest
	var kept bool
	var err error
	for range attempts {
		// Files may disappear if another process sweeps between the two steps of MkdirTemp.
		if m, kept, err = s.save(snap, target); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if err != nil {
		return Saved{}, fmt.Errorf("checkpoint: save %s: %w", target, err)
	}
	return Saved{Path: target, Digest: m.Digest(), ModelDigest: m.ModelDigest(), Bytes: m.Bytes(), Kept: kept}, nil
}

func (s *Store) save(snap *Snapshot, target string) (m Manifest, kept bool, err error) {
	parent := filepath.Dir(target)
	if err := s.makeDirs(parent); err != nil {
		return m, false, err
	}
	ps, err := s.storedParts(snap)
	if err != nil {
		return m, false, err
	}
	keep := func(target string) (bool, error) {
		if s.hasExactly(target, m, ps) {
			return true, nil
		}
		return s.checkExisting(target, snap, m)
	}
	if there, err := s.exists(target); err != nil {
		return m, false, err
	} else if there {
		m = s.describe(snap, ps)
		if kept, err = keep(target); err != nil {
			return m, false, err
		}
	}
	if !kept {
		fill := func(dir string) (_ string, err error) {
			m, err = s.writeFiles(dir, snap, ps)
			return target, err
		}
		if kept, err = s.write(parent, filepath.Base(target)+"-", fill, keep); err != nil {
			return m, false, err
		}
	}
	return m, kept, s.fs.SyncDir(parent)
}

// makeDirs creates a run's directory and any missing ancestors. It syncs all of them, even existing ones, since the process that
// created them may have died before syncing. It does so once per directory.
func (s *Store) makeDirs(path string) error {
	if err := s.mkdirAll(path); err != nil || s.isRooted(path) {
		return err
	}
	for p := path; p != filepath.Dir(p); p = filepath.Dir(p) {
		err := s.fs.SyncDir(filepath.Dir(p))
		if err != nil && !(len(p) < len(s.dir) && cannotSync(err)) {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rooted[path] = true
	return nil
}

// cannotSync reports whether syncing a directory failed because it is not permitted or not supported.
func cannotSync(err error) bool {
	return slices.ContainsFunc([]error{fs.ErrPermission, errors.ErrUnsupported, syscall.EINVAL, syscall.EROFS}, func(e error) bool { return errors.Is(err, e) })
}

func (s *Store) isRooted(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rooted[path]
}

func (s *Store) mkdirAll(path string) error {
	err := s.fs.Mkdir(path)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(path) != path {
		if err := s.mkdirAll(filepath.Dir(path)); err != nil {
			return err
		}
		err = s.fs.Mkdir(path)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err == nil { // a directory that was durable may have been removed
		s.mu.Lock()
		defer s.mu.Unlock()
		clear(s.rooted)
	}
	return err
}

func (s *Store) exists(path string) (bool, error) {
	_, err := s.fs.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// checkExisting reports whether an existing checkpoint equals the one to be written. It removes the existing one if it is corrupt.
func (s *Store) checkExisting(target string, snap *Snapshot, want Manifest) (kept bool, err error) {
	got, err := s.verifyListed(target)       // storedParts has checked the base that want refers to
	if err == nil && got.Seal != want.Seal { // it may be the same state in the other format
		want = s.describe(snap, parts(snap))
		got, err = got.Whole()
	}
	var damage *Damage
	switch {
	case errors.As(err, &damage) && !files.MayBeIntact(err):
		return false, s.remove(target)
	case err != nil:
		return false, err
	case got.Seal != want.Seal:
		return false, fmt.Errorf("%w: the stored digest is %x, the new one is %x", ErrConflict, got.Digest(), want.Digest())
	}
	return true, nil
}

// write creates a directory in parent atomically. fill writes its files to a temporary directory, whose name contains label, and returns
// the final path. If that exists, keep must either accept it or remove it. write reports whether keep has accepted it.
func (s *Store) write(parent, label string, fill func(dir string) (string, error), keep func(target string) (bool, error)) (kept bool, err error) {
	temp, hold, err := s.fs.MkdirTemp(parent, tempPrefix+label)
	if err != nil {
		return false, err
	}
	defer func() {
		if err != nil || kept {
			err = errors.Join(err, hold.Close(), s.fs.RemoveAll(temp))
		}
	}()
	target, err := fill(temp)
	if err != nil {
		return false, err
	}
	if err := s.fs.SyncDir(temp); err != nil {
		return false, err
	}
	if err := hold.Close(); err != nil {
		return false, err
	}
	for range files.PublishAttempts {
		err = s.fs.Rename(temp, target)
		if errors.Is(err, files.ErrBusy) {
			continue
		}
		if !errors.Is(err, fs.ErrExist) {
			return false, err
		}
		if kept, err := keep(target); kept || err != nil {
			return kept, err
		}
	}
	return false, err
}

// writeFiles writes the files of a checkpoint.
func (s *Store) writeFiles(dir string, snap *Snapshot, ps []part) (Manifest, error) {
	return writeAll(snap, ps, func(p part) (FileSum, error) {
		if p.name == modelFile {
			return s.writeModel(dir, snap, p)
		}
		return s.writeFile(dir, p)
	})
}

func (s *Store) writeFile(dir string, p part) (sum FileSum, err error) {
	err = s.create(dir, p.name, func(f File) (_ int64, err error) {
		sum, err = writePart(f, p)
		return sum.Size, err
	})
	return sum, err
}

// create writes a new file and syncs it.
func (s *Store) create(dir, name string, writeTo func(File) (int64, error)) error {
	f, err := s.fs.Create(join(dir, name))
	if err != nil {
		return err
	}
	if _, err = writeTo(f); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// KeepStart saves the initial state of a run unless it already exists. Prune never removes it, because it distinguishes the run from
// other runs of the same job. KeepStart also repairs a shared base that is missing or corrupt.
func (s *Store) KeepStart(start *Snapshot) error {
	there, err := s.exists(join(s.runDir(start.Trajectory), versionName(0)))
	if err == nil && !there {
		_, err = s.put(start)
	} else if err == nil && start.SharedBase && len(start.Frozen) > 0 {
		_, err = s.keepBase(start)
	}
	return err
}

// Prune removes the checkpoints of a run that Policy.Victims selects: all but the keep newest up to saved, the version just written.
// Checkpoints that this process is reading remain until the next call, and on Windows also those that other processes have open. It
// returns the removed paths, oldest first, even with an error.
func (s *Store) Prune(fingerprint [32]byte, saved uint64, keep int) ([]string, error) {
	dir := s.runDir(fingerprint)
	versions, err := s.versions(dir)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: prune %s: %w", dir, err)
	}
	var removed, aside []string
	var failed []error // one failure does not stop the other removals
	victims := Policy{Keep: keep}.Victims(versions, saved)
	for _, v := range victims {
		path := join(dir, versionName(v))
		moved, err := s.setAsideUnread(path)
		if errors.Is(err, files.ErrBusy) && len(victims) < attempts { // if they pile up, the cause is not a reader
			continue
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", versionName(v), err))
		} else if moved != "" {
			removed, aside = append(removed, path), append(aside, moved)
		}
	}
	if err := errors.Join(append(failed, s.removeAside(dir, aside))...); err != nil {
		return removed, fmt.Errorf("checkpoint: prune %s: %w", dir, err)
	}
	return removed, nil
}

// Remove removes a checkpoint, unless this process is reading it. With the last one of a run, it also removes the
// run's directory.
func (s *Store) Remove(fingerprint [32]byte, version uint64) error {
	dir := s.runDir(fingerprint)
	aside, err := s.setAsideUnread(join(dir, versionName(version)))
	if aside != "" && err == nil {
		err = s.removeAside(dir, []string{aside})
	}
	if err == nil {
		err = s.removeIfEmpty(dir)
	}
	if err != nil {
		return fmt.Errorf("checkpoint: remove %s: %w", s.Path(fingerprint, version), err)
	}
	return nil
}

func (s *Store) removeIfEmpty(dir string) error {
	names, err := s.readDirIfAny(dir)
	if err != nil || len(names) > 0 {
		return err
	}
	return s.fs.RemoveAll(dir)
}

// Sweep removes the remains of checkpoints that were being written or removed when their process died.
func (s *Store) Sweep() error {
	dirs, err := s.runDirs()
	if err != nil {
		return fmt.Errorf("checkpoint: sweep %s: %w", s.dir, err)
	}
	for _, dir := range append(dirs, s.dir) {
		if err := s.sweepDir(dir); err != nil {
			return fmt.Errorf("checkpoint: sweep %s: %w", dir, err)
		}
	}
	return nil
}

func (s *Store) sweepDir(dir string) error {
	names, err := s.readDirIfAny(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := join(dir, name)
		switch {
		case dir == s.dir && !strings.Contains(name, basePrefix): // the user may keep other files there
		case strings.HasPrefix(name, deadPrefix):
			err = s.fs.RemoveAll(path)
		case strings.HasPrefix(name, tempPrefix):
			err = s.sweepTemp(path)
		}
		if files.IgnoreBusy(err) != nil {
			return err
		}
	}
	return nil
}

// sweepTemp removes an abandoned temporary directory. Since remove renames it first, a writer that turns out to be alive has either
// published the whole directory already, or finds it missing and retries.
func (s *Store) sweepTemp(path string) error {
	abandoned, err := s.fs.Abandoned(path)
	if !abandoned || err != nil {
		return err
	}
	return s.remove(path)
}

// remove removes a directory so that no process sees it partly deleted under its original name.
func (s *Store) remove(path string) error {
	aside, err := s.setAside(path)
	if err != nil || aside == "" {
		return err
	}
	return s.removeAside(filepath.Dir(path), []string{aside})
}

// setAside renames a directory to a name that no process reads and returns the new path, or "" if the directory does not exist.
// overlayfs, used by containers, can't rename a directory that is part of the image; such a directory stays in place.
func (s *Store) setAside(path string) (aside string, err error) {
	for i := range attempts {
		aside = join(filepath.Dir(path), fmt.Sprintf("%s%s-%d", deadPrefix, filepath.Base(path), i))
		err = s.fs.Rename(path, aside)
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		if errors.Is(err, syscall.EXDEV) {
			return path, nil
		}
		if !errors.Is(err, fs.ErrExist) {
			return aside, err
		}
	}
	return "", err
}

// setAsideUnread sets a checkpoint aside, or returns "" if it is being read. The lock prevents readers from starting before the
// rename.
func (s *Store) setAsideUnread(path string) (aside string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readers[path] > 0 {
		return "", nil
	}
	return s.setAside(path)
}

// removeAside removes directories that were set aside in dir. It makes their new names durable first: otherwise a power failure could
// undo the rename but not the deletions, and leave a corrupt checkpoint.
func (s *Store) removeAside(dir string, aside []string) error {
	if len(aside) == 0 {
		return nil
	}
	if err := s.fs.SyncDir(dir); err != nil {
		return err
	}
	var failed []error
	for _, path := range aside {
		failed = append(failed, s.fs.RemoveAll(path))
	}
	return errors.Join(failed...)
}

// Hold prevents Prune from removing a checkpoint until release is called, so that its files can be read. It does not affect other
// processes.
func (s *Store) Hold(path string) (release func()) {
	path = clean(path)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers[path]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.readers[path]--; s.readers[path] == 0 {
			delete(s.readers, path)
		}
	}
}

// --- names in a store; all other names are ignored ---

const runDigits = 16 // of the fingerprint

func runName(fingerprint [32]byte) string { return Hash(fingerprint).String()[:runDigits] }

func (s *Store) runDir(fingerprint [32]byte) string {
	return join(s.dir, runName(fingerprint))
}

func isRunName(name string) bool {
	return len(name) == runDigits && strings.Trim(name, "0123456789abcdef") == ""
}

func versionName(v uint64) string { return fmt.Sprintf("%012d", v) }

func parseVersion(name string) (uint64, bool) {
	v, err := strconv.ParseUint(name, 10, 64)
	return v, err == nil && versionName(v) == name
}

// runDirs returns the paths of the runs; none if the store does not exist.
func (s *Store) runDirs() ([]string, error) {
	names, err := s.readDirIfAny(s.dir)
	if err != nil {
		return nil, err
	}
	var dirs []string
	for _, name := range names {
		if isRunName(name) {
			dirs = append(dirs, join(s.dir, name))
		}
	}
	return dirs, nil
}

// versions returns the state versions of a run's checkpoints, oldest first; none if its directory does not exist.
func (s *Store) versions(dir string) ([]uint64, error) {
	names, err := s.readDirIfAny(dir)
	if err != nil {
		return nil, err
	}
	var vs []uint64
	for _, name := range names {
		if v, ok := parseVersion(name); ok {
			vs = append(vs, v)
		}
	}
	slices.Sort(vs)
	return vs, nil
}

func (s *Store) readDirIfAny(path string) ([]string, error) {
	names, err := s.fs.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}
