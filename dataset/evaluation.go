package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/field"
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
}

// ErrNoSplit is matched by the error for data that lacks the split of an [Other].
var ErrNoSplit = errors.New("the data has no such split")

func (o *Other) noSuchSplit() error { return fmt.Errorf("%w: %s", ErrNoSplit, o.Part) }

// OtherAt returns a spec for the labeled data at path: a directory or archive with one folder per class, or a table with the same
// columns as the training table. Unreadable files and rows are skipped. job is the spec that the model was trained on.
func OtherAt(path, part string, job Spec, like Info) (*Other, error) {
	o := &Other{Part: part, Like: like}
	steps := cmp.Or(like.Preprocess, &Preprocess{})
	table := source.IsTable(path)
	if _, texts := job.(*TextCSV); texts && !table {
		_, err := source.FindFiles(path)
		table = err == nil && (!source.IsArchive(path) || strings.HasSuffix(strings.ToLower(path), ".zip"))
	}
	if info, err := os.Stat(path); err == nil && steps.Text != nil { // any file that is not an archive is a table of texts
		table = table || info.Mode().IsRegular() && !source.IsArchive(path)
	}
	_, chats := job.(*Chats)
	records := source.HasRecords(path) || source.TableIn(path) != ""
	switch {
	case steps.Table != nil:
		of, ok := job.(*CSV)
		if !ok {
			return nil, errors.New("the checkpoint does not record the columns of its table")
		}
		spec := newCSV()
		spec.Table, spec.Target, spec.Targets, spec.SampleWeight = of.at(path), of.Target, of.Targets, of.SampleWeight
		o.Spec = spec
	case steps.Embeds():
		o.Spec = pairsAt(path, job)
	case like.Tagged():
		spec := newTagged()
		if of, ok := job.(*Tagged); ok {
			*spec = *of
		}
		spec.Table = spec.at(path)
		spec.Encoding = ""
		o.Spec = spec
	case steps.Text != nil && table:
		spec := newTextCSV()
		if of, ok := job.(*TextCSV); ok {
			spec.Table, spec.Text, spec.Label, spec.SampleWeight = of.Table, of.Text, of.Label, of.SampleWeight
		}
		spec.Table = spec.at(path)
		o.Spec = spec
	case steps.Text != nil:
		spec := newTextFolder()
		spec.Path, spec.OnBroken = path, "skip"
		o.Spec = &spec
	case steps.Windows != nil && (chats || records && steps.Windows.Model != nil): // the job may have read packed chats; a published model has none
		o.Spec = &Chats{Path: path, SequenceLength: steps.Windows.evaluated(), OnBroken: "skip", RowOrder: RowOrder{KeepOrder: true}}
	case steps.Windows != nil && steps.Windows.Model != nil && job == nil: // no end token is appended, as in Transformers
		o.Spec = &Corpus{Path: path, SequenceLength: steps.Windows.Length, Tokenizer: ofModel}
	case steps.Windows != nil:
		spec := &Corpus{Path: path, EndToken: steps.Windows.EndToken, SequenceLength: steps.Windows.Length, Tokenizer: ofModel}
		o.Spec = spec
		if records {
			spec.Text, spec.OnBroken = steps.Windows.TextKey, "skip"
		}
	case steps.Image != nil && !table:
		spec := newImageFolder(steps.Image.Height, steps.Image.Width)
		spec.Path, spec.OnBroken = path, "skip"
		o.Spec = &spec
	default:
		return nil, fmt.Errorf("%s: the model expects samples of shape %v, which cannot be read from such files", path, like.Input)
	}
	return o, nil
}

// at returns the table's options for another file.
func (t Table) at(path string) Table {
	t.Path, t.Test, t.TestSplit, t.Shuffle, t.OnBroken = path, "", 0, 0, "skip"
	return t
}

// Kind returns the kind of o.Spec.
func (o *Other) Kind() string { return o.Spec.Kind() }

