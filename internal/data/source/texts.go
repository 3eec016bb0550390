package source

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Texts are the files of a corpus: a list of files, a directory or an archive. They are read in chunks, so they may be larger than
// memory.
type Texts struct {
	path    string
	files   []string       // files that the path names or matches; nil if src is set
	src     *Archive       // a directory or an archive
	listed  *archive.Files // members of src; set by List
	Skipped []string       // members of src without a text extension; set by List
}

// OpenTexts opens a file, directory or archive, or the files that match a glob pattern. It may unpack an archive into the directory
// tmp. version is that of the numerics.
func OpenTexts(path, tmp string, version int) (*Texts, error) {
	info, err := os.Stat(path)
	if err == nil && (info.IsDir() || IsArchive(path)) {
		src, err := OpenArchive(path, tmp, version)
		if err != nil {
			return nil, err
		}
		src.Tidy = true // in every version
		return &Texts{path: path, src: src}, nil
	}
	if !files.IsPattern(path) {
		return &Texts{path: path, files: []string{path}}, err
	}
	matches, err := filepath.Glob(path)
	if err == nil && !numerics.ArtifactsAsData.In(version) {
		matches, err = samplesAmong(path, matches, version)
	}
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
	return &Texts{path: path, files: matches}, nil
}

// Close closes the files.
func (l *Texts) Close() (err error) {
	if l.listed != nil {
		err = l.listed.Close()
	}
	if l.src != nil {
		err = errors.Join(err, l.src.Close())
	}
	return err
}

// Digest returns a hash of the names and contents of the files, and adds their versions to read.
func (l *Texts) Digest(ctx context.Context, read Versions) (sum [sha256.Size]byte, err error) {
	if l.src != nil {
		return l.src.Digest(ctx, read)
	}
	h := sha256.New()
	for _, name := range l.files {
		sum, err := read.Digest(ctx, name)
		if err != nil {
			return sum, err
		}
		fmt.Fprintf(h, "%q %x\n", filepath.Base(name), sum)
	}
	h.Sum(sum[:0])
	return sum, read.add("texts at", l.path, sum)
}

// TextFile is one file of a corpus.
type TextFile struct {
	Name  string      // for messages
	Split split.Split // split implied by the names of the file and its directories
	open  func() (io.ReadCloser, error)
	text  func() ([]byte, error) // replaces open for the document in a record
}

// Documents returns a text file for each record, in file order, whose text is the field of a column. The fields must be JSON. empty lists
// the rows without a text.
func (r *Records) Documents(ctx context.Context, column int) (all []TextFile, empty []int, err error) {
	for k, rows := range [][]int{r.Train, r.Test} {
		err = errors.Join(err, r.Each(ctx, rows, func(row int, fields [][]byte) error {
			if field := fields[column]; len(field) == 0 || string(field) == `""` {
				empty = append(empty, row)
				return nil
			} else if field[0] != '"' {
				return r.Errorf(row, "%s: got %s, want a string", r.Header[column], diag.Short(string(field)))
			}
			f := TextFile{Name: r.Position(row), Split: []split.Split{split.Train, split.Test}[k], text: func() ([]byte, error) {
				var text string
				fields, err := r.Fields(row, nil)
				if err == nil {
					err = json.Unmarshal(fields[column], &text)
				}
				return []byte(text), err
			}}
			if k == 0 && r.ValidationID > 0 && r.ID(row) >= r.ValidationID {
				f.Split = split.Validation
			}
			all = append(all, f)
			return nil
		}))
	}
	return all, empty, err
}

// List returns the text files in name order.
func (l *Texts) List(ctx context.Context) (all []TextFile, err error) {
	for _, name := range l.files {
		all = append(all, TextFile{Name: name, Split: split.OfPath(filepath.Base(name)), open: func() (io.ReadCloser, error) { return os.Open(name) }})
	}
	if l.src == nil {
		return all, nil
	}
	if l.listed, err = l.src.List(ctx, l.src.TempDir); err != nil {
		return nil, err
	}
	for _, m := range l.listed.Members {
		if slices.Contains(CorpusExtensions, extension(m.Name)) {
			all = append(all, TextFile{Name: l.listed.Title(m), Split: split.OfPath(m.Name), open: func() (io.ReadCloser, error) { return l.listed.Open(m) }})
		} else {
			l.Skipped = append(l.Skipped, m.Name)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s: none of its %d files matches *%s (to read other files, use a pattern such as %s)",
			l.path, len(l.listed.Members), strings.Join(CorpusExtensions, ", *"), filepath.Join(l.path, "*.go"))
	}
	return all, nil
}

// EachLine calls use for each line of the given texts, including its line ending. A path is a file, a directory, an
// archive or a glob pattern. encoding applies to the texts that are not Unicode; if it is empty, it is detected from
// all of them. EachLine returns the encoding used, or "" if none was given or needed. It may unpack an archive into the
// directory tmp.
func EachLine(ctx context.Context, paths []string, encoding, tmp string, use func(line string)) (usual string, err error) {
	var texts []TextFile
	for _, path := range paths {
		l, err := OpenTexts(path, tmp, numerics.Newest)
		if err != nil {
			return "", err
		}
		defer func() { err = errors.Join(err, l.Close()) }()
		files, err := l.List(ctx)
		if err != nil {
			return "", err
		}
		texts = append(texts, files...)
	}
	if encoding == "" {
		found, _, err := ExamineTexts(ctx, texts, 0)
		if err != nil {
			return "", err
		}
		if encoding, err = found.Encoding(); err != nil { // the error counts chunks, not files
			return "", fmt.Errorf("%s: not UTF-8, and %w", found.Other, charset.ErrUnknown)
		}
	}
	return encoding, EachChunk(ctx, texts, func(p Chunk) (string, error) { return DecodeText(p.Text, encoding) }, func(_ Chunk, text string) error {
		for line := range strings.Lines(text) {
			use(line)
		}
		return ctx.Err()
	})
}

// ExamineTexts pools the evidence about the encoding of files. It also returns the total size of the first n files.
func ExamineTexts(ctx context.Context, files []TextFile, n int) (found *Detector, size int, err error) {
	found = &Detector{}
	err = EachChunk(ctx, files, func(p Chunk) (Evidence, error) { return Examine(p.Text), nil }, func(p Chunk, s Evidence) error {
		found.Add(files[p.File].Name, s)
		if p.File < n {
			size = p.at + len(p.Text)
		}
		return nil
	})
	return found, size, err
}
