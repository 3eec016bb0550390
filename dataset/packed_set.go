package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// setName is the description of a packed data set:
//
//	DIR/dataset.json   kind, fields, and digests of the packs
//	DIR/train/         a pack
//	DIR/test/          a pack, if there is a test set
const setName = "dataset.json"

const (
	setVersion  = 1
	maxSetBytes = 64 << 20
)

// set is the content of the file setName.
type set struct {
	Version      int             `json:"version"`
	Kind         string          `json:"kind"`                    // of the spec
	Spec         json.RawMessage `json:"spec"`                    // its fields, without paths
	Skipped      []string        `json:"skipped,omitempty"`       // skipped files and rows, and why
	SkippedCount int             `json:"skipped_count,omitempty"` // of all; Skipped may lack some
	Unused       []unused        `json:"unused,omitempty"`        // other files that were not used
	Notes        []Note          `json:"notes,omitempty"`
	Validation   int             `json:"validation,omitempty"` // the last samples of Train that are for validation
	Train        setPart         `json:"train"`
	Test         *setPart        `json:"test,omitempty"`
}

// setPart identifies a pack.
type setPart struct {
	Index       pack.Sum `json:"index"`             // SHA-256 of the pack's index
	Fingerprint pack.Sum `json:"fingerprint"`       // of the data set
	Classes     []int    `json:"classes,omitempty"` // number of samples of each class; empty if unknown
}

func decodeSet(text []byte) (*set, error) {
	s := &set{}
	if err := json.Unmarshal(text, s); err != nil {
		if at := (*json.SyntaxError)(nil); errors.As(err, &at) {
			return nil, fmt.Errorf("offset %d: %w", at.Offset, err)
		}
		return nil, err
	}
	if s.Version != setVersion {
		return nil, fmt.Errorf("version is %d, want %d", s.Version, setVersion)
	}
	return s, nil
}

