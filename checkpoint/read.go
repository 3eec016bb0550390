package checkpoint

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ErrNone is wrapped by the error from Latest if a run has no valid checkpoint.
var ErrNone = errors.New("no usable checkpoint")

// Damage is the error for a corrupt checkpoint.
type Damage struct {
	Path   string // the checkpoint's directory, or that of its shared base
	File   string // the corrupt file
	Reason string // missing, truncated, digest mismatch, …
	Err    error  // the underlying file system or decoder error, if any
}

// Error returns the file's path and the reason.
func (d *Damage) Error() string {
	return join(d.Path, d.File) + ": " + d.Reason
}

// Unwrap returns Err.
func (d *Damage) Unwrap() error { return d.Err }

// Skipped is a corrupt checkpoint that Latest skipped.
type Skipped struct {
	Path   string // its directory
	Reason string // the file and the problem
}

// Latest returns the newest valid checkpoint of the run with the given fingerprint, and the newer corrupt ones that it skipped, newest
// first. The error wraps ErrNone if there is no valid checkpoint.
func (s *Store) Latest(fingerprint [32]byte) (snap *Snapshot, skipped []Skipped, err error) {
	dir := s.runDir(fingerprint)
	for range attempts {
		if snap, skipped, err = s.latest(dir, fingerprint); !errors.Is(err, errPruned) {
			break
		}
	}
	if err != nil {
		return nil, skipped, fmt.Errorf("checkpoint: find the newest checkpoint in %s: %w", dir, err)
	}
	return snap, skipped, nil
}

// errPruned means that another process removed a checkpoint while it was being read, so a newer one exists.
var errPruned = errors.New("pruned by another process")

func (s *Store) latest(dir string, fingerprint [32]byte) (*Snapshot, []Skipped, error) {
	versions, err := s.versions(dir)
	if err != nil {
		return nil, nil, err
	}
	var skipped []Skipped
	for _, version := range slices.Backward(versions) {
		path := join(dir, versionName(version))
		snap, err := s.loadOf(path, fingerprint)
		if err == nil {
			return snap, skipped, nil
		}
		if files.MayBeIntact(err) { // skipping it would lose its steps
			return nil, skipped, err
		}
		if there, lookErr := s.exists(path); !there {
			return nil, skipped, errors.Join(errPruned, lookErr)
		}
		skipped = append(skipped, Skipped{Path: path, Reason: reason(path, err)})
	}
	return nil, skipped, fmt.Errorf("%w (%d corrupt)", ErrNone, len(skipped))
}

// Versions returns the state versions of a run's checkpoints, oldest first.
func (s *Store) Versions(fingerprint [32]byte) ([]uint64, error) {
	versions, err := s.versions(s.runDir(fingerprint))
	if err != nil {
		return nil, fmt.Errorf("checkpoint: list the checkpoints of run %s: %w", Hash(fingerprint), err)
	}
	return versions, nil
}

// LoadVersion reads and verifies the checkpoint with the given state version. The error wraps a *Damage if it is corrupt.
func (s *Store) LoadVersion(fingerprint [32]byte, version uint64) (*Snapshot, error) {
	snap, err := s.loadOf(join(s.runDir(fingerprint), versionName(version)), fingerprint)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: load: %w", err)
	}
	return snap, nil
}

// loadOf loads a checkpoint of the run with that fingerprint.
func (s *Store) loadOf(path string, fingerprint [32]byte) (*Snapshot, error) {
	return s.load(path, func(m Manifest) error {
		if m.Trajectory != fingerprint {
			return &Damage{Path: path, File: manifestFile, Reason: fmt.Sprintf("belongs to run %s, not %s", m.Trajectory, Hash(fingerprint))}
		}
		return misplaced(m, path)
	})
}

// reason returns the text of an error without the checkpoint's path.
func reason(path string, err error) string {
	var d *Damage
	if errors.As(err, &d) && d.Path == path {
		return d.File + ": " + d.Reason
	}
	return err.Error()
}

// misplaced returns an error if a checkpoint's path does not match its manifest.
func misplaced(m Manifest, path string) error {
	dir, name := filepath.Base(filepath.Dir(path)), filepath.Base(path)
	switch {
	case m.Trajectory.String()[:runDigits] != dir:
		return &Damage{Path: path, File: manifestFile, Reason: fmt.Sprintf("belongs to run %s, not %s…", m.Trajectory, dir)}
	case versionName(m.Transition) != name:
		return &Damage{Path: path, File: manifestFile, Reason: fmt.Sprintf("belongs to version %d, not %s", m.Transition, name)}
	}
	return nil
}

// Load reads and verifies the checkpoint at path, which may be outside the store. The error wraps a *Damage if it is corrupt.
func (s *Store) Load(path string) (*Snapshot, error) {
	snap, err := s.load(path, func(Manifest) error { return nil })
	if err != nil {
		return nil, fmt.Errorf("checkpoint: load: %w", err)
	}
	return snap, nil
}

