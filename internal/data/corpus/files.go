// Package corpus reads and tokenizes plain text for language models. It streams the files in chunks, so a corpus may be larger
// than memory.
package corpus

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/dataset/charset"
	"github.com/dlnode/dlnode/internal/data/cachefs"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/textenc"
)

// Extensions are the extensions of the files that are read from a directory or archive, in lower case and without .gz.
var Extensions = []string{".txt", ".text", ".md", ".tokens", ".raw"}

// Source is the source of a corpus: a list of files, a directory or an archive.
type Source struct {
	path    string
	files   []string        // files that the path names or matches; nil if src is set
	src     *archive.Source // a directory or an archive
	listed  *archive.Files  // members of src; set by List
	Skipped []string        // members of src without a text extension; set by List
}

// Open opens a file, directory or archive, or the files that match a glob pattern.
func Open(path string) (*Source, error) {
	info, err := os.Stat(path)
	if err == nil && (info.IsDir() || folder.IsArchive(path)) {
		src, err := archive.Open(path)
		if err != nil {
			return nil, err
		}
		src.Tidy = true
		if err := src.Check(); err != nil {
			return nil, errors.Join(err, src.Close())
		}
		return &Source{path: path, src: src}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) || !strings.ContainsAny(path, "*?[") {
		return &Source{path: path, files: []string{path}}, err
	}
	matches, err := filepath.Glob(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	matches = slices.DeleteFunc(matches, func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && info.IsDir()
	})
	if len(matches) == 0 {
		return nil, fmt.Errorf("%s: no file matches the pattern", path)
	}
	return &Source{path: path, files: matches}, nil
}

// Close closes the files.
func (l *Source) Close() (err error) {
	if l.listed != nil {
		err = l.listed.Close()
	}
	if l.src != nil {
		err = errors.Join(err, l.src.Close())
	}
	return err
}

// Digest returns a hash of the names and contents of the files.
func (l *Source) Digest(ctx context.Context) (sum [sha256.Size]byte, err error) {
	if l.src != nil {
		return l.src.Digest(ctx)
	}
	h := sha256.New()
	for _, name := range l.files {
		sum, err := cachefs.Digest(ctx, name)
		if err != nil {
			return sum, err
		}
		fmt.Fprintf(h, "%q %x\n", filepath.Base(name), sum)
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}

// File is one file of a corpus.
type File struct {
	Name  string      // for messages
	split split.Split // split implied by the names of the file and its directories
	open  func() (io.ReadCloser, error)
}

// List returns the text files in name order. It may unpack an archive into the directory tmp.
func (l *Source) List(ctx context.Context, tmp string) (all []File, err error) {
	for _, name := range l.files {
		all = append(all, File{name, split.OfPath(filepath.Base(name)), func() (io.ReadCloser, error) { return os.Open(name) }})
	}
	if l.src == nil {
		return all, nil
	}
	if l.listed, err = l.src.List(ctx, tmp); err != nil {
		return nil, err
	}
	for _, m := range l.listed.Members {
		if ext := path.Ext(strings.TrimSuffix(strings.ToLower(m.Name), ".gz")); slices.Contains(Extensions, ext) {
			all = append(all, File{l.listed.Title(m), split.OfPath(m.Name), func() (io.ReadCloser, error) { return l.listed.Open(m) }})
		} else {
			l.Skipped = append(l.Skipped, m.Name)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s: none of its %d files matches *%s (to read other files, use a pattern such as %s)",
			l.path, len(l.listed.Members), strings.Join(Extensions, ", *"), filepath.Join(l.path, "*.go"))
	}
	return all, nil
}

// EachLine calls use for each line of the texts at paths, and returns the encoding of those that are not Unicode. See
// dataset.EachLine.
func EachLine(ctx context.Context, paths []string, encoding, tmp string, use func(line string)) (usual string, err error) {
	var texts []File
	for _, path := range paths {
		l, err := Open(path)
		if err != nil {
			return "", err
		}
		defer func() { err = errors.Join(err, l.Close()) }()
		files, err := l.List(ctx, tmp)
		if err != nil {
			return "", err
		}
		texts = append(texts, files...)
	}
	if encoding == "" {
		found, _, err := examine(ctx, texts, 0)
		if err != nil {
			return "", err
		}
		if encoding, err = found.Encoding(); err != nil { // the error counts chunks, not files
			return "", fmt.Errorf("%s: not UTF-8, and %w", found.Other, charset.ErrUnknown)
		}
	}
	for _, f := range texts {
		err := f.read(func(piece []byte, _ bool) error {
			text, err := textenc.Decode(piece, encoding)
			if err != nil {
				return fmt.Errorf("%s: %w", f.Name, err)
			}
			for line := range strings.Lines(text) {
				use(line)
			}
			return ctx.Err()
		})
		if err != nil {
			return "", err
		}
	}
	return encoding, nil
}

// examine pools the evidence about the encoding of files. It also returns the total size of the first n files.
func examine(ctx context.Context, files []File, n int) (found *textenc.Detector, size int, err error) {
	found = &textenc.Detector{}
	err = eachChunk(ctx, files, func(p chunk) (textenc.Evidence, error) { return textenc.Examine(p.text), nil }, func(p chunk, s textenc.Evidence) error {
		s.Name = files[p.file].Name
		if found.Add(s); p.file < n {
			size = p.at + len(p.text)
		}
		return nil
	})
	return found, size, err
}
