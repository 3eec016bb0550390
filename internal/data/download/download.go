// Package download downloads files with known checksums into a cache directory, from a Go module, web mirrors or a local path.
// Interrupted downloads resume, and several processes may share the directory.
package download

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/cachefs"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// File is a file to download, with its expected size and checksum.
type File struct {
	Name   string
	Size   int64
	SHA256 string // lower-case hex
}

// Module is a version of a Go module that contains the files in its directory Dir.
type Module struct{ Path, Version, Dir string }

// Config says where files come from and where they go.
type Config struct {
	Dir      string   // destination
	From     string   // local file or directory to copy from, instead of Module and Mirrors
	Module   Module   // tried first, if Path is set
	Mirrors  []string // base URLs
	Offline  bool     // use neither Module nor Mirrors
	Progress func(source string, f File, done int64)
	Log      *slog.Logger
}

// downloader downloads files into one directory.
//
// A file is renamed into place once its checksum matches, so readers never see a partial file, and concurrent downloads replace it
// with an identical one. There is no lock and no fsync: a file corrupted by a power failure fails its checksum on the next use and
// is downloaded again. An interrupted download is kept in a separate file, from which the next one resumes.
type downloader struct {
	Config
	sources []source      // in the order to try
	keep    int64         // minimum size of an interrupted download worth keeping
	idle    time.Duration // a temporary file that has been idle this long was left by a killed process
}

// Files downloads the files that are missing from c.Dir or corrupt. c.Progress and c.Log must be set. If no source has a file,
// the error is an [*UnavailableError].
func Files(ctx context.Context, c Config, files []File) error {
	return newDownloader(c).run(ctx, files)
}

func newDownloader(c Config) *downloader {
	f := &downloader{Config: c, keep: 1 << 20, idle: 3 * mirrorStall}
	switch {
	case c.From != "":
		f.sources = []source{localSource(c.From)}
	case !c.Offline:
		if c.Module.Path != "" {
			f.sources = append(f.sources, &moduleSource{module: c.Module, limit: moduleLimit})
		}
		for _, base := range c.Mirrors {
			f.sources = append(f.sources, newMirrorSource(base, mirrorStall))
		}
	}
	return f
}

// run downloads the files that are missing or corrupt.
func (f *downloader) run(ctx context.Context, wanted []File) error {
	for _, file := range wanted {
		cached := Verify(file, filepath.Join(f.Dir, file.Name))
		if cached == nil {
			if err := files.Sweep(filepath.Join(f.Dir, file.Name)); err != nil {
				f.Log.Warn("cannot remove the temporary file of a killed process", "error", err)
			}
			continue
		}
		if !errors.Is(cached, fs.ErrNotExist) {
			f.Log.Warn("a cached file is corrupt; downloading it again", "error", cached)
		}
		if err := f.download(ctx, file, cached); err != nil {
			return err
		}
	}
	return nil
}

// download tries each source in turn. The source that succeeds is tried first for the next file, so that a dead source times out only
// once.
func (f *downloader) download(ctx context.Context, file File, cached error) error {
	missing := &UnavailableError{fmt.Errorf("%s could not be downloaded from any source:\n  cache: %w", file.Name, cached)}
	if f.Offline {
		missing.add("go module and mirrors", ErrOffline)
	}
	for i, s := range f.sources {
		err := f.store(ctx, s, file)
		if err == nil {
			f.Log.Info("downloaded", "file", file.Name, "bytes", file.Size, "source", s.String())
			f.sources[0], f.sources[i] = f.sources[i], f.sources[0]
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("downloading %s from %s: %w", file.Name, s, context.Cause(ctx))
		}
		f.Log.Warn("a download source failed", "file", file.Name, "source", s.String(), "error", err)
		missing.add(s.String(), err)
	}
	return missing
}

// store copies a file from s to a temporary file, verifies it and renames it. It resumes an interrupted download, and restarts
// from scratch if the result is corrupt.
func (f *downloader) store(ctx context.Context, s source, file File) error {
	from := f.resumable(file)
	err := f.storeFrom(ctx, s, file, from)
	if from > 0 && errors.As(err, new(corruptError)) {
		f.Log.Warn("a resumed download is corrupt; restarting it", "file", file.Name, "error", err)
		err = f.storeFrom(ctx, s, file, 0)
	}
	return err
}

// partial returns the path of an interrupted download.
func (f *downloader) partial(file File) string {
	return filepath.Join(f.Dir, "."+file.Name+".partial")
}

