package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Other is a spec of labelled data for a model that was trained on others. Its samples are made as those that the model
// was trained on: images have their size, words their ids and numbers their scale, and classes are found by their names.
// Samples of other classes are skipped, with a warning.
type Other struct {
	Spec Spec   // the data
	Part string // "train", "validation" or "test", which counts only for data that have parts
	Like Info   // the samples that the model takes

	// Directory is where the pictures are that a table names, if they are not beside the table. "" is nowhere else.
	Directory string
}

// OtherAt returns a spec for the labelled data at a path: a folder or an archive with a folder for each class, or a table
// with the columns of the job's. Files and rows that can't be read are skipped. job is the spec that the model was trained
// by.
func OtherAt(path, part string, job Spec, like Info) (*Other, error) {
	o := &Other{Part: part, Like: like}
	steps := cmp.Or(like.Preprocess, &Preprocess{})
	table := isTable(path)
	if info, err := os.Stat(path); err == nil && steps.Text != nil { // no archive of texts
		table = table || info.Mode().IsRegular() && !isArchive(path)
	}
	switch {
	case steps.Table != nil:
		of, ok := job.(*CSV)
		if !ok {
			return nil, errors.New("the checkpoint does not name the columns of its table")
		}
		spec := newCSV()
		spec.Table, spec.Target, spec.Targets = of.at(path), of.Target, of.Targets
		o.Spec = spec
	case steps.Text != nil && table:
		spec := newTextCSV()
		if of, ok := job.(*TextCSV); ok {
			spec.Table, spec.Text, spec.Label = of.Table, of.Text, of.Label
		}
		spec.Table = spec.at(path)
		o.Spec = spec
	case steps.Text != nil:
		spec := newTextFolder()
		spec.Path, spec.OnBroken = path, "skip"
		o.Spec = &spec
	case steps.Windows != nil:
		o.Spec = &Corpus{Path: path, EndToken: steps.Windows.EndToken, SequenceLength: steps.Windows.Length, Tokenizer: ofModel}
	case steps.Image != nil && !table:
		spec := newImageFolder(steps.Image.Height, steps.Image.Width)
		spec.Path, spec.OnBroken = path, "skip"
		o.Spec = &spec
	default:
		return nil, fmt.Errorf("%s: the model takes samples of shape %v, which are not made of such files", path, like.Input)
	}
	return o, nil
}

// at returns the table's options for another file.
func (t Table) at(path string) Table {
	t.Path, t.Test, t.TestSplit, t.Shuffle, t.OnBroken = path, "", 0, 0, "skip"
	return t
}

// isTable reports whether a file name is that of a table.
func isTable(path string) bool {
	path = strings.TrimSuffix(strings.ToLower(path), ".gz")
	return slices.ContainsFunc([]string{".csv", ".tsv", ".tab", ".xlsx", ".parquet"}, func(ext string) bool { return strings.HasSuffix(path, ext) })
}

// Kind returns that of the data.
func (o *Other) Kind() string { return o.Spec.Kind() }

// Validate implements [Spec].
func (o *Other) Validate() error {
	return errors.Join(field.OneOf("part", o.Part, "train", "validation", "test"), o.Spec.Validate())
}

func (o *Other) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	steps := cmp.Or(o.Like.Preprocess, &Preprocess{})
	env.lenient = true
	switch s := o.Spec.(type) {
	case *ImageFolder:
		train, test, err = o.openFolder(ctx, env, &s.Folder, steps.Image != nil, pictureFiles)
	case *TextFolder:
		train, test, err = o.openFolder(ctx, env, &s.Folder, steps.Text != nil, textFiles)
	case *CatsVsDogs:
		f := s.Folder
		if f.Path, err = catsVsDogs().archive(ctx, env, f.Path); err == nil {
			train, test, err = o.openFolder(ctx, env, &f, steps.Image != nil, pictureFiles)
		}
	case *IMDb:
		f := s.Folder
		if f.Path, err = imdb().archive(ctx, env, f.Path); err == nil {
			train, test, err = o.openFolder(ctx, env, &f, steps.Text != nil, textFiles)
		}
	case *Corpus:
		if steps.Windows == nil {
			return nil, nil, o.wrongKind("a text to continue")
		}
		same := *s
		same.SequenceLength, same.EndToken = steps.Windows.Length, steps.Windows.EndToken
		train, test, err = same.decode(ctx, env, o, steps.Windows.Tokenizer)
	case *TextCSV:
		if steps.Text == nil {
			return nil, nil, o.wrongKind("texts")
		}
		train, test, err = s.decode(ctx, env, o, func(ctx context.Context, w *setWriter, t *table) error { return o.fillTexts(ctx, w, s, t.grid()) })
	case *CSV:
		if steps.Table == nil {
			return nil, nil, o.wrongKind("a table")
		}
		var pictures []string
		for _, p := range steps.Table.Pictures {
			pictures = append(pictures, p.Name)
		}
		train, test, err = s.decodeWith(ctx, env, o, s.hashPictures(ctx, env, &s.Table, pictures), func(ctx context.Context, w *setWriter, t *table) error {
			return o.fillRows(ctx, w, s, t.grid(), env)
		})
	default:
		return o.openNumbers(ctx, env)
	}
	return train, test, err
}

func (o *Other) wrongKind(have string) error {
	takes := fmt.Sprintf("samples of shape %v", o.Like.Input)
	if p := o.Like.Preprocess; p != nil {
		takes = map[bool]string{p.Image != nil: "images", p.Text != nil: "texts", p.Table != nil: "rows of a table", p.Windows != nil: "texts to continue"}[true]
	}
	return fmt.Errorf("the data hold %s, but the model takes %s", have, takes)
}

