package source

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
)

// The kinds of files.
const (
	Image = "image" // one image
	Text  = "text"  // one text
	CSV   = "csv"   // one record per row
	TSV   = "tsv"   // likewise, tab-separated
	IDX   = "idx"   // 8-bit images
	NPY   = "npy"   // NumPy arrays
	JSON  = "json"  // arrays of numbers, or objects that are the rows of a table
)

// Extensions are the file name extensions of each kind, in lower case and without compression.
var Extensions = map[string][]string{
	Image: folder.Images.Extensions,
	Text:  folder.Texts.Extensions,
	CSV:   {".csv", ".xlsx", ".parquet"},
	TSV:   {".tsv", ".tab"},
	IDX:   {".idx"},
	NPY:   {".npy", ".npz"},
	JSON:  {".json", ".jsonl", ".ndjson"},
}

// TableExtensions are the extensions of tables. They do not include .json, since most such files hold metadata.
var TableExtensions = slices.Concat(Extensions[CSV], Extensions[TSV], Extensions[JSON][1:])

// CorpusExtensions are the extensions of the files that [Texts] reads from a directory or archive.
var CorpusExtensions = []string{".txt", ".text", ".md", ".tokens", ".raw"}

// extension is like plainExtension, but knows only gzip.
func extension(path string) string {
	return filepath.Ext(strings.TrimSuffix(strings.ToLower(path), ".gz"))
}

// plainExtension returns the extension that a file has before it is compressed, in lower case.
func plainExtension(path string) string {
	return strings.ToLower(filepath.Ext(compressed.TrimExtension(path)))
}

// KindOf returns the kind of a file by its extension, or "" if that is unknown.
func KindOf(path string) string {
	for kind, extensions := range Extensions {
		if slices.Contains(extensions, plainExtension(path)) {
			return kind
		}
	}
	return ""
}

// IsTable reports whether a path has the extension of a table.
func IsTable(path string) bool { return slices.Contains(TableExtensions, plainExtension(path)) }

// HasRecords reports whether a path has the extension of a table or of JSON.
func HasRecords(path string) bool { return IsTable(path) || KindOf(path) == JSON }

// IsArchive reports whether a path has the extension of a supported archive.
func IsArchive(path string) bool {
	path = strings.ToLower(path)
	return slices.ContainsFunc([]string{".zip", ".tar", ".tar.gz", ".tgz"}, func(ext string) bool { return strings.HasSuffix(path, ext) })
}

// IsArrays reports whether a path is an .npz file or a directory of .npy files.
func IsArrays(path string) bool {
	if strings.EqualFold(filepath.Ext(path), ".npz") {
		return true
	}
	files, err := filepath.Glob(filepath.Join(path, "*.npy"))
	return err == nil && len(files) > 0
}

// TableIn returns the path, relative to a folder that has tables and no class folders, of its table: the name of the file if there is
// one, and "." if there are several or the folder has a log. For any other folder it returns "".
func TableIn(dir string) (name string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "" // not a directory, or the reader will report the error
	}
	if root, _ := widenToLog(dir, ".", numerics.Newest); firstLog(os.DirFS(root), ".", new(Listing).logs()) != "" {
		return "."
	}
	artifacts := artifact.In(os.DirFS(dir))
	tables, folders := 0, 0
	for _, e := range entries {
		switch {
		case strings.HasPrefix(e.Name(), "."):
		case (e.IsDir() || IsTable(e.Name())) && artifacts.Is(e.Name()):
		case e.IsDir():
			folders++
		case IsTable(e.Name()):
			tables, name = tables+1, e.Name()
		}
	}
	switch {
	case folders > 1:
		return ""
	case tables > 1, tables == 1 && !standsAlone(dir, name):
		return "."
	}
	return name
}

// standsAlone reports whether nothing suggests that the file name is only a part of the table in dir. Tables in other
// directories don't, unless these are partitions.
func standsAlone(dir, name string) bool {
	files, err := FindFiles(dir)
	if err != nil {
		return errors.Is(err, ErrNoTables) || errors.Is(err, fs.ErrPermission) // otherwise the reader reports it
	}
	isBeside := func(path string) bool {
		return filepath.Dir(path) == filepath.Clean(dir) && filepath.Base(path) != name
	}
	warns := slices.ContainsFunc(files.Notes, func(n diag.Note) bool { return n.Warning })
	return !warns && files.Partitions == nil && !slices.ContainsFunc(slices.Concat(files.All(), files.Unused), isBeside)
}
