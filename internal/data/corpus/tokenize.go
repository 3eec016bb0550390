// Package corpus tokenizes plain text for language models.
package corpus

import (
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Encoder tokenizes a corpus. It streams the files two or three times, since they may not fit in memory.
type Encoder struct {
	Path      string               // for messages
	TestSplit float64              // fraction of the training text, from its end, for the test set
	Encoding  string               // of files that are not Unicode; if empty, Prepare detects it
	Tokenizer *tokenizer.Tokenizer // if nil, Prepare builds a character-level tokenizer
	Numerics  int                  // the version of the rules
	Log       *diag.Log

	Train, Validation, Test []source.TextFile // training, validation and test files; set by Add
	TrainBytes              int               // bytes of the training files to train on; the rest is test text. Set by Prepare.
	nearby                  int               // bytes by which the test text may begin earlier
}

// Add assigns files to splits, or all of them to the test set if test is true. File and directory names count only if at least one
// of them denotes the training split.
func (c *Encoder) Add(files []source.TextFile, test bool) {
	named := slices.ContainsFunc(files, func(f source.TextFile) bool { return f.Split == split.Train })
	for _, f := range files {
		switch {
		case test, named && f.Split == split.Test:
			c.Test = append(c.Test, f)
		case named && f.Split == split.Validation:
			c.Validation = append(c.Validation, f)
		default:
			c.Train = append(c.Train, f)
		}
	}
}

// Prepare detects the encoding, finds where the test text begins, and builds a tokenizer if there is none.
func (c *Encoder) Prepare(ctx context.Context) error {
	if c.TestSplit > 0 && len(c.Test) > 0 {
		return field.Check(false, "test_split", c.TestSplit, "0, since %s is a test file", c.Test[0].Name)
	}
	if err := c.survey(ctx); err != nil || c.Tokenizer != nil {
		return err
	}
	return c.characters(ctx)
}

// survey detects the encoding of the files that are not Unicode, and finds where the test text begins.
func (c *Encoder) survey(ctx context.Context) error {
	found, size, err := source.ExamineTexts(ctx, slices.Concat(c.Train, c.Validation, c.Test), len(c.Train))
	c.TrainBytes = size - int(float64(float64(size)*c.TestSplit))
	c.nearby = source.Nearby
	if !numerics.DistantTestCut.In(c.Numerics) {
		c.nearby = min(c.nearby, max(longWord, (size-c.TrainBytes)/10))
	}
	if c.Encoding == "" && err == nil {
		if c.Encoding, err = found.Encoding(); c.Encoding != "" {
			c.Log.Note("detected the encoding %s (set encoding to override)", c.Encoding)
		}
	}
	return err
}

const longWord = 32 // bytes

// runes is a bit set of characters.
type runes [(utf8.MaxRune + 64) / 64]uint64

// characters builds a character-level tokenizer from the training and validation text.
func (c *Encoder) characters(ctx context.Context) error {
	all := &runes{}
	files := slices.Concat(c.Train, c.Validation)
	err := source.EachChunk(ctx, files, func(p source.Chunk) (*runes, error) {
		set, text := &runes{}, p.Text
		if p.File < len(c.Train) {
			text, _ = p.Cut(c.TrainBytes, c.nearby)
		}
		s, err := source.DecodeText(text, c.Encoding)
		for _, r := range s {
			set[r/64] |= 1 << (r % 64)
		}
		return set, err
	}, func(_ source.Chunk, set *runes) error {
		for i, bits := range set {
			all[i] |= bits
		}
		return nil
	})
	if err != nil {
		return err
	}
	var different []rune
	for r := range rune(utf8.MaxRune + 1) {
		if all[r/64]&(1<<(r%64)) != 0 {
			different = append(different, r)
		}
	}
	if len(different) < 2 {
		return fmt.Errorf("%s: the text has %d distinct characters, expected at least 2", c.Path, len(different))
	}
	c.Tokenizer = tokenizer.Characters(string(different))
	return nil
}

// Encode tokenizes files and appends endToken, if any, to each. It passes the tokens of the first cut bytes to first, which may be
// nil if cut is 0, and the remaining tokens to second.
func (c *Encoder) Encode(ctx context.Context, files []source.TextFile, cut int, endToken string, first, second func(ids []int32) error) error {
	var end []int32
	if id, ok := c.Tokenizer.ID(endToken); ok && endToken != "" {
		end = append(end, id)
	}
	single := ofSingleCharacters(c.Tokenizer)
	type tokens struct {
		first, second []int32
		unknown       int // out-of-vocabulary characters
	}
	unknown := 0
	err := source.EachChunk(ctx, files, func(p source.Chunk) (t tokens, err error) {
		before, after := p.Cut(cut, c.nearby)
		for _, part := range []struct {
			text []byte
			ids  *[]int32
		}{{before, &t.first}, {after, &t.second}} {
			if len(part.text) == 0 {
				continue
			}
			text, err := source.DecodeText(part.text, c.Encoding)
			if err != nil {
				return t, err
			}
			*part.ids = c.Tokenizer.Encode(make([]int32, 0, len(text)), text, false)
			if single {
				t.unknown += max(0, utf8.RuneCountInString(text)-len(*part.ids))
			}
		}
		switch {
		case !p.Last:
		case len(after) > 0:
			t.second = append(t.second, end...)
		case len(before) > 0:
			t.first = append(t.first, end...)
		}
		return t, nil
	}, func(_ source.Chunk, t tokens) error {
		unknown += t.unknown
		if len(t.first) > 0 {
			if err := first(t.first); err != nil {
				return err
			}
		}
		return second(t.second)
	})
	if unknown > 0 {
		c.Log.Warn("dropped %d out-of-vocabulary characters that do not occur in the training text", unknown)
	}
	return err
}

// ofSingleCharacters reports whether every token is a single character, so that other characters cannot be encoded.
func ofSingleCharacters(tok *tokenizer.Tokenizer) bool {
	for id := range tok.Size() {
		if token, ok := tok.Token(int32(id)); ok && utf8.RuneCountInString(token) != 1 {
			return false
		}
	}
	return true
}
