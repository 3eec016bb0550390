package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// Other is a spec for evaluating a trained model on labeled data that it was not trained on. The samples get the model's
// preprocessing (image size, vocabulary, normalization), and classes are matched by name. Samples of unknown classes are skipped
// with a warning.
type Other struct {
	Spec Spec   // the data
	Part string // split to read: "train", "validation" or "test"; if the data has no such split, another one stands in, unless Required is set
	Like Info   // describes the samples that the model was trained on

	// Directory, if set, is searched for the images of a table that are not next to the table.
	Directory string
	// Required makes it an error, ErrNoSplit, if the data has no split named Part.
	Required bool `json:",omitempty"`
	// Where, if set, replaces a table's job field "where". A condition on a column that the table lacks is not applied.
	Where string `json:",omitempty"`

	time string // split_by_time of the model's job
}

// ErrNoSplit is matched by the error for data that lacks the split of an [Other].
var ErrNoSplit = errors.New("the data has no such split")

func (o *Other) noSuchSplit() error { return fmt.Errorf("%w: %s", ErrNoSplit, o.Part) }

// OtherAt returns a spec for the labeled data at path: a directory or archive with one folder per class, NumPy
// arrays, or a table with the same columns as the training table.
// Unreadable files and rows are skipped. job is the spec that the model was trained on.
func OtherAt(path, part string, job Spec, like Info) (*Other, error) {
	o := &Other{Part: part, Like: like}
	defaults := mapped(kinds, func(newSpec func() Spec) Spec { return newSpec() })
	for _, spec := range append([]Spec{job}, defaults...) {
		if forPath := descriptorOf(spec).forPath; forPath != nil && o.Spec == nil {
			o.Spec = forPath(o, path, job)
		}
	}
	switch {
	case o.Spec == nil && like.samples() == trait.Rows:
		return nil, errors.New("the checkpoint does not record the columns of its table")
	case o.Spec == nil:
		return nil, fmt.Errorf("%s: the model expects samples of shape %v, which cannot be read from such files", path, like.Input)
	case Describe(o.Spec).Table:
		o.Where = Describe(job).Where
		if urls.IsBucket(path) {
			return o, nil
		}
		return o, guess.CheckTables(path, path)
	}
	return o, nil
}

// samples derives what a sample is from its preprocessing. Chats have the preprocessing of a corpus.
func (i Info) samples() trait.Samples {
	switch steps := cmp.Or(i.Preprocess, &Preprocess{}); {
	case steps.Table != nil:
		return trait.Rows
	case steps.Embeds():
		return trait.Pairs
	case i.Tagged():
		return trait.Tagged
	case steps.Text != nil:
		return trait.Texts
	case steps.Windows != nil:
		return trait.Corpus
	case steps.Image != nil:
		return trait.Images
	}
	return trait.Arrays
}

// isTextTable reports whether a text model reads a path as a table, as it does every file but an archive.
func isTextTable(path string) bool {
	info, err := os.Stat(path)
	isFile := err == nil && info.Mode().IsRegular()
	return source.IsTable(path) || (isFile && !source.IsArchive(path))
}

// hasRecords reports whether a language model reads a path as the records of a table.
func hasRecords(path string) bool { return source.HasRecords(path) || source.TableIn(path) != "" }

// at returns the table's options for another file.
func (t Table) at(path string) Table {
	t.Path, t.Test, t.Where, t.TestSplit, t.Shuffle, t.OnBroken = path, "", "", 0, 0, "skip"
	return t
}

// Kind returns the kind of o.Spec.
func (o *Other) Kind() string { return o.Spec.Kind() }

// Validate implements [Spec].
func (o *Other) Validate() error {
	return errors.Join(field.OneOf("part", o.Part, "train", "validation", "test"), checkFilter(o.Where), o.Spec.Validate())
}

func (o *Other) descriptor() descriptor { return descriptor{open: o.open} }

func (o *Other) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if o.Like.Tagged() && o.Kind() != "tagged" && o.Kind() != "packed" {
		return nil, nil, fmt.Errorf("the data is of the kind %s, but the model expects tagged texts",
			diag.DataName(o.Kind()))
	}
	if openFor := descriptorOf(o.Spec).openFor; openFor != nil {
		return openFor(ctx, env, o)
	}
	return o.openRaw(ctx, env)
}

// steps returns the preprocessing of the model, or no steps if it has none.
func (o *Other) steps() *Preprocess { return cmp.Or(o.Like.Preprocess, &Preprocess{}) }

