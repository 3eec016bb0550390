package dataset

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Corpus reads texts for a language model, which learns to continue them: a sample is a window of tokens, and
// its labels are the tokens that follow each of them.
//
// The files are read in the order of their names, as one text. Validation samples (validation: {split: 0.1}) and those to
// test come from its end, or from folders and files that are called like parts, such as valid/ or wiki.test.tokens.
//
// Each pass through the training text cuts it at other places, so that the model sees a token in many contexts.
type Corpus struct {
	Path           string  `yaml:"path" json:"-"`                          // a text file, plain or .gz, a directory or an archive of them, or a pattern such as books/*.txt
	Test           string  `yaml:"test" json:"-"`                          // likewise, the text of the test set
	TestSplit      float64 `yaml:"test_split" json:"test_split"`           // share of the text, from its end, that becomes the test set
	Encoding       string  `yaml:"encoding" json:"encoding"`               // encoding of the files that are no Unicode, such as windows-1252; by default it is found out
	Tokenizer      string  `yaml:"tokenizer" json:"-"`                     // what the tokens are: "characters" for those of the text, "bytes", or the file of a tokenizer, tokenizer.json or vocab.txt
	EndToken       string  `yaml:"end_token" json:"end_token"`             // token that is added to the end of each file, such as <|endoftext|>; by default none
	SequenceLength int     `yaml:"sequence_length" json:"sequence_length"` // tokens of a sample
}

func newCorpus() *Corpus { return &Corpus{Tokenizer: byCharacter, SequenceLength: 128} }

// The values of Corpus.Tokenizer that are no files.
const (
	byCharacter = "characters"
	byByte      = "bytes"
)

// ofModel is Corpus.Tokenizer for texts that are read as those that a model was trained on.
const ofModel = "of the model"

// maxSequence is the limit of a sample's tokens.
const maxSequence = 1 << 20

// corpusSource describes the path of a corpus for errors.
const corpusSource = "a text file, a directory or an archive of them, or a pattern such as books/*.txt"

// Kind returns "corpus".
func (*Corpus) Kind() string { return "corpus" }

// Validate implements [Spec].
func (c *Corpus) Validate() error {
	return errors.Join(field.Given("path", c.Path, corpusSource), c.check())
}

func (c *Corpus) check() error {
	return errors.Join(
		checkSplit(c.TestSplit),
		field.Check(c.TestSplit == 0 || c.Test == "", "test_split", c.TestSplit, "0, as test names a text"),
		checkEncoding(c.Encoding),
		field.Given("tokenizer", c.Tokenizer, byCharacter+", "+byByte+" or the file of a tokenizer"),
		field.Between("sequence_length", c.SequenceLength, 2, maxSequence))
}

func (c *Corpus) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	return c.openAs(ctx, env, c)
}

// openAs opens the texts for a spec that has the fields of c.
func (c *Corpus) openAs(ctx context.Context, env Env, spec Spec) (train, test Dataset, err error) {
	tok, err := c.tokenizer(env)
	if err != nil {
		return nil, nil, err
	}
	return c.decode(ctx, env, spec, tok)
}

// decode opens the texts, unless their tokens are in the cache, and packs them. tok is nil for the characters of the text.
func (c *Corpus) decode(ctx context.Context, env Env, spec Spec, tok *tokenizer.Tokenizer) (train, test Dataset, err error) {
	var texts []*library
	defer func() {
		for _, l := range texts {
			err = errors.Join(err, l.close())
		}
	}()
	h := sha256.New()
	for _, path := range []string{c.Path, c.Test} {
		if path == "" {
			continue
		}
		l, err := openLibrary(env.at(path))
		if err != nil {
			return nil, nil, err
		}
		texts = append(texts, l)
		digest, err := l.digest(ctx)
		if err != nil {
			return nil, nil, err
		}
		h.Write(digest[:])
	}
	if tok == nil {
		fmt.Fprint(h, byCharacter)
	} else {
		file, err := tok.MarshalJSON()
		if err != nil {
			return nil, nil, err
		}
		h.Write(file)
	}
	cache, err := env.cache()
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(ctx, env, spec, [sha256.Size]byte(h.Sum(nil)), func(ctx context.Context, w *setWriter) error {
		f := &corpusWriter{Corpus: c, tok: tok, w: w}
		for i, l := range texts {
			files, err := l.list(ctx, filepath.Join(cache, "decoded"))
			if err != nil {
				return err
			}
			f.add(files, i > 0)
			if n := len(l.others); n > 0 {
				w.note("files that are not read, since they are not called *%s: %d, such as %s", strings.Join(corpusExtensions, ", *"), n, l.others[0])
			}
		}
		err := f.write(ctx)
		if errors.Is(err, ErrEncoding) { // it counts pieces of the texts, not files
			path := c.Path
			if c.Test != "" {
				path += " or " + c.Test
			}
			err = fmt.Errorf("%s: not UTF-8, and %w", path, ErrEncoding)
		}
		return err
	})
}

// tokenizer returns the tokenizer of the spec, nil for the characters of the text.
func (c *Corpus) tokenizer(env Env) (*tokenizer.Tokenizer, error) {
	switch c.Tokenizer {
	case byCharacter:
		return nil, nil
	case byByte:
		return tokenizer.Bytes(), nil
	}
	return tokenizer.Open(env.at(c.Tokenizer))
}
