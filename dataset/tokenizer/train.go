package tokenizer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Training says how a tokenizer is made of texts. The names and defaults are those of Hugging Face's trainers.
type Training struct {
	Type          string   // "bpe", byte pairs as GPT-2 has them, or "wordpiece", as BERT has them
	VocabSize     int      // most tokens
	MinFrequency  int      // how often neighbours have to occur to become a token
	SpecialTokens []string // tokens with the first ids, which aren't learned; nil is <|endoftext|>, or those of BERT
	Lowercase     bool     // whether wordpiece converts texts to lower case and removes accents
}

// DefaultTraining returns the defaults of a type.
func DefaultTraining(kind string) Training {
	return Training{Type: kind, VocabSize: 30_000, MinFrequency: 2, Lowercase: true}
}

// bertTokens are the special tokens of BERT, in their usual order.
var bertTokens = []string{"[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"}

// maxAlphabet is how many characters of the texts wordpiece has tokens for. The rarest are left out.
const maxAlphabet = 1000

// leastTokens has all bytes for byte pairs.
var leastTokens = map[string]int{"bpe": 1 + len(byteRunes), "wordpiece": 1 + len(bertTokens)}

// Validate returns what is wrong with the fields, several errors joined.
func (o Training) Validate() error {
	errs := []error{
		field.OneOf("type", o.Type, "bpe", "wordpiece"),
		field.Between("vocab_size", o.VocabSize, leastTokens[o.Type], maxTokens),
		field.AtLeast("min_frequency", o.MinFrequency, 1),
	}
	for i, t := range o.SpecialTokens {
		name := fmt.Sprintf("special_tokens[%d]", i)
		errs = append(errs, field.Check(t != "" && !slices.Contains(o.SpecialTokens[:i], t), name, t, "a text, each once"))
	}
	if o.Type == "wordpiece" && o.SpecialTokens != nil {
		for _, t := range bertTokens {
			errs = append(errs, field.Check(slices.Contains(o.SpecialTokens, t), "special_tokens", o.SpecialTokens, "%s among them", t))
		}
	}
	return errors.Join(errs...)
}

// A Trainer makes a tokenizer of the texts that it is given.
type Trainer struct {
	o     Training
	split *scratch
	words map[string]int // how often each occurs
}

// NewTrainer returns a Trainer without texts.
func NewTrainer(o Training) (*Trainer, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	parts := file{PreTokenizer: newByteLevel(), Model: &bytePair{}}
	if o.Type == "wordpiece" {
		parts = bertParts(o.Lowercase)
		parts.Model = &bytePair{}
	}
	splitter, err := newTokenizer(parts)
	if err != nil {
		return nil, err
	}
	t := &Trainer{o: o, split: newScratch(splitter), words: map[string]int{}}
	t.split.take = func(piece []byte) { t.words[string(piece)]++ }
	return t, nil
}

// Add counts the words of a text. The library splits files after each line, so to get its result, add single lines with their
// line ends.
func (t *Trainer) Add(text string) { t.split.encode(nil, text) }

// Tokenizer returns the tokenizer for the texts.
func (t *Trainer) Tokenizer() (*Tokenizer, error) {
	special := t.o.SpecialTokens
	if t.o.Type == "wordpiece" {
		if special == nil {
			special = bertTokens
		}
		l := newLearner(special, "##")
		l.alphabet(t.counted(false), maxAlphabet, nil)
		l.learn(t.o.VocabSize, t.o.MinFrequency)
		m := &wordPiece{kind: kind{"WordPiece"}, Unknown: "[UNK]", Prefix: "##", MaxWord: 100, Vocab: l.ids}
		return newBERT(m, special, t.o.Lowercase)
	}
	if special == nil {
		special = []string{"<|endoftext|>"}
	}
	l := newLearner(special, "")
	l.alphabet(t.counted(true), 0, byteRunes[:])
	l.learn(t.o.VocabSize, t.o.MinFrequency)
	m := &bytePair{kind: kind{"BPE"}, Vocab: l.ids, Merges: l.list()}
	f := file{Version: "1.0", PreTokenizer: newByteLevel(), PostProcessor: newByteLevel(), Decoder: newByteLevel(), Model: m}
	for _, s := range special {
		f.AddedTokens = append(f.AddedTokens, &addedToken{ID: l.ids[s], Content: s, Special: true})
	}
	if err := m.check(); err != nil {
		return nil, err
	}
	return newTokenizer(f)
}

func newByteLevel() *byteLevel {
	return &byteLevel{kind: kind{"ByteLevel"}, TrimOffsets: true, Regex: true}
}

// counted is a word and how often it occurs.
type counted struct {
	word string
	n    int
}

// counted returns the words in the order of their bytes.
func (t *Trainer) counted(asRunes bool) []counted {
	all := make([]counted, 0, len(t.words))
	for _, w := range slices.SortedFunc(maps.Keys(t.words), strings.Compare) {
		word := w
		if asRunes {
			word = string(appendBytesAsRunes(nil, []byte(w)))
		}
		all = append(all, counted{word, t.words[w]})
	}
	return all
}
