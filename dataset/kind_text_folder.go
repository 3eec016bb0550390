package dataset

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/format/field"
)

// TextFolder reads a text classification dataset from .txt files, with one folder per class. Each text is converted to a sequence
// of token IDs, as in Keras' text preprocessing. The vocabulary is built from the training texts.
type TextFolder struct {
	Folder       `yaml:",inline"`
	Encoding     string `yaml:"encoding,later" json:"encoding,omitempty"` // encoding of files that are not Unicode, such as windows-1252 or shift_jis; detected by default
	text.Options `yaml:",inline"`
}

// Kind returns "text_folder".
func (*TextFolder) Kind() string { return "text_folder" }

func (f *TextFolder) descriptor() descriptor {
	d := f.describe(folder.Texts)
	d.Set, d.encoding = trait.Set{Samples: trait.Texts, Text: &f.Options, Fields: f.jobFields}, &f.Encoding
	d.open, d.adopts, d.forPath, d.openFor, d.detect = f.open, f.acceptedPart, f.forPath, f.openFor, detectTextFolder
	return d
}

func detectTextFolder(_ context.Context, p *probe) (*Guess, error) {
	if p.texts == nil {
		return nil, nil
	}
	spec := newTextFolder()
	spec.Path, spec.TestSplit, spec.Options = p.path, guessedTestSplit, *p.texts
	return &Guess{Spec: &spec}, nil
}

func (f *TextFolder) jobFields(published bool) trait.Fields {
	fields := trait.Path(f.Path)
	fields.Add("encoding", f.Encoding, "")
	addTextOptions(&fields, &f.Options, published)
	addSplit(&fields, f.TestSplit, f.OnBroken)
	return fields
}

func newTextFolder() TextFolder { return TextFolder{Folder: folderDefaults(), Options: text.Default()} }

// Validate implements [Spec].
func (f *TextFolder) Validate() error {
	return errors.Join(field.Given("path", f.Path, folderPath), f.check())
}

func (f *TextFolder) check() error {
	return errors.Join(f.Folder.check(), checkEncoding(f.Encoding), f.Options.Validate())
}

func checkEncoding(name string) error {
	if name == "" {
		return nil
	}
	_, err := charset.Lookup(name)
	return field.Check(err == nil, "encoding", name, "the name of an encoding, such as utf-8, windows-1252 or shift_jis")
}

func (f *TextFolder) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	own := *f
	if own.Options, err = withTokenizer(env, f.Options); err != nil {
		return nil, nil, err
	}
	return decodeRecords(ctx, env, &own, nil, own.fill)
}

func (f *TextFolder) acceptedPart(m *Preprocessing) *Preprocessing { return m.forTexts(f.Options) }

func (*TextFolder) forPath(o *Other, path string, _ Spec) Spec {
	if o.Like.samples() != trait.Texts || isTextTable(path) {
		return nil
	}
	spec := newTextFolder()
	spec.Path, spec.OnBroken = path, "skip"
	return &spec
}

func (*TextFolder) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if o.steps().Text == nil {
		return nil, nil, o.wrongKind(folder.Texts.Noun)
	}
	return o.openFiles(ctx, env)
}

// withTokenizer loads the tokenizer file that the options name, if any.
func withTokenizer(env Env, o text.Options) (text.Options, error) {
	if o.Tokenizer == "" {
		return o, nil
	}
	var err error
	o.Subwords, err = tokenizer.Open(env.at(o.Tokenizer))
	return o, err
}

func (f *TextFolder) fill(ctx context.Context, w *setWriter, r *source.Records) (err error) {
	if err := w.fitted.adoptClasses(r); err != nil {
		return err
	}
	decode, usual := text.Clean, ""
	if !numerics.PlainTexts.In(w.numerics) {
		if usual, err = f.usualEncoding(ctx, w, r); err != nil {
			return err
		}
		decode = func(file []byte) (string, error) { return source.DecodeText(file, usual) }
	}
	if err := arrangeFiles(ctx, r, decode); err != nil {
		return err
	}
	classes := match.NewClasses(r.Classes, 0)
	c := &labeledTexts{name: "text_folder", classes: r.Classes, options: f.Options, encoding: usual}
	c.read = func(fields [][]byte) (string, int, error) {
		s, err := decode(fields[source.ContentField])
		return s, classes.Find(string(fields[source.ClassField])), err
	}
	return c.fill(ctx, w, r)
}

// usualEncoding returns the encoding of the files that are not Unicode, or "" if there are none, and adds a note about them.
func (f *TextFolder) usualEncoding(ctx context.Context, w *setWriter, r *source.Records) (usual string, err error) {
	w.progress(0, r.Len())
	found := &source.Detector{}
	err = source.Map(ctx, r, slices.Concat(r.Train, r.Test), 1, func(_ int, fields [][]byte) (source.Evidence, error) {
		return source.Examine(fields[source.ContentField]), nil
	}, func(row int, s source.Evidence, err error) error {
		if err == nil { // an error recurs when the text is read
			found.Add(r.Origin(row), s)
		}
		return nil
	})
	if usual = f.Encoding; usual == "" && err == nil {
		usual, err = found.Encoding()
	}
	if list := found.List(usual); list != "" && err == nil {
		w.Note("texts that are not in UTF-8: %s (set encoding to override)", list)
	}
	return usual, err
}
