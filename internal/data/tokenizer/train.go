package tokenizer

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Training configures the training of a tokenizer. Names and defaults match Hugging Face's trainers.
type Training struct {
	Type          string   // "bpe" (byte-level BPE, as in GPT-2) or "wordpiece" (as in BERT)
	VocabSize     int      // maximum vocabulary size
	MinFrequency  int      // minimum frequency of a pair for it to be merged
	SpecialTokens []string // get the first ids; nil means <|endoftext|> for bpe, and BERT's for wordpiece
	Lowercase     bool     // whether wordpiece converts texts to lower case and removes accents
}

// DefaultTraining returns the defaults of a type.
func DefaultTraining(kind string) Training {
	return Training{Type: kind, VocabSize: 30_000, MinFrequency: 2, Lowercase: true}
}

// bertTokens are the special tokens of BERT, in their usual order.
var bertTokens = []string{"[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"}

// maxAlphabet is the maximum number of single-character tokens for wordpiece. The rarest characters are dropped.
const maxAlphabet = 1000

// minVocabSize is the minimum vocabulary size by type. BPE needs a token for every byte.
var minVocabSize = map[string]int{"bpe": 1 + len(byteRunes), "wordpiece": 1 + len(bertTokens)}

// Validate returns an error for each invalid field, joined.
func (o Training) Validate() error {
	errs := []error{
		field.OneOf("type", o.Type, "bpe", "wordpiece"),
		field.Between("vocab_size", o.VocabSize, minVocabSize[o.Type], maxTokens),
		field.AtLeast("min_frequency", o.MinFrequency, 1),
	}
	for i, t := range o.SpecialTokens {
		name := fmt.Sprintf("special_tokens[%d]", i)
		errs = append(errs, field.Check(t != "" && !slices.Contains(o.SpecialTokens[:i], t), name, t, "a unique, non-empty string"))
	}
	if o.Type == "wordpiece" && o.SpecialTokens != nil {
		for _, t := range bertTokens {
			errs = append(errs, field.Check(slices.Contains(o.SpecialTokens, t), "special_tokens", o.SpecialTokens, "a list that includes %s", t))
		}
	}
	return errors.Join(errs...)
}

// A Trainer trains a subword tokenizer on the texts added to it.
type Trainer struct {
	o     Training
	split *scratch
	words map[string]int // how often each occurs
}

// NewTrainer returns an empty Trainer.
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

// Add counts the words of a text. Hugging Face splits files after each line, so to reproduce its result, add one line at a time,
// with its line ending.
func (t *Trainer) Add(text string) { t.split.encode(nil, text) }

// Tokenizer trains and returns the tokenizer.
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

// counted returns the words in byte order.
func (t *Trainer) counted(asRunes bool) []counted {
	all := make([]counted, 0, len(t.words))
	for _, w := range slices.Sorted(maps.Keys(t.words)) {
		word := w
		if asRunes {
			word = string(appendBytesAsRunes(nil, []byte(w)))
		}
		all = append(all, counted{word, t.words[w]})
	}
	return all
}