func (s *Store) load(path string, check func(Manifest) error) (*Snapshot, error) {
	defer s.Hold(path)()
	m, err := s.readManifest(path)
	if err != nil {
		return nil, err
	}
	if err := check(m); err != nil {
		return nil, err
	}
	snap := m.blank()
	for _, f := range m.Files {
		if err := s.loadFile(snap, path, f); err != nil {
			return nil, err
		}
	}
	return s.widenQuantized(snap), nil
}

// loadFile reads a file of a checkpoint into the snapshot, and verifies it.
func (s *Store) loadFile(snap *Snapshot, path string, f FileSum) error {
	if f.Name == trainedFile {
		return s.loadIndexed(snap, path, f)
	}
	if err := checkSize(path, f); err != nil {
		return err
	}
	r, err := s.openSized(path, f)
	if err != nil {
		return err
	}
	if a, ok := r.(*assembled); ok && a.base.Path != "" {
		snap.Frozen, snap.SharedBase = a.frozen, true
		if isIndexed(a.base) {
			snap.BaseIndex = pieces.Index{}
		}
	} else if err := files.CheckSize(f.Size/4, f.Size); err != nil { // less than its tensors take, even in 16 bits
		return errors.Join(fmt.Errorf("%s: %w", join(path, f.Name), err), r.Close())
	}
	decoder, _, err := s.decoderFor(r)
	if err != nil {
		_ = r.Close() // read-only
		return err
	}
	return s.readChecked(r, path, f, func(r io.Reader) error { return readPart(snap, decoder, f.Name, r, f.Size) })
}

// checkSize returns an error if a manifest lists a JSON file that is too large to be read whole.
func checkSize(path string, f FileSum) error {
	if filepath.Ext(f.Name) != ".json" {
		return nil
	}
	switch err := files.CheckSize(f.Size, files.MaxJSON); {
	case files.IsRefusal(err):
		return &Damage{Path: path, File: f.Name, Reason: "malformed: " + err.Error(), Err: err}
	case err != nil:
		return fmt.Errorf("%s: %w", join(path, f.Name), err)
	}
	return nil
}

// Verify compares the sizes and digests of a checkpoint's files with its manifest. The error wraps a *Damage if they differ.
func (s *Store) Verify(path string) error {
	if _, err := s.verify(path); err != nil {
		return fmt.Errorf("checkpoint: verify: %w", err)
	}
	return nil
}

func (s *Store) verify(path string) (Manifest, error) {
	defer s.Hold(path)()
	m, err := s.verifyListed(path)
	if err == nil && !m.IsWhole() {
		err = s.verifyBaseOf(path)
	}
	return m, err
}

// verifyListed verifies the files that the manifest lists.
func (s *Store) verifyListed(path string) (Manifest, error) {
	defer s.Hold(path)()
	m, err := s.readManifest(path)
	if err != nil {
		return m, err
	}
	for _, f := range m.Files {
		if err := s.verifyFile(path, f); err != nil {
			return m, err
		}
	}
	return m, nil
}

func (s *Store) verifyFile(path string, f FileSum) error {
	return s.readFile(path, f, func(io.Reader) error { return nil })
}

func (s *Store) readManifest(path string) (Manifest, error) {
	b, err := s.readSmall(path, manifestFile, maxManifest)
	if err != nil {
		return Manifest{}, err
	}
	m, err := parseManifest(b)
	if err != nil {
		return Manifest{}, &Damage{Path: path, File: manifestFile, Reason: err.Error()}
	}
	if !m.IsWhole() {
		e := Entry{Path: path, Manifest: m}
		m.whole = sync.OnceValues(func() (Manifest, error) { return s.wholeManifest(e) })
	}
	return m, nil
}

// readSmall reads a whole file of at most limit bytes.
func (s *Store) readSmall(path, name string, limit int64) ([]byte, error) {
	r, size, err := s.fs.Open(join(path, name))
	if err != nil {
		return nil, unreadable(path, name, err)
	}
	defer r.Close()
	if size > limit {
		return nil, &Damage{Path: path, File: name, Reason: fmt.Sprintf("malformed: %d bytes, the limit is %d", size, limit)}
	}
	b, err := readAll(r, size)
	if err != nil {
		return nil, unreadable(path, name, err)
	}
	return b, nil
}

// readFile passes the content of a file to use and verifies its digest.
func (s *Store) readFile(path string, f FileSum, use func(io.Reader) error) error {
	r, err := s.openSized(path, f)
	if err != nil {
		return err
	}
	return s.readChecked(r, path, f, use)
}

// readChecked is readFile for an open file, which it closes. A digest mismatch has precedence over an error from use, which it probably
// caused.
func (s *Store) readChecked(r io.ReadCloser, path string, f FileSum, use func(io.Reader) error) error {
	defer r.Close()
	var used error
	got, err := hashWrites(f.Size, func(h io.Writer) error {
		tee := io.TeeReader(r, h)
		used = use(tee)
		_, err := io.Copy(discard{}, tee)
		return err
	})
	if err != nil {
		return unreadable(path, f.Name, err)
	}
	if got != f.SHA256 {
		if a, ok := r.(*assembled); ok && a.base.Path != "" { // one of its two files is corrupt
			return cmp.Or[error](s.verifyBase(a.base), &Damage{Path: path, File: trainedFile, Reason: "with its base, " + wrongDigest(got, f.SHA256)})
		}
		return &Damage{Path: path, File: f.Name, Reason: wrongDigest(got, f.SHA256)}
	}
	if used != nil {
		return &Damage{Path: path, File: f.Name, Reason: "malformed: " + used.Error(), Err: used}
	}
	return nil
}

