package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/corpus"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Corpus reads text for training a language model by next-token prediction. Each sample is a window of consecutive tokens, and its
// labels are the same tokens shifted by one position.
//
// The corpus files are sorted by name and concatenated. The validation and test sets are taken from the end of the text. For
// example, "validation: {split: 0.1}" holds out 10% for validation. Alternatively, these sets can be read from folders or files
// that are named after the split, such as valid/ or wiki.test.tokens.
//
// The documents can also be the records of a table, such as JSON Lines with the key "text".
//
// In each epoch, the training text is divided into windows at different offsets, so that the model is trained on each token in
// many contexts.
type Corpus struct {
	Path           string  `yaml:"path" json:"-"`                                        // a text file (plain or .gz), a directory or archive of text files, or a glob pattern such as books/*.txt
	Test           string  `yaml:"test" json:"-"`                                        // the test text, in any form that path accepts
	TestSplit      float64 `yaml:"test_split" json:"test_split"`                         // fraction of the text, taken from its end, to use as the test set
	Text           string  `yaml:"text,later,omitempty" json:"text,omitempty"`           // the key or column of each record that holds its document; by default "text", if path has the extension of a table
	OnBroken       string  `yaml:"on_broken,later,omitempty" json:"on_broken,omitempty"` // how to handle a record that cannot be parsed: "fail", which is the default, or "skip"
	Encoding       string  `yaml:"encoding" json:"encoding"`                             // encoding of files that are not Unicode, such as windows-1252; detected by default
	Tokenizer      string  `yaml:"tokenizer" json:"-"`                                   // "characters" for a character-level vocabulary built from the text, "bytes", or the path of a tokenizer file (tokenizer.json or vocab.txt)
	EndToken       string  `yaml:"end_token" json:"end_token"`                           // token appended to each document, such as <|endoftext|>; by default that of the pretrained model, if any
	SequenceLength int     `yaml:"sequence_length" json:"sequence_length"`               // number of tokens per sample (the context length)
}

func newCorpus() *Corpus { return &Corpus{Tokenizer: byCharacter, SequenceLength: 128} }

// The values of Corpus.Tokenizer that are not paths.
const (
	byCharacter = "characters"
	byByte      = "bytes"
)

// ofModel is the value of Corpus.Tokenizer that selects the tokenizer of a trained model. It is part of cache keys.
const ofModel = "of the model"

// maxSequence is the maximum number of tokens per sample.
const maxSequence = 1 << 20

// corpusSource describes the path of a corpus for errors.
const corpusSource = "a text file, a directory or archive of text files, or a pattern such as books/*.txt"

// Kind returns "corpus".
func (*Corpus) Kind() string { return "corpus" }

func (c *Corpus) descriptor() descriptor {
	return descriptor{
		Set: trait.Set{Samples: trait.Corpus, Length: &c.SequenceLength, Fields: c.jobFields}, Description: Description{Path: c.Path},
		testSplit: &c.TestSplit, onBroken: &c.OnBroken, encoding: &c.Encoding, mayHoldOut: true,
		open: c.open, adopts: allIf(c.accepts), forPath: c.forPath, openFor: c.openFor, detect: detectCorpus, rank: unlabeledText,
	}
}

func detectCorpus(ctx context.Context, p *probe) (*Guess, error) {
	const guessedSequence = 64 // characters
	spec := newCorpus()
	spec.Path, spec.SequenceLength = p.path, guessedSequence
	switch language := p.Input == languageInput; {
	case p.oneFolder, language && p.isTextFile():
		return &Guess{Spec: spec}, nil
	case language && p.rows != nil:
		found, err := p.records()
		if err != nil || found.text == "" {
			return nil, err
		}
		spec.Path, spec.Text = p.rows.Path, found.text
		return &Guess{Spec: spec, records: found.count}, nil
	case !p.isTextFile() || p.Target != "":
		return nil, nil
	}
	table, err := p.labeled()
	if hasColumns := table != nil && len(table.Columns) > 1; hasColumns || ctx.Err() != nil || errors.Is(err, guess.ErrUnsupported) {
		return nil, err
	}
	return &Guess{Spec: spec}, nil
}

func (c *Corpus) jobFields(bool) trait.Fields {
	f := trait.Path(c.Path)
	f.Add("encoding", c.Encoding, "")
	f.Add("text", c.Text, "the document")
	f.Add("sequence_length", c.SequenceLength, "context length in tokens")
	addSplit(&f, c.TestSplit, c.OnBroken)
	return f
}

// Validate implements [Spec].
func (c *Corpus) Validate() error {
	return errors.Join(field.Given("path", c.Path, corpusSource), c.check())
}

