// Package text is the low-level word tokenizer behind package dataset; most users don't need it. It converts texts to padded
// sequences of word ids, as Keras' Tokenizer and pad_sequences do. More frequent words get lower ids; ties are broken by first
// occurrence.
//
//	texts ─► Counter ─► Tokenizer (options and words)
//	text ──────────────► Tokenizer.Encode ─► [MaxLen] ids, padded with 0
package text

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// DefaultFilters are the characters that Keras replaces by spaces.
const DefaultFilters = "!\"#$%&()*+,-./:;<=>?@[\\]^_`{|}~\t\n"

// Limits of the options.
const (
	maxLen   = 1 << 20
	maxWords = 1 << 24 // ids have to be exact in float32
	maxSplit = 1 << 8  // bytes; the separator may replace every character of a text
)

// Options configures how a text is converted to a sequence of word ids. Names and meanings match Keras' Tokenizer and
// pad_sequences.
type Options struct {
	NumWords   int    `yaml:"num_words" json:"num_words"`                   // maximum vocabulary size, including the padding id: the NumWords - 1 most frequent words are kept; 0 keeps all
	Lower      bool   `yaml:"lower" json:"lower"`                           // whether texts are converted to lower case
	Filters    string `yaml:"filters" json:"filters"`                       // characters that are replaced by Split
	Split      string `yaml:"split" json:"split"`                           // the word separator
	OOV        string `yaml:"oov_token" json:"oov_token"`                   // token with id 1 that replaces out-of-vocabulary words; by default they are skipped
	MaxLen     int    `yaml:"maxlen" json:"maxlen"`                         // sequence length; 0 uses the length of the longest training text
	Padding    string `yaml:"padding" json:"padding"`                       // where short sequences are padded with zeros: "pre" or "post"
	Truncating string `yaml:"truncating" json:"truncating"`                 // where long sequences are truncated: "pre" or "post"
	CharLevel  bool   `yaml:"char_level,later" json:"char_level,omitempty"` // whether every character is a token, including spaces and punctuation, for languages written without spaces; Filters and Split are then ignored

	Tokenizer string `yaml:"tokenizer,later" json:"-"` // path of a tokenizer.json or vocab.txt, or of a model directory that contains one; texts are encoded with this tokenizer and truncated to MaxLen, and the other text options are ignored

	Subwords *tokenizer.Tokenizer `yaml:"-" json:"tokenizer,omitempty"` // the tokenizer loaded from Tokenizer

	// Unicode is "NFC" if texts are normalized first with normalizeForm, and "" for numerics version 2, which did not normalize. It is
	// not a user setting.
	Unicode string `yaml:"-" json:"unicode,omitempty"`
}

// Default returns Keras' defaults.
func Default() Options {
	return Options{Lower: true, Filters: DefaultFilters, Split: " ", Padding: "pre", Truncating: "pre"}
}

// Validate returns an error for each invalid field, joined.
func (o Options) Validate() error {
	return errors.Join(
		field.Check(o.NumWords == 0 || o.NumWords >= 2 && o.NumWords <= maxWords, "num_words", o.NumWords, "0 for all, or 2 to %d", maxWords),
		field.Check(o.Split != "" && len(o.Split) <= maxSplit, "split", o.Split, "1 to %d bytes", maxSplit),
		field.Check(o.MaxLen >= 0 && o.MaxLen <= maxLen, "maxlen", o.MaxLen, "0 for the longest text, or 1 to %d", maxLen),
		field.OneOf("padding", o.Padding, "pre", "post"),
		field.OneOf("truncating", o.Truncating, "pre", "post"),
		field.OneOf("unicode", o.Unicode, "", NFC),
		o.checkTokenizer())
}

// words calls f for each word of a text.
func (o Options) words(text string, f func(string)) {
	split := o.Split
	if o.Unicode != "" {
		if !o.CharLevel && !plain(o.Filters) { // filter first, since normalization may change the filtered characters: „ becomes "
			text = replaceAny(text, o.Filters, split)
		}
		text, split = normalizeForm(text), normalizeForm(split)
	}
	if o.Lower {
		text = lower(text)
	}
	if o.CharLevel {
		for character := range strings.SplitSeq(text, "") {
			f(character)
		}
		return
	}
	if strings.ContainsAny(text, o.Filters) {
		text = replaceAny(text, o.Filters, split)
	}
	for w := range strings.SplitSeq(text, split) {
		if w != "" {
			f(w)
		}
	}
}

