package dataset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Folder holds the fields shared by the kinds that read one folder per class:
//
//	CLASS/FILE, or train/CLASS/FILE and test/CLASS/FILE
//
// in a directory or in a tar, tar.gz or zip archive. A single top-level directory around everything is skipped. Split folders may
// have other common names, in any case, such as Training, valid or dev; a validation folder provides the validation set. Classes
// are numbered in name order, and files in subfolders of a class belong to that class. Hidden and system files are ignored; other
// unused files are reported. In a directory, symbolic links to files are followed. Any other link that could hide a sample or a
// class is an error, and so is a test class without training samples.
//
// A sample's ID is the index of its file in name order, counting training files first, then validation files, then test files.
type Folder struct {
	Path      string   `yaml:"path" json:"-"`                // path of the directory or archive
	Classes   []string `yaml:"classes" json:"classes"`       // class folders to read, in the order of their class IDs; by default all folders, sorted by name
	Shuffle   uint64   `yaml:"shuffle" json:"shuffle"`       // seed for shuffling the samples before they are split; 0 keeps them in name order
	TestSplit float64  `yaml:"test_split" json:"test_split"` // fraction of the samples, taken from the end, to use as the test set
	OnBroken  string   `yaml:"on_broken" json:"on_broken"`   // how to handle a file that cannot be decoded: "fail" or "skip"
}

// folderDefaults returns the default values of the fields.
func folderDefaults() Folder { return Folder{Shuffle: 1, OnBroken: "fail"} }

// folderPath describes the path of a folder for errors.
const folderPath = "a directory, or a tar, tar.gz or zip archive"

func (f *Folder) check() error {
	var errs []error
	for i, c := range f.Classes {
		name := fmt.Sprintf("classes[%d]", i)
		errs = append(errs, field.Check(c != "" && !strings.Contains(c, "/"), name, c, "the name of a folder"),
			field.Check(!slices.Contains(f.Classes[:i], c), name, c, "each class once"))
	}
	return errors.Join(append(errs,
		field.Check(len(f.Classes) != 1, "classes", f.Classes, "at least 2, or none for all folders"),
		checkSplit(f.TestSplit), checkBroken(f.OnBroken))...)
}

// describe returns the part of a descriptor that follows from embedding f.
func (f *Folder) describe(files folder.Kind) descriptor {
	return descriptor{
		Description: Description{Path: f.Path}, testSplit: &f.TestSplit, onBroken: &f.OnBroken,
		mayHoldOut: true, folder: f, files: files, rank: labeledData,
	}
}

func checkSplit(split float64) error {
	return field.Check(split >= 0 && split < 1, "test_split", split, "0 for none, or a fraction below 1")
}

func checkBroken(value string) error { return field.OneOf("on_broken", value, "fail", "skip") }

// source opens the folder of a spec. An empty path stands for the archive of a built-in dataset, which is downloaded if necessary.
func (f *Folder) source(ctx context.Context, spec Spec, kind folder.Kind, env Env) (src *source.Folder, err error) {
	path := f.Path
	if e, lookupErr := lookup(spec.Kind()); lookupErr == nil {
		if path, err = e.archive(ctx, env, path); err != nil {
			return nil, err
		}
	}
	src = &source.Folder{Kind: kind, Skip: f.OnBroken == "skip",
		Options: folder.Options{Classes: f.Classes, Shuffle: f.Shuffle, TestSplit: f.TestSplit, Numerics: env.Numerics}}
	src.Archive, err = env.openArchive(path, env.Numerics)
	return src, err
}

// openArchive opens a directory or an archive that a spec names, by the rules of a numerics version.
func (e Env) openArchive(path string, version int) (*source.Archive, error) {
	tmp, err := e.decodedDir()
	if err != nil {
		return nil, err
	}
	return source.OpenArchive(e.at(path), tmp, version)
}

// writeFiles applies info.Preprocess to the image or text files of a folder, as inference does.
func (w *setWriter) writeFiles(ctx context.Context, r *source.Records, info Info) error {
	m, classes := PreprocessingOf(info), match.NewClasses(r.Classes, 0)
	warnings := make([]string, r.Len()) // how each text is unlike the training data, if it is
	err := w.write(ctx, r, info, func(row int, fields [][]byte, x, y []float32) error {
		y[0] = float32(classes.Find(string(fields[source.ClassField])))
		if s := m.Preprocess.Image; s != nil {
			return w.budget.Decode(ctx, s, fields[source.ContentField], x)
		}
		return m.EncodeTextFile(fields[source.ContentField], x, func(w column.Warning) { warnings[row] = w.String() })
	})
	warned := map[string][]int{} // the rows that have each warning
	for row, text := range warnings {
		if text != "" {
			warned[text] = append(warned[text], row)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(warned)) {
		w.Warn("%s (%s; such files: %d)", text, r.Position(warned[text][0]), len(warned[text]))
	}
	return err
}

// arrangeFiles identifies the files of a folder by their content, and orders them by that. decode returns the text of a file, and is nil
// for images.
func arrangeFiles(ctx context.Context, r *source.Records, decode func(file []byte) (string, error)) error {
	scheme, rule := record.Text, record.SameTexts
	if decode == nil {
		scheme, rule = record.Image, record.SameBytes
	}
	err := r.Identify(ctx, scheme, rule, func(dst []byte, _ int, fields [][]byte) []byte {
		if decode == nil {
			return fields[source.ContentField]
		}
		text, _ := decode(fields[source.ContentField]) // the error recurs when the file is encoded
		return record.AppendField(dst, []byte(text))
	})
	r.Arrange()
	return err
}
