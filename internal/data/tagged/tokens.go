package tagged

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// A Text is a text with its entities.
type Text struct {
	Text     string
	Split    bool   // the file has divided it into words, which spaces separate; otherwise punctuation also ends a word
	Entities []Span // of bytes, in order
}

// Tokens is a text as a model reads it.
type Tokens struct {
	Words []Word // each has at least one token

	text          string
	tokenizer     *text.Tokenizer
	before, after []int32 // the special tokens around a window
}

// A Word is the bytes of a text from Start to before End.
type Word struct {
	Start, End int
	IDs        []int32 // truncated to half a window
}

// maxRun is the number of words without a space between them that are tokenized together. The work grows with its square.
const maxRun = 128

// Tokenize divides a text into words, and those into the subwords of a tokenizer. All whitespace counts as one space.
func (t Text) Tokenize(tokenizer *text.Tokenizer) *Tokens {
	k := &Tokens{text: t.Text, tokenizer: tokenizer}
	k.before, k.after = tokenizer.Subwords.Affixes()
	at := 0
	for field := range strings.FieldsSeq(t.Text) {
		at += strings.Index(t.Text[at:], field)
		ends, space := []int{at + len(field)}, " "
		if !t.Split {
			ends = wordEnds(field, at)
		}
		if at == 0 {
			space = ""
		}
		for run := range slices.Chunk(ends, maxRun) {
			k.addRun(space, at, run)
			at, space = run[len(run)-1], ""
		}
	}
	return k
}

// addRun adds adjacent words. The tokenizer reports no offsets, and needs none: a token ends with a word if the text up to there has the
// first tokens of the whole run. Words that share a token become one.
func (k *Tokens) addRun(space string, start int, ends []int) {
	upTo := func(end int) []int32 { return k.tokenizer.Subwords.Encode(nil, space+k.text[start:end], false) }
	all, from, used := upTo(ends[len(ends)-1]), start, 0
	for i, end := range ends {
		ids := all
		if i < len(ends)-1 {
			ids = upTo(end)
		}
		switch {
		case len(ids) > len(all) || len(ids) < used || !slices.Equal(ids, all[:len(ids)]):
			continue
		case len(ids) > used:
			k.Words = append(k.Words, Word{from, end, all[used:min(len(ids), used+max(1, k.room()/2))]})
		case used > 0:
			k.Words[len(k.Words)-1].End = end
		}
		from, used = end, len(ids)
	}
}

// unspaced lists the scripts that are written without spaces, or whose words have particles attached.
var unspaced = []*unicode.RangeTable{unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar}

// joinsWord reports whether a character forms a word with others of its kind.
func joinsWord(r rune) bool {
	return unicode15.In(r, unicode.Letter, unicode.Number) && (r < utf8.RuneSelf || !unicode.In(r, unspaced...))
}

// wordEnds returns where the words end in a field that begins at an offset. A word is a run of letters and digits, or any other character.
// It includes combining marks and joiners.
func wordEnds(field string, offset int) (ends []int) {
	inRun := false
	for i, r := range field {
		if unicode15.In(r, unicode.Mark, unicode.Cf) {
			continue
		}
		joins := joinsWord(r)
		if i > 0 && !(inRun && joins) {
			ends = append(ends, offset+i)
		}
		inRun = joins
	}
	return append(ends, offset+len(field))
}

// Align converts spans of bytes to spans of words, and fails if two share a word. cut lists those that had to be widened to whole words.
func (k *Tokens) Align(entities []Span) (aligned, cut []Span, err error) {
	quote := func(e Span) string { return diag.Short(k.text[e.Start:e.End]) }
	for i, e := range entities {
		lo := sort.Search(len(k.Words), func(w int) bool { return k.Words[w].End > e.Start })
		hi := sort.Search(len(k.Words), func(w int) bool { return k.Words[w].Start >= e.End })
		switch {
		case lo >= hi:
			return nil, nil, fmt.Errorf("the %s span %q has no tokens", e.Type, quote(e))
		case i > 0 && lo < aligned[i-1].End:
			other := entities[i-1]
			return nil, nil, fmt.Errorf("the spans %q (%s) and %q (%s) overlap, but a word can be in only one entity", quote(other), other.Type, quote(e), e.Type)
		case k.Words[lo].Start < e.Start || k.Words[hi-1].End > e.End:
			cut = append(cut, e)
		}
		aligned = append(aligned, Span{lo, hi, e.Type})
	}
	return aligned, cut, nil
}

// A Window is a sample that tags the words from Lo to before Hi.
type Window struct {
	Lo, Hi   int
	from, to int // the same with the words that are only context
}

// room returns the number of tokens of text in a window.
func (k *Tokens) room() int { return k.tokenizer.MaxLen - len(k.before) - len(k.after) }

// margin returns the most tokens of context on each side of a window.
func (k *Tokens) margin() int { return k.room() / 8 }

// reach returns the first word, going from one in the direction of step, that does not fit into some tokens.
func (k *Tokens) reach(word, step, tokens int) int {
	for ; word >= 0 && word < len(k.Words) && len(k.Words[word].IDs) <= tokens; word += step {
		tokens -= len(k.Words[word].IDs)
	}
	return word
}

// Windows divides the words among overlapping windows, so that each is tagged once. No border cuts one of the given spans of words, unless
// that is longer than a window.
func (k *Tokens) Windows(whole []Span) (all []Window) {
	for lo := 0; lo < len(k.Words); lo = all[len(all)-1].Hi {
		w := Window{from: k.reach(lo-1, -1, k.margin()) + 1, Lo: lo}
		w.to = k.reach(w.from, 1, k.room())
		w.Hi = w.to
		if w.to < len(k.Words) {
			w.Hi = max(k.reach(w.to-1, -1, k.margin()), lo) + 1
		}
		if i := sort.Search(len(whole), func(i int) bool { return whole[i].End > w.Hi }); i < len(whole) && whole[i].Start > lo {
			w.Hi = min(w.Hi, whole[i].Start)
		}
		all = append(all, w)
	}
	return all
}

// Sample returns the padded tokens of a window, and the position of each word that it tags.
func (k *Tokens) Sample(w Window) (x []float32, positions []int) {
	ids := slices.Clone(k.before)
	for i := w.from; i < w.to; i++ {
		if w.Lo <= i && i < w.Hi {
			positions = append(positions, len(ids))
		}
		ids = append(ids, k.Words[i].IDs...)
	}
	x = slices.Repeat([]float32{float32(k.tokenizer.PaddingID())}, k.tokenizer.MaxLen)
	for i, id := range append(ids, k.after...) {
		x[i] = float32(id)
	}
	return x, positions
}
