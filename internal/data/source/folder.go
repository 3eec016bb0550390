package source

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/match"
)

// Archive is an open directory, or a tar, tar.gz or zip file.
type Archive struct {
	*archive.Source
	TempDir string

	path    string
	version int // of the numerics
}

// OpenArchive opens a directory or an archive by the rules of a numerics version. It rejects any other file by its first bytes.
func OpenArchive(path, tmp string, version int) (*Archive, error) {
	src, err := archive.Open(path)
	if err != nil {
		return nil, err
	}
	src.Tidy = !numerics.PlainFolders.In(version)
	src.Exclude = artifactsIn(path, version)
	if err := src.Check(); err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return &Archive{src, tmp, path, numerics.Of(version)}, nil
}

// WithFiles calls use with the files of the archive.
func (a *Archive) WithFiles(ctx context.Context, use func(*archive.Files) error) error {
	files, err := a.List(ctx, a.TempDir)
	if err != nil {
		return err
	}
	return errors.Join(use(files), files.Close())
}

// Digest implements [Source].
func (a *Archive) Digest(ctx context.Context, read Versions) ([sha256.Size]byte, error) {
	sum, err := a.Source.Digest(ctx)
	return sum, errors.Join(err, read.add(fmt.Sprintf("files (numerics %d) in", a.version), a.path, sum))
}

// Folder is the [Source] of the files in class folders. Each file is a record.
type Folder struct {
	*Archive
	folder.Options
	Kind folder.Kind
	Skip bool // skip invalid files instead of failing

	// Model, if set, has the classes of a trained model. The records are then the files of the split Part in the folders that are named
	// after these classes, at any depth.
	Model *match.Classes
	Part  string
}

// The fields of the record of a file.
const (
	ContentField = iota
	ClassField   // one of Records.Classes
)

// With implements [Source].
func (f *Folder) With(ctx context.Context, use func(*Records) error) error {
	return f.WithFiles(ctx, func(files *archive.Files) error {
		t, err := f.tree(ctx, files)
		if err != nil {
			return err
		}
		return use(f.records(t))
	})
}

// tree assigns the files to splits and classes.
func (f *Folder) tree(ctx context.Context, files *archive.Files) (*folder.Tree, error) {
	if f.Model == nil {
		return folder.Scan(ctx, files, f.Kind, f.Options)
	}
	samples, err := f.Kind.Samples(ctx, files, f.Numerics)
	if err != nil {
		return nil, err
	}
	t := &folder.Tree{Files: files, Classes: f.Model.Names, Train: folder.Match(files, samples, f.Part, f.Model)}
	if err := f.Model.Report(&t.Notes); err != nil {
		return nil, fmt.Errorf("%s: %w", files.Path, err)
	}
	return t, nil
}

// records numbers the files of a tree in the order of their IDs.
func (f *Folder) records(t *folder.Tree) *Records {
	byID := func(a, b folder.Sample) int { return cmp.Compare(a.ID, b.ID) }
	all := slices.Concat(t.Train, t.Test)
	slices.SortFunc(all, byID)
	r := &Records{
		Header: []string{ContentField: "content", ClassField: "class"}, ValidationID: t.ValidationFrom, Notes: t.Notes, Unused: t.Unused,
		Path: t.Files.Path, Classes: t.Classes, Failures: &diag.Failures{Skip: f.Skip, Total: len(all)},
		parts: []part{{rowReader: &members{t.Files, all, t.Classes, f.Kind.MaxBytes}}},
	}
	if f.Model == nil {
		r.Order = Order{Seed: f.Shuffle, CutTest: f.TestSplit > 0}
	}
	rowsOf := func(samples []folder.Sample) (rows []int) {
		for _, s := range samples {
			row, _ := slices.BinarySearchFunc(all, s, byID)
			rows = append(rows, row)
			if s.Deep {
				r.Deep = append(r.Deep, row)
			}
		}
		return rows
	}
	r.Train, r.Test = rowsOf(t.Train), rowsOf(t.Test)
	return r
}

// members reads the files of a folder as rows.
type members struct {
	files    *archive.Files
	samples  []folder.Sample
	classes  []string
	maxBytes int64
}

func (m *members) Len() int         { return len(m.samples) }
func (m *members) Number(i int) int { return int(m.samples[i].ID) }
func (m *members) Line(int) int     { return 0 }

func (m *members) file(i int) (path, name string) {
	return m.files.Title(m.samples[i].Member), m.samples[i].Name
}

func (m *members) Row(i int, dst [][]byte) ([][]byte, error) {
	content, err := m.files.Read(m.samples[i].Member, m.maxBytes)
	return append(dst[:0], content, []byte(m.classes[m.samples[i].Class])), err
}