// openNumbers opens data that need no preprocessing. They must fit as they are.
func (o *Other) openNumbers(ctx context.Context, env Env) (Dataset, Dataset, error) {
	if b, known := Blank(o.Spec); known { // before it is fetched
		if err := o.fits(b.Info()); err != nil {
			return nil, nil, err
		}
	}
	train, test, err := Open(ctx, o.Spec, env)
	if err != nil {
		return nil, nil, err
	}
	if err := o.fits(train.Info()); err != nil {
		return nil, nil, errors.Join(err, Close(train, test))
	}
	if o.Part == "test" && test != nil {
		return test, nil, Close(train)
	}
	return train, nil, Close(test)
}

// fits returns an error if the model can't take samples as they are.
func (o *Other) fits(info Info) error {
	like := o.Like
	if !slices.Equal(info.Input, like.Input) {
		return fmt.Errorf("the data have samples of shape %v, but the model takes %v", info.Input, like.Input)
	}
	if info.Classes != like.Classes {
		return fmt.Errorf("the data have %d classes, but the model has %d", info.Classes, like.Classes)
	}
	if info.Sequence != like.Sequence {
		return errors.New("one of the data and the model has a class for each step, the other one for each sample")
	}
	if len(info.ClassNames) > 0 && len(like.ClassNames) > 0 && !slices.Equal(info.ClassNames, like.ClassNames) {
		return fmt.Errorf("the data have the classes %s, but the model knows %s", someOf(info.ClassNames), someOf(like.ClassNames))
	}
	if p := info.Preprocess; p != nil && p.Image == nil {
		if diff := PreprocessingOf(info).Differences("in the data", "in the model", PreprocessingOf(like)); len(diff) > 0 {
			return errors.New(strings.Join(diff, "\n  "))
		}
	}
	return nil
}

// classFinder finds the model's classes by the names in other data, and counts what it finds.
type classFinder struct {
	names   []string
	exact   map[string]int
	folded  map[string]int
	truth   map[bool]int   // classes that say yes and no in some words; nil for others
	counts  []int          // samples of each class
	unknown map[string]int // samples of each name that is no class
}

func newClassFinder(like Info) *classFinder {
	names := like.ClassNames
	if len(names) == 0 {
		for i := range like.Classes {
			names = append(names, strconv.Itoa(i))
		}
	}
	return &classFinder{names, placesOf(names), foldedNames(names), truthOf(names), make([]int, len(names)), map[string]int{}}
}

// truthOf returns the class that says yes and the one that says no, nil if the names are others.
func truthOf(names []string) map[bool]int {
	places := map[bool]int{}
	for i, name := range names {
		if yes, ok := column.ParseTruth([]byte(name)); ok {
			places[yes] = i
		}
	}
	if len(names) != 2 || len(places) != 2 {
		return nil
	}
	return places
}

// class returns the class with a name, or -1. Case and blanks may differ, programs write the class 1 as 1.0, and True, yes and
// 1 are the same.
func (c *classFinder) class(name string) int {
	if i, known := c.exact[name]; known {
		return i
	}
	if i, known := c.folded[column.Fold(name)]; known {
		return i
	}
	if whole, ok := strings.CutSuffix(name, ".0"); ok {
		if i, known := c.exact[whole]; known {
			return i
		}
	}
	if yes, ok := column.ParseTruth([]byte(name)); ok && c.truth != nil {
		return c.truth[yes]
	}
	return -1
}

// renumbered reports whether the model and the data number their classes in different ways, so that the same number may mean
// another class.
func (c *classFinder) renumbered() bool {
	isNumber := func(name string) bool { _, ok := column.Parse([]byte(name)); return ok }
	return !slices.ContainsFunc(c.names, func(name string) bool { return !isNumber(name) }) &&
		slices.ContainsFunc(slices.Collect(maps.Keys(c.unknown)), isNumber)
}

// report warns of classes that only the data or only the model has.
func (c *classFinder) report(w *setWriter) error {
	if len(c.names) == 0 {
		return nil
	}
	var absent, present []string
	for i, n := range c.counts {
		if n == 0 {
			absent = append(absent, c.names[i])
		} else {
			present = append(present, c.names[i])
		}
	}
	if len(c.unknown) > 0 && (len(present) == 0 || c.renumbered()) {
		there := append(present, slices.Collect(maps.Keys(c.unknown))...)
		column.Sort(there)
		return fmt.Errorf("the data have the classes %s, but the model knows %s", someOf(there), someOf(c.names))
	}
	if len(c.unknown) > 0 {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(c.unknown)) {
			list = append(list, fmt.Sprintf("%s (%d)", short(name), c.unknown[name]))
		}
		w.warn("samples of classes that the model doesn't know are skipped: %s", someOf(list))
	}
	if len(present) == 0 {
		return fmt.Errorf("no sample has a class that the model knows (want some of %s)", someOf(c.names))
	}
	if len(absent) > 0 {
		w.warn("the data have no sample of class %s", someOf(absent))
	}
	return nil
}

// info describes the samples of other data.
func (o *Other) info() Info {
	like := o.Like
	like.Name = o.Kind()
	return like
}

// imageFile and textFile convert a file to a sample.
func imageFile(s *picture.Steps, file []byte) ([]byte, error) {
	pixels := make([]byte, s.Len())
	return pixels, s.Decode(file, pixels)
}

func textRow(t *text.Tokenizer, s string) []int32 {
	row := make([]int32, t.MaxLen)
	t.Encode(s, row)
	return row
}