func (c *Corpus) check() error {
	return errors.Join(
		checkSplit(c.TestSplit),
		field.Check(c.TestSplit == 0 || c.Test == "", "test_split", c.TestSplit, "0 when test is set"),
		checkEncoding(c.Encoding),
		checkBroken(cmp.Or(c.OnBroken, "fail")),
		field.Given("tokenizer", c.Tokenizer, byCharacter+", "+byByte+" or the path of a tokenizer file"),
		field.Between("sequence_length", c.SequenceLength, 2, maxSequence))
}

func (c *Corpus) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	return c.openAs(ctx, env, c)
}

// openAs opens the corpus on behalf of a spec that embeds it.
func (c *Corpus) openAs(ctx context.Context, env Env, spec Spec) (train, test Dataset, err error) {
	model, err := c.model(env)
	if err != nil {
		return nil, nil, err
	}
	ended := *c
	if c.EndToken == "" && model.Model != nil && !numerics.NoDefaultEndToken.In(env.Numerics) {
		ended.EndToken = model.EndToken
	}
	if c.Tokenizer == byCharacter && env.Fitted != nil {
		ended.Tokenizer = ofModel
	}
	env.Fitted = nil // the tokenizer is part of the cache key
	return ended.decode(ctx, env, spec, model)
}

func (*Corpus) accepts(steps *Preprocess) bool { return steps.Windows != nil }

// forPath leaves the records for a published model to [Chats], which falls back on documents.
func (*Corpus) forPath(o *Other, path string, job Spec) Spec {
	model := o.steps().Windows
	if model == nil || (model.Model != nil && hasRecords(path)) {
		return nil
	}
	spec := &Corpus{Path: path, SequenceLength: model.Length, Tokenizer: ofModel}
	if model.Model == nil || job != nil { // for a published model, no end token is appended, as in Transformers
		spec.EndToken = model.EndToken
	}
	if hasRecords(path) {
		spec.Text, spec.OnBroken = model.TextKey, "skip"
	}
	return spec
}

// openFor cuts a text into the windows of a model. A pretrained model's context is often longer than the whole text,
// which then becomes a single shorter window.
func (c *Corpus) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if !c.accepts(o.steps()) {
		return nil, nil, o.wrongKind("a text corpus")
	}
	own, model := *c, o.steps().Windows
	if o.Required { // all of its text is read
		return nil, nil, o.noSuchSplit()
	}
	own.SequenceLength = model.evaluated()
	if model.Model == nil {
		own.EndToken = model.EndToken
	}
	train, test, err = own.decode(ctx, env, o, model)
	if short, ok := errors.AsType[tooShort](err); ok && model.Model != nil && short.tokens > 1 {
		own.SequenceLength = short.tokens - 1
		return own.decode(ctx, env, o, model)
	}
	return train, test, err
}

// decode tokenizes and packs the text, unless it is cached. It uses the tokenizer and the settings of model. A nil tokenizer selects a
// character-level vocabulary.
func (c *Corpus) decode(ctx context.Context, env Env, spec Spec, model *Windows) (train, test Dataset, err error) {
	h := sha256.New()
	documents, err := c.documents(ctx, env, h)
	if err != nil {
		return nil, nil, err
	}
	defer documents.Close() // only read from
	tok := model.Tokenizer
	if tok == nil {
		fmt.Fprint(h, byCharacter)
	} else {
		file, err := tok.MarshalJSON()
		if err != nil {
			return nil, nil, err
		}
		h.Write(file)
	}
	if model.Model != nil {
		fmt.Fprint(h, *model.Model, c.EndToken)
	}
	return decodeOnce(env, spec, [sha256.Size]byte(h.Sum(nil)), documents.read, func(w *setWriter) error {
		f := &corpus.Encoder{Path: c.Path, TestSplit: c.TestSplit, Encoding: c.Encoding, Tokenizer: tok, Numerics: w.numerics, Log: w.Log}
		err := documents.With(ctx, w, f, func(key string) error {
			return c.write(ctx, w, f, &Windows{Length: c.SequenceLength, EndToken: c.EndToken, Model: model.Model, TextKey: key})
		})
		if errors.Is(err, charset.ErrUnknown) { // the error counts chunks, not files
			path := c.Path
			if c.Test != "" {
				path += " or " + c.Test
			}
			err = fmt.Errorf("%s: not UTF-8, and %w", path, charset.ErrUnknown)
		}
		return err
	})
}

// model returns the tokenizer of the spec, which is nil for a character-level vocabulary, and the settings of its model, if any.
func (c *Corpus) model(env Env) (*Windows, error) {
	switch {
	case c.Tokenizer == byCharacter && env.Fitted != nil:
		return env.Fitted.Preprocess.Windows, nil
	case c.Tokenizer == byCharacter:
		return &Windows{}, nil
	case c.Tokenizer == byByte:
		return &Windows{Tokenizer: tokenizer.Bytes()}, nil
	}
	path := env.at(c.Tokenizer)
	if info, err := os.Stat(path); err == nil && info.IsDir() && !numerics.BareCorpusTokenizer.In(env.Numerics) {
		return env.openWindows(c.Tokenizer, c.SequenceLength)
	}
	tok, err := tokenizer.Open(path)
	return &Windows{Tokenizer: tok}, err
}