func unreadable(path, name string, err error) error {
	if errors.As(err, new(*Damage)) {
		return err
	}
	d := &Damage{Path: path, File: name, Reason: "unreadable: " + err.Error(), Err: err}
	if errors.Is(err, fs.ErrNotExist) {
		d.Reason = "missing"
	}
	return d
}

// openSized opens a file of a checkpoint and checks its size against the manifest.
func (s *Store) openSized(path string, f FileSum) (io.ReadCloser, error) {
	r, size, err := s.open(path, f.Name)
	if err != nil {
		return nil, unreadable(path, f.Name, err)
	}
	if size == f.Size {
		return r, nil
	}
	_ = r.Close() // read-only
	format := "too long: %d bytes, the manifest says %d"
	if size < f.Size {
		format = "truncated: %d of %d bytes"
	}
	return nil, &Damage{Path: path, File: f.Name, Reason: fmt.Sprintf(format, size, f.Size)}
}

func wrongDigest(got, want Hash) string {
	return fmt.Sprintf("digest mismatch: sha256 is %s, the manifest says %s", got, want)
}

// Entry is a checkpoint in a listing. Only its manifest is verified.
type Entry struct {
	Path       string
	Transition uint64   // the state version, from the directory name
	Manifest   Manifest // zero if Err is set
	Err        error    // a *Damage if the manifest is corrupt
}

// List returns all checkpoints in the store, ordered by run and version. An entry that another process removes concurrently may have
// Err set.
func (s *Store) List() ([]Entry, error) {
	dirs, err := s.runDirs()
	if err != nil {
		return nil, fmt.Errorf("checkpoint: list %s: %w", s.dir, err)
	}
	var all []Entry
	for _, dir := range dirs {
		entries, err := s.listDir(dir)
		if err != nil {
			return nil, fmt.Errorf("checkpoint: list %s: %w", dir, err)
		}
		all = append(all, entries...)
	}
	return all, nil
}

func (s *Store) listDir(dir string) ([]Entry, error) {
	versions, err := s.versions(dir)
	if err != nil {
		return nil, err
	}
	entries := make([]Entry, 0, len(versions))
	for _, v := range versions {
		entries = append(entries, s.entry(join(dir, versionName(v)), v))
	}
	return entries, nil
}

func (s *Store) entry(path string, version uint64) Entry {
	defer s.Hold(path)()
	e := Entry{Path: path, Transition: version}
	m, err := s.readManifest(path)
	if err == nil {
		err = misplaced(m, path)
	}
	e.Err = err
	if err == nil {
		e.Manifest = m
	}
	return e
}

// Run is a run in a store, with what is needed to compare its job with another.
type Run struct {
	ID     [32]byte // its fingerprint
	Newest Entry    // the newest checkpoint with a valid manifest and job
	Job    []byte   // canonical JSON of the job fields that affect the result
}

// Trajectories returns the runs in the store that have a checkpoint with a readable job. It reads no tensors.
func (s *Store) Trajectories() ([]Run, error) {
	dirs, err := s.runDirs()
	if err != nil {
		return nil, fmt.Errorf("checkpoint: list the runs in %s: %w", s.dir, err)
	}
	var runs []Run
	for _, dir := range dirs {
		entries, err := s.listDir(dir)
		if err != nil {
			return nil, fmt.Errorf("checkpoint: list %s: %w", dir, err)
		}
		for _, e := range slices.Backward(entries) {
			if e.Err != nil {
				continue
			}
			if job, err := s.readJob(e); err == nil {
				runs = append(runs, Run{ID: e.Manifest.Trajectory, Newest: e, Job: job})
				break
			}
		}
	}
	return runs, nil
}

// Meta returns the content of the meta.json of a checkpoint, as [Snapshot.Meta] has it. It reads no tensors.
func (s *Store) Meta(e Entry) ([]byte, error) {
	i := slices.IndexFunc(e.Manifest.Files, func(f FileSum) bool { return f.Name == metaFile })
	if i < 0 {
		return nil, fmt.Errorf("checkpoint: %s has no %s", e.Path, metaFile)
	}
	return s.readListed(e, e.Manifest.Files[i])
}

func (s *Store) readJob(e Entry) ([]byte, error) { return s.readListed(e, e.Manifest.Files[0]) }

func (s *Store) readListed(e Entry, f FileSum) (content []byte, err error) {
	if err := checkSize(e.Path, f); err != nil {
		return nil, err
	}
	defer s.Hold(e.Path)()
	err = s.readFile(e.Path, f, func(r io.Reader) error {
		content, err = readAll(r, f.Size)
		return err
	})
	return content, err
}