// Validate implements [Spec].
func (o *Other) Validate() error {
	return errors.Join(field.OneOf("part", o.Part, "train", "validation", "test"), o.Spec.Validate())
}

func (o *Other) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	steps := cmp.Or(o.Like.Preprocess, &Preprocess{})
	if o.Like.Tagged() && o.Kind() != "tagged" && o.Kind() != "packed" {
		return nil, nil, fmt.Errorf("the data is of the kind %s, but the model expects tagged texts", o.Kind())
	}
	switch s := o.Spec.(type) {
	case folderSpec:
		_, kind := s.folder()
		if images := kind.Noun == folder.Images.Noun; images && steps.Image == nil || !images && steps.Text == nil {
			return nil, nil, o.wrongKind(kind.Noun)
		}
		var decode func(file []byte) (string, error)
		if steps.Text != nil {
			decode = steps.decode
		}
		return decodeRecords(ctx, env, o, nil, func(ctx context.Context, w *setWriter, r *source.Records) error {
			if err := arrangeFiles(ctx, r, decode); err != nil {
				return err
			}
			return w.writeFiles(ctx, r, o.info())
		})
	case *Corpus:
		if steps.Windows == nil {
			return nil, nil, o.wrongKind("a text corpus")
		}
		return o.openCorpus(ctx, env, *s, steps.Windows)
	case *Chats:
		if steps.Windows == nil {
			return nil, nil, o.wrongKind("chats")
		}
		return o.openRecords(ctx, env, s, steps.Windows)
	case *Tagged:
		if !o.Like.Tagged() {
			return nil, nil, o.wrongKind("tagged texts")
		}
		return decodeRecords(ctx, env, o, nil, (&taggedWriter{tokenizer: steps.Text, tags: o.Like.ClassNames, part: o.Part}).fill)
	case *TextCSV:
		if steps.Text == nil {
			return nil, nil, o.wrongKind("texts")
		}
		return o.openTexts(ctx, env, s)
	case *Pairs:
		return o.openPairs(ctx, env, s)
	case *CSV:
		if steps.Table == nil {
			return nil, nil, o.wrongKind("a table")
		}
		return o.openRows(ctx, env, s)
	}
	return o.openRaw(ctx, env)
}

// openRecords reads chats. Records without their usual keys are read as dlnode init would read them, or else as documents.
func (o *Other) openRecords(ctx context.Context, env Env, c *Chats, model *Windows) (train, test Dataset, err error) {
	train, test, noChats := c.decode(ctx, env, o, model, o.Part)
	if !errors.Is(noChats, chat.ErrNoChats) {
		return train, test, noChats
	}
	documents := Corpus{Path: c.Path, OnBroken: c.OnBroken, Text: cmp.Or(model.TextKey, "text"), EndToken: model.EndToken, Tokenizer: ofModel}
	if g, unclear := guessRecords(ctx, c.table(), Hints{}, env); unclear == nil && c.unset() && model.TextKey == "" {
		switch guessed := g.Spec.(type) {
		case *Corpus:
			documents.Text = guessed.Text
		case *Chats:
			return o.openGuessed(ctx, env, *c, guessed.ChatKeys, g.Notes)
		}
	}
	if train, test, err = (&Other{Spec: &documents, Part: o.Part, Like: o.Like, Required: o.Required}).openCorpus(ctx, env, documents, model); err != nil {
		err = fmt.Errorf("%w; as documents: %w\nTo read the data as a job does, specify the job file with --on", noChats, err)
	}
	return train, test, err
}

