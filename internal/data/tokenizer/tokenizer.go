// Package tokenizer is the low-level implementation of Hugging Face tokenizers behind package dataset; most users don't need it.
// It converts texts to token ids and back, trains BPE and WordPiece tokenizers, and reads and writes tokenizer.json files.
//
//	text ─► added tokens ─► normalizer ─► pre-tokenizer ─► model ─► post-processor ─► ids
//	        [MASK]          Café → cafe   words            ca ##fe  [CLS] … [SEP]
//
// Each component has its own source file, with the table of its supported types. Unknown types and fields in a tokenizer file are
// rejected, since they could change the ids. So are components whose time or memory could be out of proportion
// to a text.
package tokenizer

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// A Tokenizer turns texts into ids and back. It is immutable and safe for concurrent use.
type Tokenizer struct {
	file   file
	tokens []string         // of each id; "" for an id without one
	ids    map[string]int32 // of each token

	raw, normalized *addedTokens // found before and after the normalizer
	spelled         *addedTokens // the special ones, before the normalizer
	special         map[int32]bool
	changed         map[int32]string // added tokens that the normalizer changes, as decoders get them
	stages          []preTokenizer
	bytesAsRunes    bool // whether the model expects bytes mapped to characters
	before, after   []int32

	scratch *sync.Pool             // of *scratch
	written func() ([]byte, error) // the file, encoded once, since every checkpoint stores it
}

// Encode appends the ids of a text to dst. If special is set, it adds the special tokens that the model expects around a text. It
// does not truncate or pad: see [Tokenizer.Row].
func (t *Tokenizer) Encode(dst []int32, text string, special bool) []int32 {
	s := t.scratch.Get().(*scratch)
	dst = s.encodeText(dst, text, special)
	t.scratch.Put(s)
	return dst
}

// Decode returns the text of ids, without special tokens. Unknown ids are skipped.
func (t *Tokenizer) Decode(ids []int32) string { return t.decode(ids, t.special) }

// DecodeAll is like Decode, but keeps the special tokens.
func (t *Tokenizer) DecodeAll(ids []int32) string { return t.decode(ids, nil) }

func (t *Tokenizer) decode(ids []int32, skipped map[int32]bool) string {
	tokens := make([]string, 0, len(ids))
	for _, id := range ids {
		token, ok := t.Token(id)
		if !ok || skipped[id] {
			continue
		}
		if changed, ok := t.changed[id]; ok {
			token = changed
		}
		tokens = append(tokens, token)
	}
	if t.file.Decoder == nil {
		return strings.Join(tokens, " ")
	}
	return strings.Join(t.file.Decoder.decode(tokens), "")
}

// Size returns the vocabulary size. Every id is less than it.
func (t *Tokenizer) Size() int { return len(t.tokens) }

// Token returns the token of an id, as it is in the vocabulary.
func (t *Tokenizer) Token(id int32) (string, bool) {
	if id < 0 || int(id) >= len(t.tokens) || t.tokens[id] == "" {
		return "", false
	}
	return t.tokens[id], true
}

// ID returns the id of a token.
func (t *Tokenizer) ID(token string) (int32, bool) {
	id, ok := t.ids[token]
	return id, ok
}

// Type returns the model type: BPE, WordPiece, Unigram or WordLevel.
func (t *Tokenizer) Type() string { return t.file.Model.kindName() }

// Special returns the special tokens in the order of their ids.
func (t *Tokenizer) Special() []string {
	var all []string
	for _, id := range slices.Sorted(maps.Keys(t.special)) {
		all = append(all, t.tokens[id])
	}
	return all
}
