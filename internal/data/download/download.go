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
	"time"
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
	Private  bool     // as in Transfer
	Progress func(source string, f File, done int64)
	Log      *slog.Logger
}

// downloader downloads files into one directory.
type downloader struct {
	Config
	sources  []source      // in the order to try
	patience time.Duration // as in Transfer
}

// Files downloads the files that are missing from c.Dir or corrupt. c.Progress and c.Log must be set. If no source has a file,
// the error is an [*UnavailableError].
func Files(ctx context.Context, c Config, files []File) error {
	return newDownloader(c).run(ctx, files)
}

func newDownloader(c Config) *downloader {
	f := &downloader{Config: c, patience: 3 * mirrorStall}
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
	path, hidden := filepath.Join(f.Dir, file.Name), filepath.Join(f.Dir, "."+file.Name)
	t := &Transfer{Path: path, Part: hidden + ".partial", Size: file.Size, Check: file.check, Patience: f.patience}
	t.Private = f.Private
	if len(f.sources) > 0 {
		release, err := t.Lock(ctx, hidden+".lock", f.Log.With("file", file.Name))
		if err != nil {
			return fmt.Errorf("downloading %s: %w", file.Name, err)
		}
		defer release()                // a later download removes what is left
		if Verify(file, path) == nil { // another process has downloaded it
			return nil
		}
	}
	missing := &UnavailableError{fmt.Errorf("%s could not be downloaded from any source:\n  cache: %w", file.Name, cached)}
	if f.Offline {
		missing.add("go module and mirrors", ErrOffline)
	}
	for i, s := range f.sources {
		t.Open = func(from int64) (io.ReadCloser, int64, error) { return s.open(ctx, file, from) }
		t.Progress = func(done int64) { f.Progress(s.String(), file, done) }
		err := t.Run(ctx)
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

// check compares the size and the checksum of some content with the expected ones.
func (f File) check(content io.Reader) error {
	h := sha256.New()
	size, err := io.Copy(h, io.LimitReader(content, f.Size+1))
	switch got := hex.EncodeToString(h.Sum(nil)); {
	case err != nil:
		return err
	case size > f.Size:
		return fmt.Errorf("more than %d bytes", f.Size)
	case size < f.Size:
		return fmt.Errorf("%d bytes, want %d", size, f.Size)
	case got != f.SHA256:
		return fmt.Errorf("SHA-256 is %s, want %s", got, f.SHA256)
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
	if err := f.check(in); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// ErrOffline is the reason that no source was tried in offline mode.
var ErrOffline = errors.New("not tried: offline mode")

// UnavailableError lists every source that was tried for a file and why it failed.
// It is transient if one of these failures is.
type UnavailableError struct{ error }

// Unwrap lets errors.Is find the causes.
func (e *UnavailableError) Unwrap() error { return e.error }

func (e *UnavailableError) add(source string, err error) {
	e.error = fmt.Errorf("%w\n  %s: %w", e.error, source, err)
}
