package source

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file presents the catalog of a local table by split, and opens its files.

// Files lists the files of a table by split, each list in the order of its rows. [OpenFile] opens them.
type Files struct {
	Train, Validation, Test []string
	Unused                  []string // files that are not named after a split, although the training files are
	Others                  []string // up to numerics 9, files that are not read because others have a preferred format
	Partitions              []string // as in Inventory
	Notes                   diag.Log // likewise

	byPath   map[string]*File
	replaced []string          // test files in whose place a job has another test set
	listing  [sha256.Size]byte // digest of the names of all files that were found; zero for a single file
}

// FindFiles returns the files of the table at path, as [Account] finds them. They are all training files, unless their
// names or those of their directories imply different splits, as in train-00000-of-00002.parquet and test/part-0.csv.
func FindFiles(path string) (Files, error) { return (*Conversion)(nil).FindFiles(path) }

// FindFiles is like the function, and also finds the files that c converts.
func (c *Conversion) FindFiles(path string) (Files, error) { return c.findFiles(path, numerics.Newest) }

func (c *Conversion) findFiles(path string, version int) (Files, error) {
	catalog, err := Location{Path: path, Numerics: version, Conversion: c}.listLocal(context.Background())
	if err != nil {
		return Files{}, err
	}
	f := Files{Others: catalog.others, Partitions: catalog.Partitions, Notes: catalog.Notes, byPath: map[string]*File{}}
	lists := [...]*[]string{
		split.None: &f.Unused, split.Train: &f.Train, split.Validation: &f.Validation, split.Test: &f.Test,
	}
	var names []string
	for _, p := range catalog.Parts {
		*lists[p.Split] = append(*lists[p.Split], p.Path)
		names, f.byPath[p.Path] = append(names, p.Name), p
	}
	if !catalog.single {
		f.listing = digestNames(names)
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