// readSet reads the file setName.
func readSet(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	text, err := io.ReadAll(io.LimitReader(f, maxSetBytes+1))
	if err == nil && len(text) > maxSetBytes {
		err = fmt.Errorf("more than %d bytes", maxSetBytes)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// openSet opens a packed data set in a directory.
func openSet(dir string) (train, test *packed, s *set, err error) {
	text, err := readSet(filepath.Join(dir, setName))
	if err != nil {
		return nil, nil, nil, err
	}
	if s, err = decodeSet(text); err != nil {
		return nil, nil, nil, fmt.Errorf("%s: %w", filepath.Join(dir, setName), err)
	}
	open := func(name string, want *setPart) (*packed, error) {
		if want == nil {
			return nil, nil
		}
		at := filepath.Join(dir, name)
		r, err := pack.Open(at)
		if err != nil {
			return nil, err
		}
		return checkPart(r, at, *want)
	}
	train, test, err = both(s, open)
	return train, test, s, err
}

// both opens both parts, or neither after an error.
func both(s *set, open func(name string, want *setPart) (*packed, error)) (train, test *packed, err error) {
	if train, err = open("train", &s.Train); err != nil {
		return nil, nil, err
	}
	if test, err = open("test", s.Test); err != nil {
		return nil, nil, errors.Join(err, train.Close())
	}
	train.skipped, train.skippedCount, train.notes, train.unused = s.Skipped, s.SkippedCount, s.Notes, s.Unused
	train.held = s.Validation
	return train, test, nil
}

// checkPart returns the data set of a pack if the pack has the expected digest.
func checkPart(r *pack.Reader, at string, want setPart) (*packed, error) {
	var err error
	if r.Sum() != want.Index {
		err = fmt.Errorf("the index is %v, want %v by %s", r.Sum(), want.Index, setName)
	}
	var d *packed
	if err == nil {
		d, err = newPacked(r)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", at, err), r.Close())
	}
	d.at, d.print = at, want.Fingerprint
	if len(want.Classes) == d.Info().Classes {
		d.counts = want.Classes
	}
	return d, nil
}

// asDatasets converts the results of an open function, nil pointers to nil.
func asDatasets(train, test *packed, err error) (Dataset, Dataset, error) {
	if err != nil {
		return nil, nil, err
	}
	if test == nil {
		return train, nil, nil
	}
	return train, test, nil
}

// setWriter writes a packed data set into a temporary directory.
type setWriter struct {
	dir      string
	set      set
	parts    []*part
	heldFrom uint64 // the samples of the train set from this id on are for validation; 0 for none
	numerics int    // version of the rules by which the files are read
	pictures pictureRoom
	progress func(done, total int)
}

// part starts the train set, and at the second call the test set.
func (w *setWriter) part(meta packMeta) (*part, error) { return w.partOf(recordMeta{packMeta: meta}) }

func (w *setWriter) partOf(meta recordMeta) (*part, error) {
	dir := filepath.Join(w.dir, []string{"train", "test"}[len(w.parts)])
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	p, err := createRecords(dir, meta)
	if err != nil {
		return nil, err
	}
	w.parts = append(w.parts, p)
	return p, nil
}

// least returns the number of samples of the part that has the fewest.
func (w *setWriter) least() int {
	n := math.MaxInt
	for _, p := range w.parts {
		n = min(n, p.n)
	}
	return n
}

// finish reads the written samples to compute the fingerprints, and writes the description.
func (w *setWriter) finish() error {
	var named []setPart
	for i, p := range w.parts {
		sum, err := p.finish()
		if err != nil {
			return err
		}
		at := filepath.Join(w.dir, []string{"train", "test"}[i])
		r, err := pack.Open(at)
		if err != nil {
			return err
		}
		d, err := checkPart(r, at, setPart{Index: sum})
		if err != nil {
			return err
		}
		if i == 0 && w.heldFrom > 0 {
			for w.set.Validation < d.Len() && d.ID(d.Len()-1-w.set.Validation) >= w.heldFrom {
				w.set.Validation++
			}
		}
		print, err := d.fingerprint()
		if err = errors.Join(err, d.Close()); err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		named = append(named, setPart{sum, print, p.counts})
	}
	w.set.Train = named[0]
	if len(named) == 2 {
		w.set.Test = &named[1]
	}
	text, err := json.MarshalIndent(w.set, "", " ")
	if err != nil {
		return err
	}
	return writeSynced(filepath.Join(w.dir, setName), append(text, '\n'))
}

// writeSynced writes a file and syncs it.
func writeSynced(path string, text []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// writeSet writes the packed data set dir, which appears complete or not at all. If dir
// exists, it is kept, and the error is fs.ErrExist.
func writeSet(spec Spec, dir, doing string, progress func(Progress), fill func(*setWriter) error) (err error) {
	fields, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	dir = filepath.Clean(dir) // or filepath.Dir("packed/") would be "packed"
	above := filepath.Dir(dir)
	if err := os.MkdirAll(above, 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(above, tempPattern(filepath.Base(dir)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	w := &setWriter{dir: tmp, set: set{Version: setVersion, Kind: spec.Kind(), Spec: fields}}
	w.progress = func(done, total int) {
		if progress != nil {
			progress(Progress{Doing: doing, File: spec.Kind(), Done: int64(done), Total: int64(total)})
		}
	}
	err = fill(w)
	if err == nil {
		err = w.finish()
	}
	for _, p := range w.parts {
		err = errors.Join(err, p.w.Close())
	}
	if err = errors.Join(err, os.Chmod(tmp, 0o755)); err != nil {
		return err
	}
	if err := os.Rename(tmp, dir); err != nil {
		return err
	}
	return syncDir(above)
}

// sweepParts removes old temporary directories of killed processes.
func sweepParts(above string) error {
	entries, err := os.ReadDir(above)
	if ignoreMissing(err) != nil {
		return err
	}
	for _, d := range entries {
		if !d.IsDir() || !strings.HasPrefix(d.Name(), ".") || !strings.HasSuffix(d.Name(), ".part") {
			continue
		}
		at := filepath.Join(above, d.Name())
		last, err := lastWritten(at)
		if err == nil && time.Since(last) > tempLife {
			err = os.RemoveAll(at)
		}
		if ignoreMissing(err) != nil { // another process may remove it, too
			return err
		}
	}
	return nil
}

// lastWritten returns the newest modification time below a directory.
func lastWritten(dir string) (last time.Time, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
		return err
	})
	return last, err
}

// decoderVersions has a number for each result of numerics.Reading, which increases when a decoder changes its
// result for the same files.
var decoderVersions = map[int]int{numerics.Released: 2, 3: 5}

// decodeOnce opens the packed form of a data set in the cache, whose name is derived from
// the digest of the source files and the fields of the spec. If the cache lacks it, decode
// writes it.
func decodeOnce(ctx context.Context, env Env, spec Spec, sources [sha256.Size]byte, decode func(context.Context, *setWriter) error) (train, test Dataset, err error) {
	fields, err := json.Marshal(spec)
	if err != nil {
		return nil, nil, err
	}
	if _, ok := spec.(*CSV); ok && numerics.Of(env.Numerics) != numerics.Released {
		fields = fmt.Append(fields, "\ntarget ", env.Target)
		if env.Targets != nil {
			fields = fmt.Append(fields, "\ntargets ", env.Targets)
		}
	}
	cache, err := env.cache()
	if err != nil {
		return nil, nil, err
	}
	key := sha256.Sum256(fmt.Appendf(nil, "dlnode decoded %d\n%s\n%s\n%x", decoderVersions[numerics.Reading(env.Numerics)], spec.Kind(), fields, sources))
	dir := filepath.Join(cache, "decoded", spec.Kind()+"-"+hex.EncodeToString(key[:12]))
	tr, te, _, err := openSet(dir)
	if err == nil {
		return asDatasets(tr, te, nil)
	}
	if unreadable(err) {
		return nil, nil, err
	}
	if _, there := os.Lstat(dir); there == nil {
		env.log().Warn("a decoded data set is damaged and is decoded again", "error", err)
		if err := os.RemoveAll(dir); err != nil {
			return nil, nil, err
		}
	}
	if err := sweepParts(filepath.Dir(dir)); err != nil {
		env.log().Warn("can't remove the temporary files of a killed process", "error", err)
	}
	err = writeSet(spec, dir, "decoding", env.Progress, func(w *setWriter) error {
		w.numerics = numerics.Reading(env.Numerics)
		return decode(ctx, w)
	})
	if err != nil && !errors.Is(err, fs.ErrExist) { // another process has decoded it meanwhile
		return nil, nil, err
	}
	tr, te, _, err = openSet(dir)
	return asDatasets(tr, te, err)
}

// unreadable reports whether the system refused to read a file, such as for missing
// permissions. Decoded data are then kept; damaged ones are decoded again.
func unreadable(err error) bool {
	return errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF)
}

// cache returns the directory of fetched and decoded data sets.
func (e Env) cache() (string, error) {
	if e.CacheDir != "" {
		return e.CacheDir, nil
	}
	return DefaultCacheDir()
}

func (e Env) log() *slog.Logger {
	if e.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return e.Log
}

// at returns the path to open for a path of a spec.
func (e Env) at(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(e.Dir, path)
}

// failures are the files or rows that could not be decoded.
type failures struct {
	skip  bool
	total int
	n     int      // number of failures
	what  []string // errors of the first maxListed
	hint  string   // what else can be done about them
}

// maxListed limits the memory for a data set whose rows are all broken.
const maxListed = 10_000

// note records a failure.
func (b *failures) note(err error) {
	if b.n++; b.n <= maxListed {
		b.what = append(b.what, err.Error())
	}
}

// skipped returns the errors, to be stored with the data set.
func (b *failures) skipped() []string {
	if more := b.n - len(b.what); more > 0 {
		return append(slices.Clone(b.what), fmt.Sprintf("and %d more", more))
	}
	return b.what
}

// err returns an error with the failures, unless they are to be skipped and left samples
// remain.
func (b *failures) err(left int) error {
	if b.n == 0 || b.skip && left > 0 {
		return nil
	}
	shown, more := b.what, ""
	if len(shown) > 10 {
		shown, more = shown[:10], fmt.Sprintf("\n  and %d more", b.n-10)
	}
	hint := "to skip them, set on_broken: skip" + b.hint
	if b.skip {
		hint = "no sample remains"
	}
	return fmt.Errorf("%d of %d can't be decoded (%s):\n  %s%s", b.n, b.total, hint, strings.Join(shown, "\n  "), more)
}