// replaceAny replaces each rune of s that is in chars.
func replaceAny(s, chars, by string) string {
	var ascii [utf8.RuneSelf]bool
	for _, r := range chars {
		if r < utf8.RuneSelf {
			ascii[r] = true
		}
	}
	var b strings.Builder
	b.Grow(len(s))
	for i, r := range s {
		switch {
		case r < utf8.RuneSelf && !ascii[r]:
			b.WriteByte(s[i])
		case r < utf8.RuneSelf || strings.ContainsRune(chars, r):
			b.WriteString(by)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// lower is Python's str.lower. It differs from strings.ToLower in two letters: the dot of İ
// becomes a separate mark, and a capital sigma at the end of a word becomes ς (Unicode's
// SpecialCasing, Final_Sigma).
func lower(s string) string {
	low := unicode15.Lower(s)
	if !strings.ContainsAny(s, "İΣ") {
		return low
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == 'İ':
			b.WriteString("i̇")
		case r == 'Σ' && finalSigma(s[:i], s[i+len("Σ"):]):
			b.WriteRune('ς')
		default:
			b.WriteRune(unicode15.LowerRune(r))
		}
	}
	return b.String()
}

// finalSigma reports whether a sigma is at the end of a word, apart from marks.
func finalSigma(before, after string) bool {
	last, _ := utf8.DecodeLastRuneInString(strings.TrimRightFunc(before, ignorable))
	next, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(after, ignorable))
	return cased(last) && !cased(next)
}

func cased(r rune) bool {
	const wasLower = 'ʕ' // until Unicode 17
	return r == wasLower ||
		unicode15.In(r, unicode.Upper, unicode.Lower, unicode.Title, unicode.Other_Lowercase, unicode.Other_Uppercase)
}

// ignorable is Unicode's Case_Ignorable.
func ignorable(r rune) bool {
	return unicode15.In(r, unicode.Mn, unicode.Me, unicode.Cf, unicode.Lm, unicode.Sk) ||
		strings.ContainsRune("'.:·‘’․‧︓﹒﹕＇．：", r)
}

// Counter counts the words of texts.
type Counter struct {
	options Options
	words   map[string]*count
	stats   Stats
}

type count struct {
	word  string
	n     int
	first int // number of distinct words seen before it
}

// NewCounter returns an empty Counter.
func NewCounter(o Options) *Counter { return &Counter{options: o, words: map[string]*count{}} }

// Add counts the words of a text.
func (c *Counter) Add(text string) {
	if tok := c.options.Subwords; tok != nil {
		ids := tok.Encode(nil, text, true)
		c.stats.add(text, len(ids), c.options.MaxLen)
		if tok.LargelyUnknown(text, ids) {
			c.stats.Unknown.add(text)
		}
		if _, at := tok.FindSpecial(text); at >= 0 {
			c.stats.Special.add(text[at:])
		}
		return
	}
	length := 0
	c.options.words(text, func(w string) {
		length++
		k := c.words[w]
		if k == nil {
			k = &count{strings.Clone(w), 0, len(c.words)}
			c.words[k.word] = k
		}
		k.n++
	})
	c.stats.add(text, length, c.options.MaxLen)
}

// Tokenizer returns a tokenizer with the vocabulary and sequence length of the counted texts.
func (c *Counter) Tokenizer() (*Tokenizer, error) {
	t := &Tokenizer{Options: c.options}
	if t.Subwords != nil {
		return t, t.fitSubwords(c.stats.Longest)
	}
	if _, clash := c.words[t.OOV]; clash {
		return nil, fmt.Errorf("oov_token: %q occurs in the texts (choose a token that does not)", t.OOV)
	}
	all := slices.SortedFunc(maps.Values(c.words), func(a, b *count) int { return cmp.Or(cmp.Compare(b.n, a.n), cmp.Compare(a.first, b.first)) })
	if t.OOV != "" {
		t.Words = append(t.Words, t.OOV)
	}
	for _, k := range all {
		if id := len(t.Words) + 1; t.NumWords != 0 && id >= t.NumWords || id >= maxWords {
			break
		}
		t.Words = append(t.Words, k.word)
	}
	if t.MaxLen == 0 {
		t.MaxLen = max(1, min(c.stats.Longest, maxLen))
	}
	return t, t.index()
}

// Tokenizer converts texts to sequences of ids. It is safe for concurrent use. Checkpoints store it as JSON.
type Tokenizer struct {
	Options
	Words []string `json:"words"` // the word of id i+1

	Prompt string `json:"prompt,omitempty"` // put before each text by Subwords
	Pair   *Pair  `json:"pair,omitempty"`   // nil unless the tokenizer is that of a published model which takes pairs of texts

	ids map[string]int32
}

// index builds the map from words to ids.
func (t *Tokenizer) index() error {
	t.ids = make(map[string]int32, len(t.Words))
	for i, w := range t.Words {
		if first, dup := t.ids[w]; dup {
			return fmt.Errorf("words: duplicate word %q (IDs %d and %d)", w, first, i+1)
		}
		t.ids[w] = int32(i + 1)
	}
	return nil
}

// Ready checks a tokenizer that was decoded from JSON, and prepares it for use.
func (t *Tokenizer) Ready() error {
	if err := cmp.Or(t.Validate(), t.checkPair()); err != nil {
		return err
	}
	switch {
	case t.MaxLen == 0:
		return errors.New("maxlen: 0 is not allowed (want 1 or more)")
	case t.Subwords != nil:
		return t.checkSubwords()
	case len(t.Words) >= maxWords:
		return fmt.Errorf("words: too many words: %d (must be fewer than %d)", len(t.Words), maxWords)
	case t.NumWords > 0 && len(t.Words) >= t.NumWords:
		return fmt.Errorf("words: too many words: %d (must be fewer than num_words, %d)", len(t.Words), t.NumWords)
	case slices.Contains(t.Words, ""):
		return fmt.Errorf("words: the word with id %d is empty", slices.Index(t.Words, "")+1)
	}
	return t.index()
}

// Vocabulary returns the vocabulary size including the padding id, which is the input_dim of an embedding.
func (t *Tokenizer) Vocabulary() int {
	if t.Subwords != nil {
		return t.Subwords.Size()
	}
	return len(t.Words) + 1
}

// PaddingID returns the id of the padding token.
func (t *Tokenizer) PaddingID() int {
	if t.Subwords == nil {
		return 0
	}
	id, _ := t.Subwords.PaddingID() // checkSubwords has found one
	return int(id)
}

// Encode fills row [MaxLen] with the ids of a text.
func (t *Tokenizer) Encode(text string, row []int32) {
	if len(row) != t.MaxLen {
		panic(fmt.Sprintf("text: encode into %d numbers, want %d", len(row), t.MaxLen))
	}
	if t.Subwords != nil {
		t.Subwords.Row(row, t.Prompt+text)
		return
	}
	t.fit(t.sequence(text), row)
}

// sequence returns the ids of all words.
func (t *Tokenizer) sequence(text string) []int32 {
	var ids []int32
	unknown := t.ids[t.OOV] // 0 without an OOV, since no word is empty
	t.words(text, func(w string) {
		id, known := t.ids[w]
		if !known {
			id = unknown
		}
		if id != 0 {
			ids = append(ids, id)
		}
	})
	return ids
}

// fit truncates or zero-pads ids into row.
func (t *Tokenizer) fit(ids, row []int32) {
	if over := len(ids) - len(row); over > 0 && t.Truncating == "pre" {
		ids = ids[over:]
	} else if over > 0 {
		ids = ids[:len(row)]
	}
	clear(row)
	if t.Padding == "pre" {
		copy(row[len(row)-len(ids):], ids)
	} else {
		copy(row, ids)
	}
}

// Decode returns the words of a row, without padding.
func (t *Tokenizer) Decode(row []int32) string {
	if t.Subwords != nil {
		return t.Subwords.DecodeWithUnknown(row)
	}
	var words []string
	for _, id := range row {
		if id >= 1 && int(id) <= len(t.Words) {
			words = append(words, t.Words[id-1])
		}
	}
	if t.CharLevel {
		return strings.Join(words, "")
	}
	return strings.Join(words, t.Split)
}

// UnixLines converts line endings to \n.
func UnixLines(s string) string {
	if strings.Contains(s, "\r") {
		s = strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n")
	}
	return s
}

// Length returns the number of ids of a text before it is truncated or padded.
func (t *Tokenizer) Length(text string) int {
	if t.Subwords != nil {
		return t.Subwords.RowLength(t.Prompt + text)
	}
	return len(t.sequence(text))
}
