package source

import (
	"archive/zip"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file finds the files of a table. A path names a file, a directory, a zip file or a pattern, and may continue inside a zip
// file, as in data.zip/train-*.csv.

// Files lists the files of a table by split, each list in the order of its rows. [OpenFile] opens them.
type Files struct {
	Train, Validation, Test []string
	Unused                  []string // files that are not named after a split, although the training files are
	Others                  []string // files that may hold records, but are not read because others have a preferred format

	replaced []string          // test files in whose place a job has another test set
	listing  [sha256.Size]byte // digest of the names of all files that were found; zero for a single file
}

// FindFiles returns the files of the table at path. They are all training files, unless their names or those of their directories
// imply different splits, as in train-00000-of-00002.parquet and test/part-0.csv.
func FindFiles(path string) (Files, error) { return (*Conversion)(nil).FindFiles(path) }

// FindFiles is like the function, and also finds the files that c converts.
func (c *Conversion) FindFiles(path string) (Files, error) {
	root, names, others, err := listTables(path, c)
	if err != nil {
		return Files{}, err
	}
	if names == nil {
		return Files{Train: []string{path}}, nil
	}
	by := map[split.Split][]string{}
	for _, name := range names {
		s := c.splitOf(name)
		by[s] = append(by[s], filepath.Join(root, filepath.FromSlash(name)))
	}
	f := Files{listing: digestNames(names)}
	for _, name := range others {
		f.Others = append(f.Others, filepath.Join(root, filepath.FromSlash(name)))
	}
	switch {
	case len(by) == 1:
		f.Train = by[c.splitOf(names[0])]
	case by[split.Train] == nil:
		f.Train, f.Validation, f.Test = by[split.None], by[split.Validation], by[split.Test]
	default:
		f.Train, f.Validation, f.Test, f.Unused = by[split.Train], by[split.Validation], by[split.Test], by[split.None]
	}
	return f, nil
}

func digestNames(names []string) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%q", names))
}

// All returns the files of all splits.
func (f Files) All() []string { return slices.Concat(f.Train, f.Validation, f.Test) }

// cutPath splits a path into the longest prefix that exists and the slash-separated rest, which is "." if the whole path exists.
func cutPath(path string) (root, rest string, info fs.FileInfo, err error) {
	root, rest = path, "."
	for {
		if info, err = os.Stat(root); err == nil || errors.Is(err, fs.ErrPermission) || root == filepath.Dir(root) {
			return root, filepath.ToSlash(rest), info, err
		}
		root, rest = filepath.Dir(root), filepath.Join(filepath.Base(root), rest)
	}
}

func isZip(info fs.FileInfo) bool {
	return !info.IsDir() && strings.EqualFold(filepath.Ext(info.Name()), ".zip")
}

// listTables returns the names of the tables at path, relative to root and in natural order. names is empty if path is
// a single file. others is as in [Files].
func listTables(path string, c *Conversion) (root string, names, others []string, err error) {
	root, pattern, info, err := cutPath(path)
	if err != nil {
		return "", nil, nil, err
	}
	tree := os.DirFS(root)
	switch {
	case isZip(info):
		z, err := zip.OpenReader(root)
		if err != nil {
			return "", nil, nil, fmt.Errorf("%s: %w", root, err)
		}
		defer z.Close() // only read from
		tree = z
	case !info.IsDir(), pattern != "." && !strings.ContainsAny(pattern, "*?["): // a single file; opening it reports any error
		return "", nil, nil, nil
	}
	if names, others, err = matchTables(tree, pattern, c); err == nil && len(names) == 0 {
		err = errors.New("no tables found (expected files that end in .csv, .tsv, .xlsx, .parquet or .jsonl)")
	}
	if err != nil {
		return "", nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(padNumbers(a), padNumbers(b)), cmp.Compare(a, b)) })
	return root, names, others, nil
}

// matchTables returns the files that match a pattern, and the tables below the directories that match it. Files that end in .json
// count as tables only if there are no others.
func matchTables(tree fs.FS, pattern string, c *Conversion) (names, others []string, err error) {
	matches, err := fs.Glob(tree, pattern)
	artifacts := artifact.In(tree)
	var converted, json []string
	for _, match := range artifacts.Without(matches) {
		err = errors.Join(err, fs.WalkDir(tree, match, func(name string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			// Spark and Excel begin the names of their own files with _ and ~$.
			ignored := name != pattern && (archive.LeftBehind(d.Name()) || strings.HasPrefix(d.Name(), "_") || strings.HasPrefix(d.Name(), "~$"))
			switch {
			case d.IsDir() && (ignored || artifacts.Is(name)):
				return fs.SkipDir
			case ignored || d.IsDir() || HasRecords(name) && artifacts.Is(name):
			case name == match || IsTable(name):
				names = append(names, name)
			case c.lists(name):
				converted = append(converted, name)
			case extension(name) == ".json":
				json = append(json, name)
			}
			return nil
		}))
	}
	switch {
	case names != nil:
		return names, slices.Concat(converted, json), err
	case converted != nil:
		return converted, json, err
	}
	return json, nil, err
}

var digitRuns = regexp.MustCompile(`[0-9]+`)

// padNumbers returns a key by which part-2 sorts before part-10.
func padNumbers(name string) string {
	return digitRuns.ReplaceAllStringFunc(name, func(n string) string { return fmt.Sprintf("%020s", n) })
}

// inZip returns the zip file that contains the file at path, and the name of the member. ok is false for an ordinary file.
func inZip(path string) (zipFile, member string, ok bool) {
	root, rest, info, err := cutPath(path)
	return root, rest, err == nil && isZip(info)
}

// OpenFile opens one of the [Files], which may be a member of a zip file.
func OpenFile(path string) (fs.File, error) {
	zipFile, member, ok := inZip(path)
	if !ok {
		return os.Open(path)
	}
	z, err := zip.OpenReader(zipFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", zipFile, err)
	}
	f, err := z.Open(member)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", zipFile, err), z.Close())
	}
	return zipMember{f, z}, nil
}

// zipMember is a file that closes its zip file.
type zipMember struct {
	fs.File
	zip io.Closer
}

func (m zipMember) Close() error { return errors.Join(m.File.Close(), m.zip.Close()) }
