package tokenizer

import (
	"fmt"
	"unicode/utf8"
)

// wordPiece is the WordPiece model of BERT. It segments a word greedily, longest match first.
type wordPiece struct {
	kind
	Unknown string     `json:"unk_token"`
	Prefix  string     `json:"continuing_subword_prefix"` // of tokens that are not at the beginning of a word
	MaxWord int        `json:"max_input_chars_per_word"`  // longer words are unknown
	Vocab   vocabulary `json:"vocab"`

	unknown int32
	longest int // length of the longest token, in bytes
}

func (m *wordPiece) check() (err error) {
	if m.MaxWord < 0 {
		return fmt.Errorf("max_input_chars_per_word: must be at least 0, got %d", m.MaxWord)
	}
	for token := range m.Vocab {
		m.longest = max(m.longest, len(token))
	}
	m.unknown, err = m.Vocab.id("unk_token", m.Unknown)
	return err
}

func (m *wordPiece) words() vocabulary { return m.Vocab }

func (m *wordPiece) unknownID() int32 { return m.unknown }

func (m *wordPiece) encode(s *scratch, dst []int32, word []byte) []int32 {
	if len(word) > m.MaxWord && utf8.RuneCount(word) > m.MaxWord {
		return append(dst, m.unknown)
	}
	known := len(dst)
	for rest := word; len(rest) > 0; {
		s.token = s.token[:0]
		if len(rest) < len(word) {
			s.token = append(s.token, m.Prefix...)
		}
		prefix := len(s.token)
		s.token = append(s.token, rest[:min(len(rest), m.longest+utf8.UTFMax)]...)
		end := min(len(s.token), m.longest)
		for end < len(s.token) && end > prefix && !utf8.RuneStart(s.token[end]) {
			end--
		}
		id, found := int32(0), false
		for ; end > prefix; end-- {
			if end < len(s.token) && !utf8.RuneStart(s.token[end]) {
				continue
			}
			if id, found = m.Vocab[string(s.token[:end])]; found {
				break
			}
		}
		if !found {
			return append(dst[:known], m.unknown)
		}
		dst = append(dst, id)
		rest = rest[end-prefix:]
	}
	return dst
}
