package dataset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/parallel"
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

// folderSource describes the path of a folder for errors.
const folderSource = "a directory, or a tar, tar.gz or zip archive"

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

func checkSplit(split float64) error {
	return field.Check(split >= 0 && split < 1, "test_split", split, "0 for none, or a fraction below 1")
}

func checkBroken(value string) error { return field.OneOf("on_broken", value, "fail", "skip") }

// decode calls fill to pack the files of the folder, unless its samples are cached.
func (f *Folder) decode(ctx context.Context, env Env, spec Spec, kind folder.Kind, fill func(context.Context, *setWriter, *folder.Tree) error) (train, test Dataset, err error) {
	src, tmp, err := f.source(env)
	if err != nil {
		return nil, nil, err
	}
	return decodeArchive(ctx, env, spec, src, tmp, func(ctx context.Context, w *setWriter, files *archive.Files) error {
		t, err := f.tree(ctx, files, kind, env.Numerics)
		if err == nil {
			err = env.Fitted.renumber(t)
		}
		if err != nil {
			return err
		}
		w.manifest.Notes, w.manifest.Unused, w.validationFrom = t.Notes, t.Unused, t.ValidationFrom
		return fill(ctx, w, t)
	})
}

// tree assigns the files of a kind to splits and classes.
func (f *Folder) tree(ctx context.Context, files *archive.Files, kind folder.Kind, version int) (*folder.Tree, error) {
	return folder.Scan(ctx, files, kind, folder.Options{Classes: f.Classes, Shuffle: f.Shuffle, TestSplit: f.TestSplit, Numerics: version})
}

// source opens the folder. tmp is the directory for temporary files.
func (f *Folder) source(env Env) (src *archive.Source, tmp string, err error) {
	if tmp, err = env.decodedDir(); err != nil {
		return nil, "", err
	}
	if src, err = archive.Open(env.at(f.Path)); err != nil {
		return nil, "", err
	}
	src.Tidy = numerics.Of(env.Numerics) > numerics.Released
	if err := src.Check(); err != nil { // fail before hashing the whole file
		return nil, "", errors.Join(err, src.Close())
	}
	return src, tmp, nil
}

// withFiles calls use with the files of the folder.
func (f *Folder) withFiles(ctx context.Context, env Env, use func(*archive.Files) error) error {
	src, tmp, err := f.source(env)
	if err != nil {
		return err
	}
	defer src.Close() // only read from
	files, err := src.List(ctx, tmp)
	if err != nil {
		return err
	}
	return errors.Join(use(files), files.Close())
}

// folderOf returns a copy of the Folder in a spec and the kind of its files, or nil if the spec has none.
func folderOf(spec Spec) (*Folder, folder.Kind) {
	copied := func(f Folder) *Folder { return &f }
	switch s := spec.(type) {
	case *ImageFolder:
		return copied(s.Folder), folder.Images
	case *CatsVsDogs:
		return copied(s.Folder), folder.Images
	case *TextFolder:
		return copied(s.Folder), folder.Texts
	case *IMDb:
		return copied(s.Folder), folder.Texts
	}
	return nil, folder.Kind{}
}

// resolve sets an empty path to the archive of the spec, if that is a built-in dataset, and downloads the archive if necessary.
func (f *Folder) resolve(ctx context.Context, env Env, spec Spec) (err error) {
	if e, unknown := lookup(spec.Kind()); unknown == nil {
		f.Path, err = e.archive(ctx, env, f.Path)
	}
	return err
}

// writeFiles applies info.Preprocess to image or text files and writes them as the training set and, unless it is nil, the test set.
func (f *Folder) writeFiles(ctx context.Context, w *setWriter, files *archive.Files, train, test []folder.Sample, info Info) error {
	meta, limit := packMeta{inTokens, info}, int64(maxText)
	if s := info.Preprocess.Image; s != nil {
		meta.Encoding, limit = inBytes, imagefile.MaxBytes
		if s.Levels != 0 {
			meta.Encoding = inFloats
		}
	}
	bad, done := &diag.Failures{Skip: f.OnBroken == "skip", Total: len(train) + len(test)}, 0
	warned := map[string][]archive.Member{} // the files that have each warning
	for k, leaves := range [][]folder.Sample{train, test} {
		if k > 0 && leaves == nil {
			continue
		}
		p, err := w.part(meta)
		if err != nil {
			return err
		}
		err = parallel.Ordered(ctx, len(leaves), func(i int) (decoded, error) {
			file, err := files.Read(leaves[i].Member, limit)
			if err != nil {
				return decoded{err: err}, nil
			}
			d := info.Preprocess.decodeFile(ctx, &w.budget, file)
			if d.err != nil {
				d.err = fmt.Errorf("%s: %w", files.Title(leaves[i].Member), d.err)
			}
			return d, ctx.Err()
		}, func(i int, d decoded) error {
			done++
			w.progress(done, bad.Total)
			if d.warning != "" {
				warned[d.warning] = append(warned[d.warning], leaves[i].Member)
			}
			id, class := leaves[i].ID, float32(leaves[i].Class)
			switch {
			case d.err != nil:
				bad.Add(d.err)
				return nil
			case d.deep != nil:
				return p.addFloats(id, d.deep, class)
			case d.pixels != nil:
				return p.addBytes(id, d.pixels, class)
			}
			return p.addTokens(id, d.words, class)
		})
		if err != nil {
			return err
		}
	}
	for _, text := range slices.Sorted(maps.Keys(warned)) {
		w.Warn("%s (%s; such files: %d)", text, files.Title(warned[text][0]), len(warned[text]))
	}
	w.skip(bad)
	return bad.Err(w.least())
}

// decoded is a preprocessed file in one of three forms, or the error.
type decoded struct {
	pixels []byte
	deep   []float32 // a 16-bit grayscale image
	words  []int32
	err    error

	warning string // how a text is unlike the training data, if it is
}

// decodeFile preprocesses an image or text file.
func (p *Preprocess) decodeFile(ctx context.Context, budget *imagefile.Budget, file []byte) (d decoded) {
	s := p.Image
	if s == nil {
		x := make([]float32, p.Text.MaxLen)
		d.err = (&Preprocessing{Preprocess: p}).EncodeTextFile(file, x, func(w Warning) { d.warning = w.String() })
		d.words = tokenIDs(x)
		return d
	}
	err := budget.Decode(ctx, file, func() error {
		if s.Levels != 0 {
			d.deep = make([]float32, s.Len())
			return imagefile.Decode(s, file, d.deep)
		}
		d.pixels = make([]byte, s.Len())
		return s.Decode(file, d.pixels)
	})
	d.err = err
	return d
}
