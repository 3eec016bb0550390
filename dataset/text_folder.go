package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/charset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// TextFolder reads .txt files from a folder for each class. Each text becomes a row of
// word ids, as by Keras' preprocessing of texts; the vocabulary is that of the
// training texts.
type TextFolder struct {
	Folder       `yaml:",inline"`
	Encoding     string `yaml:"encoding,later" json:"encoding,omitempty"` // encoding of the files that are no Unicode, such as windows-1252 or shift_jis; by default it is found out
	text.Options `yaml:",inline"`
}

// maxText is the limit of a text, in bytes.
const maxText = 16 << 20

// Kind returns "text_folder".
func (*TextFolder) Kind() string { return "text_folder" }

func newTextFolder() TextFolder { return TextFolder{Folder: folderDefaults(), Options: text.Default()} }

// Validate implements [Spec].
func (f *TextFolder) Validate() error {
	return errors.Join(field.Given("path", f.Path, folderSource), f.check())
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
	return own.decode(ctx, env, &own, textFiles, own.fill)
}

// withTokenizer returns options with the tokenizer whose file they name.
func withTokenizer(env Env, o text.Options) (text.Options, error) {
	if o.Tokenizer == "" {
		return o, nil
	}
	var err error
	o.Subwords, err = tokenizer.Open(env.at(o.Tokenizer))
	return o, err
}

func (f *TextFolder) fill(ctx context.Context, w *setWriter, t *tree) error {
	decode, usual := text.Clean, ""
	if w.numerics > numerics.Released {
		var err error
		if usual, err = f.usualEncoding(ctx, w, t); err != nil {
			return err
		}
		decode = func(file []byte) (string, error) { return DecodeText(file, usual) }
	}
	c := &corpus{
		name: "text_folder", classes: t.classes, options: f.Options, skip: f.OnBroken == "skip", encoding: usual,
		train: len(t.train), test: len(t.test), counted: byID(t.train),
		read: func(i int) (document, error) {
			l := pick(t.train, t.test, i)
			file, err := t.files.Read(l.Member, maxText)
			if err != nil {
				return document{}, err
			}
			s, err := decode(file)
			if err != nil {
				return document{}, fmt.Errorf("%s: %w", t.files.Title(l.Member), err)
			}
			return document{l.id, s, l.class}, nil
		},
	}
	return c.fill(ctx, w)
}

// usualEncoding returns the encoding of the files that are no Unicode, "" if there are none, and notes what it found.
func (f *TextFolder) usualEncoding(ctx context.Context, w *setWriter, t *tree) (usual string, err error) {
	w.progress(0, len(t.train)+len(t.test))
	found := &encodings{count: map[string]int{}}
	err = inOrder(ctx, len(t.train)+len(t.test), func(i int) (seen, error) {
		file, err := t.files.Read(pick(t.train, t.test, i).Member, maxText)
		if err != nil {
			return seen{encoding: charset.UTF8}, nil // the error comes again when the text is read
		}
		return lookAt(file), nil
	}, func(i int, s seen) error {
		s.name = pick(t.train, t.test, i).Name
		found.add(s)
		return nil
	})
	if usual = f.Encoding; usual == "" && err == nil {
		usual, err = found.usual()
	}
	if list := found.list(usual); list != "" && err == nil {
		w.note("texts that are not in UTF-8: %s (encoding)", list)
	}
	return usual, err
}

// pick returns element i of a followed by b.
func pick[T any](a, b []T, i int) T {
	if i < len(a) {
		return a[i]
	}
	return b[i-len(a)]
}

// corpus has the texts of a folder or a table.
type corpus struct {
	name        string
	classes     []string
	options     text.Options
	encoding    string   // as in Preprocess
	skip        bool     // texts that can't be read
	train, test int      // how many there are; test may be none
	counted     []int    // the training texts in the order of their ids
	bad         failures // earlier ones
	// read returns text i, training texts first. It is called twice for each text.
	read func(i int) (document, error)
}

// document is one text.
type document struct {
	id    uint64
	text  string
	class int
}

// attempt is a document, or the error.
type attempt struct {
	document
	err error
}

func (c *corpus) attempt(i int) attempt {
	d, err := c.read(i)
	return attempt{d, err}
}

