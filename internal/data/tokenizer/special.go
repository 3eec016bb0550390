package tokenizer

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// This file handles the two ways in which a text turns into special tokens: it spells them, or the vocabulary lacks its characters.

// escape interrupts the spelling of a special token. It is a noncharacter, which Unicode reserves for such internal use.
const escape = "\ufdd0"

// FindSpecial returns the first special token that a text spells and its offset, or "" and -1.
func (t *Tokenizer) FindSpecial(text string) (token string, at int) {
	b := []byte(text)
	for i := 0; t.spelled != nil && i < len(b); i++ {
		if found, _ := t.spelled.at(b, i); found != nil {
			return found.Content, i
		}
	}
	return "", -1
}

// Escape marks the special tokens in a text, so that [Tokenizer.EncodeEscaped] reads them as ordinary characters. It has no effect on
// a token of one character.
func (t *Tokenizer) Escape(text string) string {
	var b strings.Builder
	for _, at := t.FindSpecial(text); at >= 0; _, at = t.FindSpecial(text) {
		_, size := utf8.DecodeRuneInString(text[at:])
		b.WriteString(text[:at+size] + escape)
		text = text[at+size:]
	}
	return b.String() + text
}

// EncodeEscaped is like [Tokenizer.Encode], for a text that contains results of [Tokenizer.Escape].
func (t *Tokenizer) EncodeEscaped(dst []int32, text string, special bool) []int32 {
	s := newScratch(t)
	split := s.split // it follows the search for added tokens
	s.split = func(part []byte, first bool) { split([]byte(strings.ReplaceAll(string(part), escape, "")), first) }
	return s.encodeText(dst, text, special)
}

// LargelyUnknown reports whether at least a third of a text's characters become the unknown token. ids are those of the text, possibly
// truncated or padded. It counts characters, since one unknown token can stand for a whole sentence.
func (t *Tokenizer) LargelyUnknown(text string, ids []int32) bool {
	unknown := t.file.Model.unknownID()
	if !slices.Contains(ids, unknown) {
		return false
	}
	all, lost := 0, 0
	s := newScratch(t)
	s.take = func(piece []byte) {
		s.dst = s.dst[:0]
		s.piece(piece)
		n := utf8.RuneCount(piece)
		all += n
		if slices.Contains(s.dst, unknown) {
			lost += n - utf8.RuneCountInString(t.decode(s.dst, map[int32]bool{unknown: true}))
		}
	}
	s.encode(nil, text)
	return lost > 0 && 3*lost >= all
}

// DecodeWithUnknown is like [Tokenizer.Decode], but keeps the unknown token, unless that also serves as padding.
func (t *Tokenizer) DecodeWithUnknown(ids []int32) string {
	padding, padded := t.PaddingID()
	return t.DecodeAll(slices.DeleteFunc(slices.Clone(ids), func(id int32) bool {
		return t.special[id] && (id != t.file.Model.unknownID() || padded && id == padding)
	}))
}