// takeOver resumes from the temporary file of a killed or idle process, if that is longer than the current partial download. If
// the process is still running, verification fails.
func (f *downloader) takeOver(file File) {
	var most int64
	if info, err := os.Stat(f.partial(file)); err == nil {
		most = info.Size()
	}
	best := ""
	entries, err := os.ReadDir(f.Dir)
	if cachefs.IgnoreMissing(err) != nil {
		f.Log.Warn("cannot look for interrupted downloads", "error", err)
	}
	for _, d := range entries {
		if !strings.HasPrefix(d.Name(), "."+file.Name+".") || !strings.HasSuffix(d.Name(), ".part") {
			continue
		}
		path := filepath.Join(f.Dir, d.Name())
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() && (files.Abandoned(path) || time.Since(info.ModTime()) > f.idle) &&
			info.Size() >= f.keep && info.Size() > most && info.Size() < file.Size {
			best, most = path, info.Size()
		}
	}
	if best == "" {
		return
	}
	if err := os.Rename(best, f.partial(file)); cachefs.IgnoreMissing(err) != nil {
		f.Log.Warn("cannot resume the download of a killed process", "error", err)
	}
}

// resumable returns the size of an interrupted download.
func (f *downloader) resumable(file File) int64 {
	f.takeOver(file)
	info, err := os.Stat(f.partial(file))
	if err != nil || info.Size() >= file.Size {
		return 0
	}
	return info.Size()
}

// storeFrom is one attempt of store. On failure, the temporary file is removed or kept for resuming.
func (f *downloader) storeFrom(ctx context.Context, s source, file File, from int64) (err error) {
	f.Progress(s.String(), file, from)
	in, from, err := s.open(ctx, file, from)
	if err != nil {
		return err
	}
	defer in.Close() // only read from
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	name, release, err := files.Temp(filepath.Join(f.Dir, file.Name))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	tmp, err := f.temporary(name, file, from)
	if err != nil {
		return err
	}
	have := from
	defer func() {
		if err != nil && have >= f.keep && !errors.As(err, new(corruptError)) {
			err = errors.Join(err, os.Rename(name, f.partial(file)))
		}
	}()
	have, err = f.copy(ctx, tmp, in, s.String(), file, from)
	if err := errors.Join(err, tmp.Chmod(0o644), tmp.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(tmp.Name(), filepath.Join(f.Dir, file.Name)), cachefs.IgnoreMissing(os.Remove(f.partial(file))))
}

// temporary creates the file to download to. If from is positive, it claims the interrupted download, which only one process can
// do.
func (f *downloader) temporary(name string, file File, from int64) (*os.File, error) {
	if from == 0 {
		return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	}
	if err := os.Rename(f.partial(file), name); err != nil {
		return nil, corruptError{err}
	}
	if info, err := os.Stat(name); err == nil && info.Size() != from {
		return nil, corruptError{fmt.Errorf("%s: another process is resuming this download", f.partial(file))}
	}
	return os.OpenFile(name, os.O_RDWR, 0)
}

// copy appends in to tmp, which holds from bytes, and verifies size and checksum. It reads at most one byte more than expected.
// have is the resulting size of tmp.
func (f *downloader) copy(ctx context.Context, tmp io.ReadWriter, in io.Reader, source string, file File, from int64) (have int64, err error) {
	h := sha256.New()
	if _, err := io.CopyN(h, tmp, from); err != nil {
		return 0, err
	}
	have = from
	in = io.LimitReader(in, file.Size+1-from)
	buf := make([]byte, 256<<10)
	for {
		if err := ctx.Err(); err != nil {
			return have, err
		}
		n, err := in.Read(buf)
		h.Write(buf[:n])
		if _, err := tmp.Write(buf[:n]); err != nil {
			return have, err
		}
		have += int64(n)
		f.Progress(source, file, have)
		if err == io.EOF {
			return have, file.check(have, h.Sum(nil))
		}
		if err != nil {
			return have, fmt.Errorf("after %d of %d bytes: %w", have, file.Size, err)
		}
	}
}

// corruptError is the error of a complete download that fails verification.
type corruptError struct{ error }

// check compares a size and checksum with the expected ones.
func (f File) check(size int64, sum []byte) error {
	switch got := hex.EncodeToString(sum); {
	case size > f.Size:
		return corruptError{fmt.Errorf("more than %d bytes", f.Size)}
	case size < f.Size:
		return corruptError{fmt.Errorf("%d bytes, want %d", size, f.Size)}
	case got != f.SHA256:
		return corruptError{fmt.Errorf("SHA-256 is %s, want %s", got, f.SHA256)}
	}
	return nil
}

// Verify checks the size and checksum of f at path. The error includes the path.
func Verify(f File, path string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close() // only read from
	h := sha256.New()
	n, err := io.Copy(h, io.LimitReader(in, f.Size+1))
	if err == nil {
		err = f.check(n, h.Sum(nil))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// ErrOffline is the reason that no source was tried in offline mode.
var ErrOffline = errors.New("not tried: offline mode")

// UnavailableError lists every source that was tried for a file and why it failed.
type UnavailableError struct{ error }

// Unwrap lets errors.Is find the causes.
func (e *UnavailableError) Unwrap() error { return e.error }

func (e *UnavailableError) add(source string, err error) {
	e.error = fmt.Errorf("%w\n  %s: %w", e.error, source, err)
}