// openGuessed reads chats with keys that the notes explain.
func (o *Other) openGuessed(ctx context.Context, env Env, c Chats, keys ChatKeys, notes []string) (train, test Dataset, err error) {
	c.ChatKeys = keys
	spec := *o
	spec.Spec = &c
	if train, test, err = c.decode(ctx, env, &spec, o.Like.Preprocess.Windows, o.Part); err != nil {
		return nil, nil, err
	}
	m := manifestOf(train)
	for _, text := range notes {
		m.Notes = append(m.Notes, diag.Note{Text: text})
	}
	return train, test, nil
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

// openCorpus cuts a text into the windows of a model. For a pretrained model, whose context is often longer than the whole text, such a
// text is one shorter window.
func (o *Other) openCorpus(ctx context.Context, env Env, c Corpus, model *Windows) (train, test Dataset, err error) {
	if o.Required { // all of its text is read
		return nil, nil, o.noSuchSplit()
	}
	c.SequenceLength = model.evaluated()
	if model.Model == nil {
		c.EndToken = model.EndToken
	}
	train, test, err = c.decode(ctx, env, o, model)
	if short, ok := errors.AsType[tooShort](err); ok && model.Model != nil && short.tokens > 1 {
		c.SequenceLength = short.tokens - 1
		return c.decode(ctx, env, o, model)
	}
	return train, test, err
}

func (o *Other) wrongKind(have string) error {
	takes := fmt.Sprintf("samples of shape %v", o.Like.Input)
	if p := o.Like.Preprocess; p != nil {
		takes = map[bool]string{p.Image != nil: "images", p.Text != nil: "texts", p.Table != nil: "table rows", p.Windows != nil: "a text corpus"}[true]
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
	if p := info.Preprocess; p != nil && p.Image == nil {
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

// openTexts reads a table of texts.
func (o *Other) openTexts(ctx context.Context, env Env, t *TextCSV) (train, test Dataset, err error) {
	options := t.fitting(env)
	options.Given = tabular.Given{Features: t.features(o.Like.Preprocess.Text), Targets: givenTargets(o.Like)}
	if options.Given.Targets == nil {
		return nil, nil, errors.New("the model records neither classes nor the units of its label")
	}
	return decodeRecords(ctx, env, o, nil, func(ctx context.Context, w *setWriter, g *source.Records) error {
		if _, err := match.Columns(g.Header, false, t.Text, t.Label); err != nil {
			return fmt.Errorf("%w: specify the text and label columns with --on \"text_csv: {path: FILE, text: NAME, label: NAME}\"", err)
		}
		return o.fillTable(ctx, env, w, g, options)
	})
}

// openRows reads a table of features. Images that are not next to the table are looked for in o.Directory.
func (o *Other) openRows(ctx context.Context, env Env, c *CSV) (train, test Dataset, err error) {
	options, images := c.options(env), pictureNames(o.Like.Preprocess.Table)
	options.Given = tabular.Given{Features: o.Like.Preprocess.Table, Targets: givenTargets(o.Like)}
	if len(o.Like.Labels) > 0 {
		options.Targets = mapped(o.Like.Labels, func(l Label) string { return l.Name })
	}
	if options.Given.Targets == nil { // numerics version 2 does not normalize its target
		options.Given.Targets = []tabular.GivenTarget{{Column: Column{Scale: 1}}}
	}
	return decodeRecords(ctx, env, o, c.hashImages(ctx, env, images), func(ctx context.Context, w *setWriter, g *source.Records) error {
		places, err := match.Columns(g.Header, false, append(images, options.TargetNames()...)...)
		if err != nil {
			return err
		}
		if len(images) > 0 && options.Directory == "" && !(tabular.Table{Records: g}).HasImage("", g.Rows(o.Part)[0], places[0]) {
			options.Directory = env.at(o.Directory)
		}
		return o.fillTable(ctx, env, w, g, options)
	})
}

// fillTable writes the rows of the requested split.
func (o *Other) fillTable(ctx context.Context, env Env, w *setWriter, g *source.Records, options tabular.Options) error {
	options.Given.Evaluation, options.Given.Part = true, o.Part
	if name := options.SampleWeight; name != "" && match.Column(g.Header, name) < 0 {
		w.Note("the table has no column %s, so every sample has the weight 1", name)
		options.SampleWeight = ""
	}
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
