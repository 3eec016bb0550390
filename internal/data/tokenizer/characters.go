package tokenizer

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// Characters returns a character-level tokenizer whose vocabulary is the distinct characters of text, in code point order. Other
// characters are skipped when encoding.
func Characters(text string) *Tokenizer {
	seen := make([]bool, utf8.MaxRune+1)
	for _, r := range text {
		seen[r] = true
	}
	v := vocabulary{}
	for r, there := range seen {
		if there {
			v[string(rune(r))] = int32(len(v))
		}
	}
	return mustNew(file{Decoder: &fuse{kind{"Fuse"}}}, v)
}

// Bytes returns a byte-level tokenizer with 256 tokens. The id of a token is its byte value.
func Bytes() *Tokenizer {
	v := vocabulary{}
	for b, r := range byteRunes {
		v[string(r)] = int32(b)
	}
	return mustNew(file{PreTokenizer: &byteLevel{kind: kind{"ByteLevel"}}, Decoder: &byteLevel{kind: kind{"ByteLevel"}}}, v)
}

// mustNew returns a tokenizer that merges nothing.
func mustNew(f file, v vocabulary) *Tokenizer {
	m := &bytePair{kind: kind{"BPE"}, Vocab: v, Merges: mergeList{}}
	f.Version, f.AddedTokens, f.Model = "1.0", []*addedToken{}, m
	t, err := newTokenizer(f)
	if err = errors.Join(err, m.check()); err != nil {
		panic(fmt.Sprintf("tokenizer: single characters: %v", err))
	}
	return t
}