// openFiles reads the images or texts of a folder.
func (o *Other) openFiles(ctx context.Context, env Env) (train, test Dataset, err error) {
	var decode func(file []byte) (string, error)
	if steps := o.steps(); steps.Text != nil {
		decode = steps.decode
	}
	return decodeRecords(ctx, env, o, nil, func(ctx context.Context, w *setWriter, r *source.Records) error {
		if err := arrangeFiles(ctx, r, decode); err != nil {
			return err
		}
		return w.writeFiles(ctx, r, o.info())
	})
}

// evaluated returns the number of tokens in a sample for evaluation. The whole context of a published model may need more memory than
// a machine has, so it is shortened for a large vocabulary.
func (w *Windows) evaluated() int {
	const maxLogits = 1 << 30
	if w.Model != nil {
		return min(w.Length, maxLogits/w.Tokenizer.Size())
	}
	return w.Length
}

func (o *Other) wrongKind(have string) error {
	var takes string
	switch p := o.Like.Preprocess; {
	case p.TakesNumbers():
		takes = fmt.Sprintf("samples of shape %v", o.Like.Input)
	case p.Windows != nil:
		takes = "a text corpus"
	case p.Table != nil:
		takes = "table rows"
	case p.Text != nil:
		takes = "texts"
	case p.Image != nil:
		takes = "images"
	}
	return fmt.Errorf("the data contains %s, but the model expects %s", have, takes)
}

// openRaw opens data that needs no preprocessing, and so must already match the model.
func (o *Other) openRaw(ctx context.Context, env Env) (Dataset, Dataset, error) {
	if b, known := Blank(o.Spec); known { // check before downloading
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
	return o.splitOf(train, test)
}

// splitOf returns the split o.Part of some data, and closes the rest.
func (o *Other) splitOf(train, test Dataset) (Dataset, Dataset, error) {
	switch cut := train.Len() - HeldOut(train); {
	case o.Part == "test" && test != nil:
		return test, nil, Close(train)
	case !o.Required:
		return train, nil, Close(test)
	case o.Part == "train":
		return Slice(train, 0, cut), nil, Close(test)
	case o.Part == "validation" && cut < train.Len():
		return Slice(train, cut, train.Len()), nil, Close(test)
	}
	return nil, nil, errors.Join(o.noSuchSplit(), Close(train, test))
}

// fits returns an error if the samples do not match the model.
func (o *Other) fits(info Info) error {
	like := o.Like
	if !slices.Equal(info.Input, like.Input) {
		return fmt.Errorf("the data has samples of shape %v, but the model expects %v", info.Input, like.Input)
	}
	if info.Classes != like.Classes {
		return fmt.Errorf("the data has %d classes, but the model has %d", info.Classes, like.Classes)
	}
	if info.Sequence != like.Sequence {
		return errors.New("label mismatch between the data and the model: one has a label per time step, the other a label per sample")
	}
	if len(info.ClassNames) > 0 && len(like.ClassNames) > 0 && !slices.Equal(info.ClassNames, like.ClassNames) {
		return fmt.Errorf("the data has the classes %s, but the model was trained on %s", diag.List(info.ClassNames), diag.List(like.ClassNames))
	}
	if p := info.Preprocess; p.rescales() || like.Preprocess.rescales() || !p.TakesNumbers() && p.Image == nil {
		if diff := PreprocessingOf(info).Differences("in the data", "in the model", PreprocessingOf(like)); len(diff) > 0 {
			return errors.New(strings.Join(diff, "\n  "))
		}
	}
	return nil
}

// info describes the evaluation samples.
func (o *Other) info() Info {
	like := o.Like
	like.Name = o.Kind()
	return like
}

// fillTable writes the rows of the requested split.
func (o *Other) fillTable(ctx context.Context, env Env, w *setWriter, g *source.Records, options tabular.Options) error {
	options.Given.Evaluation, options.Given.Part, options.Given.Time = true, o.Part, o.time
	options.SampleWeight = weightsIn(g.Header, options.SampleWeight, w.Log)
	err := fillTable(ctx, env, w, g, options, func(r *tabular.Fitted) Info {
		info := o.info()
		if info.Preprocess.MultiLabel() {
			info.setLabels(r.ClassNames())
		}
		return info
	})
	if classes := options.Given.Targets[0].Classes; err == nil && classes != nil && len(o.Like.Labels) == 0 {
		copy(classes.Counts, w.parts[0].counts)
		return classes.Report(w.Log)
	}
	return err
}

// weightsIn returns the job's column of sample weights, or "" if an evaluated table lacks it.
func weightsIn(header []string, name string, log *diag.Log) string {
	if name != "" && match.Column(header, name) < 0 {
		log.Note("the table has no column %s, so every sample has the weight 1", name)
		return ""
	}
	return name
}