// write packs the tokens of the training and test sets.
func (c *Corpus) write(ctx context.Context, w *setWriter, f *corpus.Encoder, text *Windows) error {
	if err := f.Prepare(ctx); err != nil {
		return err
	}
	text.Tokenizer = f.Tokenizer
	if err := text.validate(); err != nil {
		return err
	}
	train, err := newStreamWriter(w, text)
	if err != nil {
		return err
	}
	var test *streamWriter
	if c.TestSplit > 0 || len(f.Test) > 0 {
		if test, err = newStreamWriter(w, text); err != nil {
			return err
		}
	}
	if err := f.Encode(ctx, f.Train, f.TrainBytes, c.EndToken, train.add, test.add); err != nil {
		return err
	}
	trained := train.text.Tokens
	if err := f.Encode(ctx, f.Validation, 0, c.EndToken, nil, train.add); err != nil {
		return err
	}
	train.text.Held = train.text.Tokens - trained
	if _, held := train.text.samples(c.SequenceLength); held == 0 && len(f.Validation) > 0 {
		return fmt.Errorf("validation: %s: %w", f.Validation[0].Name, tooShort{train.text.Held, c.SequenceLength})
	}
	if err := f.Encode(ctx, f.Test, 0, c.EndToken, nil, test.add); err != nil {
		return err
	}
	w.Note("texts: %d tokens, vocabulary size %d (tokenizer: %s)", train.text.Tokens, f.Tokenizer.Size(), c.Tokenizer)
	if err := train.finish(); err != nil {
		return fmt.Errorf("%s: %w", c.Path, err)
	}
	if samples, held := train.text.samples(c.SequenceLength); held > 0 {
		w.validationFrom = uint64(samples)
	}
	if test != nil {
		if err := test.finish(); err != nil {
			return fmt.Errorf("the test set: %w", err)
		}
	}
	return nil
}

// Windows is the preprocessing of a language model: it tokenizes a text and cuts it into fixed-length windows.
type Windows struct {
	Tokenizer *tokenizer.Tokenizer `json:"tokenizer"`
	Length    int                  `json:"length"`              // tokens per sample
	EndToken  string               `json:"end_token,omitempty"` // appended to each file; may be empty
	Model     *LanguageSettings    `json:"model,omitempty"`     // nil unless the tokenizer comes from a model's directory

	// How the records of the training data were read, so that an evaluation reads others in the same way.
	TextKey  string   `json:"text_key,omitempty"`
	ChatKeys ChatKeys `json:"chat_keys,omitzero"`
}

// End returns the end-of-text token, if there is one.
func (w *Windows) End() (id int32, ok bool) {
	if w.EndToken == "" {
		return 0, false
	}
	return w.Tokenizer.ID(w.EndToken)
}

// MayHave reports whether a token can occur in a text. Only the padding token cannot, unless it is also the end-of-text token.
func (w *Windows) MayHave(id int32) bool {
	padding, ok := w.Tokenizer.PaddingID()
	end, ends := w.End()
	pads, isEnd := ok && id == padding, ends && id == end
	return id != Padding && (!pads || isEnd)
}

// Read returns a text as the model sees it: tokenized and decoded again, which drops out-of-vocabulary characters.
func (w *Windows) Read(text string) string {
	for _, special := range w.Tokenizer.Special() { // which Decode omits
		if parts := strings.Split(text, special); len(parts) > 1 {
			return strings.Join(mapped(parts, w.Read), special)
		}
	}
	return w.Tokenizer.Decode(w.Tokenizer.Encode(nil, text, false))
}

// Text decodes the token IDs of a sample.
func (w *Windows) Text(x []float32) string { return w.Tokenizer.Decode(tabular.TokenIDs(x)) }

// Begin returns the tokens of a prompt. An empty prompt becomes the end-of-text token, or else a newline, or else a space.
func (w *Windows) Begin(text string) []int32 {
	if text != "" {
		return w.Tokenizer.Encode(nil, text, w.Model != nil) // a pretrained model may expect a token at the start
	}
	if end, ok := w.End(); ok {
		return []int32{end}
	}
	if line := w.Tokenizer.Encode(nil, "\n", false); len(line) > 0 {
		return line
	}
	return w.Tokenizer.Encode(nil, " ", false)
}

func (w *Windows) validate() error {
	if w.Tokenizer == nil {
		return errors.New("windows: the tokenizer is missing")
	}
	if _, ok := w.End(); !ok && w.EndToken != "" {
		return field.Within("windows", field.Check(false, "end_token", w.EndToken, "a token of the tokenizer"))
	}
	return field.Within("windows", field.Between("length", w.Length, 1, maxSequence))
}