// fill counts the words, then writes the rows.
func (c *corpus) fill(ctx context.Context, w *setWriter) error {
	if w.numerics > numerics.Released {
		c.options.Unicode = text.NFC
	}
	tok, bad, err := c.count(ctx, w)
	if err != nil {
		return err
	}
	if err := bad.err(1); err != nil {
		return err
	}
	w.skip(bad)
	meta := packMeta{inTokens, Info{
		Name: c.name, Input: []int{tok.MaxLen}, Target: 1,
		Classes: len(c.classes), ClassNames: c.classes, Preprocess: &Preprocess{Text: tok, Encoding: c.encoding},
	}}
	if err := c.write(ctx, w, meta, tok, 0, c.train); err != nil {
		return err
	}
	if c.test > 0 {
		if err := c.write(ctx, w, meta, tok, c.train, c.train+c.test); err != nil {
			return err
		}
	}
	return bad.err(w.least())
}

// byID returns the indices of leaves in the order of their ids.
func byID(leaves []leaf) []int {
	places := make([]int, len(leaves))
	for i := range places {
		places[i] = i
	}
	slices.SortFunc(places, func(a, b int) int { return cmp.Compare(leaves[a].id, leaves[b].id) })
	return places
}

// count reads every text and makes the vocabulary. It counts words in the order of ids, so
// that the vocabulary does not depend on shuffling.
func (c *corpus) count(ctx context.Context, w *setWriter) (*text.Tokenizer, *failures, error) {
	counter := text.NewCounter(c.options)
	bad := &c.bad
	bad.skip, bad.total = c.skip, max(c.train+c.test, c.bad.total)
	err := inOrder(ctx, c.train+c.test, func(i int) (attempt, error) {
		if i < c.train {
			i = c.counted[i]
		}
		return c.attempt(i), nil
	}, func(i int, a attempt) error {
		w.progress((i+1)/2, c.train+c.test) // the other half is write
		switch {
		case a.err != nil:
			bad.note(a.err)
		case i < c.train:
			counter.Add(a.text)
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	tok, err := counter.Tokenizer()
	if err == nil {
		noteTexts(w, counter.Stats(), tok)
	}
	return tok, bad, err
}

// noteTexts says how the training texts were understood.
func noteTexts(w *setWriter, s text.Stats, tok *text.Tokenizer) {
	unit := "words"
	if tok.CharLevel {
		unit = "characters"
	}
	if tok.Subwords != nil {
		unit = "tokens"
		w.note("texts: %d tokens in %d training texts, of a vocabulary of %d; a sample has %d ids (maxlen)", s.Words, s.Texts, tok.Vocabulary(), tok.MaxLen)
	} else {
		w.note("texts: %d %s in %d training texts, %d different ones have an id; a sample has %d ids (maxlen)", s.Words, unit, s.Texts, len(tok.Words), tok.MaxLen)
	}
	if s.Cut > 0 {
		w.note("training texts with more than %d %s: %d; what they have more at the %s is cut off (maxlen, truncating)",
			tok.MaxLen, unit, s.Cut, map[string]string{"pre": "beginning", "post": "end"}[tok.Truncating])
	}
	if spare := tok.MaxLen - s.Longest; s.Longest > 0 && 5*spare > tok.MaxLen {
		w.note("the longest training text has %d %s: a smaller maxlen is faster", s.Longest, unit)
	}
	if s.Empty > 0 {
		w.warn("training texts without a word: %d", s.Empty)
	}
	if s.Unsplit() && !tok.CharLevel && tok.Subwords == nil {
		w.warn("most words occur only once, or are whole sentences, from which a model can't learn (char_level: true reads single characters, for languages without blanks between words)")
	}
}

// write packs texts [lo, hi).
func (c *corpus) write(ctx context.Context, w *setWriter, meta packMeta, tok *text.Tokenizer, lo, hi int) error {
	p, err := w.part(meta)
	if err != nil {
		return err
	}
	type row struct {
		attempt
		ids []int32
	}
	return inOrder(ctx, hi-lo, func(i int) (row, error) {
		a := c.attempt(lo + i)
		r := row{a, make([]int32, tok.MaxLen)}
		if a.err == nil {
			tok.Encode(a.text, r.ids)
		}
		return r, nil
	}, func(i int, r row) error {
		w.progress((c.train+c.test+lo+i+1)/2, c.train+c.test)
		if r.err != nil && c.skip {
			return nil // count has added it to the failures
		}
		if r.err != nil {
			return r.err
		}
		return p.addTokens(r.id, r.ids, float32(r.class))
	})
}
