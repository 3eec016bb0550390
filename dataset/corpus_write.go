package dataset

import (
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
)

// corpusWriter packs the tokens of a corpus. It reads the texts two or three times, a piece at a time, since they may be
// larger than memory.
type corpusWriter struct {
	*Corpus
	tok         *tokenizer.Tokenizer // nil until the characters are known
	w           *setWriter
	train, held []textFile // to train on, and for validation
	test        []textFile
	encoding    string // of the texts that are no Unicode
	cut         int    // bytes of train that are to train on; the text after them is to test
}

// add sorts files into the parts of the data. What files and directories are called counts only if some are called like
// training texts.
func (c *corpusWriter) add(files []textFile, test bool) {
	named := slices.ContainsFunc(files, func(f textFile) bool { return f.role == trainRole })
	for _, f := range files {
		switch {
		case test, named && f.role == testRole:
			c.test = append(c.test, f)
		case named && f.role == validationRole:
			c.held = append(c.held, f)
		default:
			c.train = append(c.train, f)
		}
	}
}

func (c *corpusWriter) write(ctx context.Context) error {
	if c.TestSplit > 0 && len(c.test) > 0 {
		return field.Check(false, "test_split", c.TestSplit, "0, as %s is a text to test", c.test[0].name)
	}
	err := c.survey(ctx)
	if err == nil && c.tok == nil {
		err = c.characters(ctx)
	}
	if err != nil {
		return err
	}
	text := &Windows{Tokenizer: c.tok, Length: c.SequenceLength, EndToken: c.EndToken}
	if err := text.validate(); err != nil {
		return err
	}
	train, err := newStreamWriter(c.w, text)
	if err != nil {
		return err
	}
	var test *streamWriter
	if c.TestSplit > 0 || len(c.test) > 0 {
		if test, err = newStreamWriter(c.w, text); err != nil {
			return err
		}
	}
	if err := c.encode(ctx, c.train, c.cut, train, test); err != nil {
		return err
	}
	trained := train.text.Tokens
	if err := c.encode(ctx, c.held, 0, nil, train); err != nil {
		return err
	}
	train.text.Held = train.text.Tokens - trained
	if _, held := train.text.samples(c.SequenceLength); held == 0 && len(c.held) > 0 {
		return fmt.Errorf("validation: %s: %w", c.held[0].name, tooShort(train.text.Held, c.SequenceLength))
	}
	if err := c.encode(ctx, c.test, 0, nil, test); err != nil {
		return err
	}
	c.w.note("texts: %d tokens, of %d different ones (tokenizer: %s)", train.text.Tokens, c.tok.Size(), c.Tokenizer)
	if err := train.finish(); err != nil {
		return fmt.Errorf("%s: %w", c.Path, err)
	}
	if samples, held := train.text.samples(c.SequenceLength); held > 0 {
		c.w.heldFrom = uint64(samples)
	}
	if test != nil {
		if err := test.finish(); err != nil {
			return fmt.Errorf("the test set: %w", err)
		}
	}
	return nil
}

// survey finds the encoding of the files that are no Unicode, and where the text to test begins.
func (c *corpusWriter) survey(ctx context.Context) error {
	found, size := &encodings{count: map[string]int{}}, 0
	err := eachPiece(ctx, slices.Concat(c.train, c.held, c.test), func(p piece) (seen, error) { return lookAt(p.text), nil }, func(p piece, s seen) error {
		found.add(s)
		if p.file < len(c.train) {
			size = p.at + len(p.text)
		}
		return nil
	})
	c.cut = size - int(float64(float64(size)*c.TestSplit))
	if c.encoding = c.Encoding; c.encoding == "" && err == nil {
		if c.encoding, err = found.usual(); c.encoding != "" {
			c.w.note("the encoding seems to be %s (encoding sets another)", c.encoding)
		}
	}
	return err
}

// runes is a set of characters, a bit for each.
type runes [(utf8.MaxRune + 64) / 64]uint64

// characters makes a tokenizer of the characters of the training and validation texts.
func (c *corpusWriter) characters(ctx context.Context) error {
	all := &runes{}
	files := slices.Concat(c.train, c.held)
	err := eachPiece(ctx, files, func(p piece) (*runes, error) {
		set, text := &runes{}, p.text
		if p.file < len(c.train) {
			text, _ = p.split(c.cut)
		}
		s, err := DecodeText(text, c.encoding)
		for _, r := range s {
			set[r/64] |= 1 << (r % 64)
		}
		return set, err
	}, func(_ piece, set *runes) error {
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
		return fmt.Errorf("%s: the text has %d different characters, want at least 2", c.Path, len(different))
	}
	c.tok = tokenizer.Characters(string(different))
	return nil
}

// split divides a piece where so many bytes of all texts end, or a little before, so that no token is cut.
func (p *piece) split(bytes int) (before, after []byte) {
	n := bytes - p.at
	switch {
	case n <= 0:
		return nil, p.text
	case n >= len(p.text):
		return p.text, nil
	}
	n = lineEnd(p.text, n)
	return p.text[:n], p.text[n:]
}

// encode writes the tokens of texts: those of the first cut bytes to one part, and the others to another. A part may be nil if no
// text is for it.
func (c *corpusWriter) encode(ctx context.Context, files []textFile, cut int, first, second *streamWriter) error {
	var end []int32
	if id, ok := (&Windows{Tokenizer: c.tok, EndToken: c.EndToken}).End(); ok {
		end = append(end, id)
	}
	single := ofSingleCharacters(c.tok)
	type tokens struct {
		first, second []int32
		unknown       int // characters that are no tokens
	}
	unknown := 0
	err := eachPiece(ctx, files, func(p piece) (t tokens, err error) {
		before, after := p.split(cut)
		for _, part := range []struct {
			text []byte
			ids  *[]int32
		}{{before, &t.first}, {after, &t.second}} {
			if len(part.text) == 0 {
				continue
			}
			text, err := DecodeText(part.text, c.encoding)
			if err != nil {
				return t, err
			}
			*part.ids = c.tok.Encode(make([]int32, 0, len(text)), text, false)
			if single {
				t.unknown += max(0, utf8.RuneCountInString(text)-len(*part.ids))
			}
		}
		switch {
		case !p.last:
		case len(after) > 0:
			t.second = append(t.second, end...)
		case len(before) > 0:
			t.first = append(t.first, end...)
		}
		return t, nil
	}, func(_ piece, t tokens) error {
		unknown += t.unknown
		if err := first.add(t.first); err != nil {
			return err
		}
		return second.add(t.second)
	})
	if unknown > 0 {
		c.w.warn("%d characters of the text are no tokens, since the training text lacks them, and are left out", unknown)
	}
	return err
}

// ofSingleCharacters reports whether each token is one character, so that others have none.
func ofSingleCharacters(tok *tokenizer.Tokenizer) bool {
	for id := range tok.Size() {
		if token, ok := tok.Token(int32(id)); ok && utf8.RuneCountInString(token) != 1 {
			return false
		}
	}
	return true
}
