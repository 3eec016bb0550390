package source

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file finds the files of a table. A path names a file, a directory, a zip file or a pattern, and may continue inside a zip
// file, as in data.zip/train-*.csv.

// Files lists the files of a table by split, each list in the order of its rows. [OpenFile] opens them.
type Files struct {
	Train, Validation, Test []string
	Unused                  []string // files that are not named after a split, although the training files are
	Others                  []string // up to numerics 9, files that are not read because others have a preferred format
	Partitions              []string // as in Inventory
	Notes                   diag.Log // likewise

	partitions map[string]map[string]string // the values of the partitions, by path
	replaced   []string                     // test files in whose place a job has another test set
	listing    [sha256.Size]byte            // digest of the names of all files that were found; zero for a single file
}

// FindFiles returns the files of the table at path, as [Account] finds them. They are all training files, unless their
// names or those of their directories imply different splits, as in train-00000-of-00002.parquet and test/part-0.csv.
func FindFiles(path string) (Files, error) { return (*Conversion)(nil).FindFiles(path) }

// FindFiles is like the function, and also finds the files that c converts.
func (c *Conversion) FindFiles(path string) (Files, error) { return c.findFiles(path, numerics.Newest) }

func (c *Conversion) findFiles(path string, version int) (f Files, err error) {
	root, pattern, info, err := cutPath(path)
	if err != nil {
		return Files{}, err
	}
	find := c.findByContent
	if numerics.FilesByExtension.In(version) {
		find = c.findByExtension
	}
	switch {
	case isZip(info):
		var z *zip.ReadCloser
		if z, err = zip.OpenReader(root); err != nil {
			return Files{}, fmt.Errorf("%s: %w", root, err)
		}
		defer z.Close() // only read from
		f, err = find(z, root, pattern)
	case !info.IsDir(), pattern != "." && !strings.ContainsAny(pattern, "*?["): // opening the file reports any error
		return Files{Train: []string{path}}, nil
	case numerics.FilesByExtension.In(version):
		f, err = find(os.DirFS(root), root, pattern)
	default:
		root, pattern = widenToLog(root, pattern)
		f, err = find(os.DirFS(root), root, pattern)
	}
	if err != nil {
		return Files{}, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// findByContent finds the files that a pattern selects in a tree, which is at the path root.
func (c *Conversion) findByContent(tree fs.FS, root, pattern string) (Files, error) {
	listing, err := listTree(tree, pattern)
	if err != nil {
		return Files{}, err
	}
	listing.conversion = c
	inv, err := Account(context.Background(), listing)
	if err != nil {
		return Files{}, err
	}
	f := Files{Partitions: inv.Partitions, Notes: inv.Notes, partitions: map[string]map[string]string{}}
	lists := [...]*[]string{
		split.None: &f.Unused, split.Train: &f.Train, split.Validation: &f.Validation, split.Test: &f.Test,
	}
	var names []string
	for _, p := range inv.Parts {
		path := filepath.Join(root, filepath.FromSlash(p.Name))
		*lists[p.Split] = append(*lists[p.Split], path)
		names, f.partitions[path] = append(names, p.Name), p.Partition
	}
	f.listing = digestNames(names)
	return f, nil
}

// PartitionsOf returns the values of the partition columns in one of the files. They include those that only the path
// of the table names, as in sales/year=2024.
func (f Files) PartitionsOf(path string) map[string]string {
	values := map[string]string{}
	for _, p := range partitionsOf(filepath.ToSlash(path)) {
		values[p.key] = p.value
	}
	maps.Copy(values, f.partitions[path])
	return values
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
