package tokenizer

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// bytePair is byte-pair encoding (BPE), as in GPT-2. It starts from the characters of a word and repeatedly merges the adjacent
// pair with the lowest rank.
type bytePair struct {
	kind
	Dropout      *float64   `json:"dropout"`
	Unknown      *string    `json:"unk_token"`
	Prefix       string     `json:"continuing_subword_prefix"` // of characters that are not the first of a word
	Suffix       string     `json:"end_of_word_suffix"`        // of the last character
	FuseUnknown  bool       `json:"fuse_unk"`                  // whether consecutive unknown characters share one id
	ByteFallback bool       `json:"byte_fallback"`             // whether unknown characters are encoded as the byte tokens "<0x00>" to "<0xFF>"
	IgnoreMerges bool       `json:"ignore_merges"`             // whether a word in the vocabulary bypasses merging
	Vocab        vocabulary `json:"vocab"`
	Merges       mergeList  `json:"merges"`

	unknown    int32              // -1: unknown characters are skipped
	bytes      *[256]int32        // nil without ByteFallback, or if a byte has no token
	characters [lowRunes]int32    // ids of characters below lowRunes, -1 for none
	merges     map[[2]int32]merge // by adjacent pair
}

// lowRunes is the number of characters that are looked up in a table. All characters of byte-level tokenizers are below it.
const lowRunes = 0x180

// merge is the result of merging a pair, and its rank: lower ranks are applied first.
type merge struct{ rank, id int32 }

// mergeList lists pairs of tokens. Old files store each pair as one space-separated string.
type mergeList [][2]string

func (l *mergeList) UnmarshalJSON(raw []byte) error {
	var pairs [][2]string
	if json.Unmarshal(raw, &pairs) == nil {
		*l = pairs
		return nil
	}
	var lines []string
	if err := json.Unmarshal(raw, &lines); err != nil {
		return err
	}
	*l = make(mergeList, 0, len(lines))
	for i, line := range lines {
		if strings.HasPrefix(line, "#version") {
			continue
		}
		a, b, ok := strings.Cut(line, " ")
		if !ok || strings.Contains(b, " ") {
			return fmt.Errorf("merges[%d]: invalid merge %q (expected two tokens separated by a space)", i, line)
		}
		*l = append(*l, [2]string{a, b})
	}
	return nil
}

func (m *bytePair) words() vocabulary { return m.Vocab }

func (m *bytePair) unknownID() int32 { return m.unknown }

func (m *bytePair) check() (err error) {
	if m.Dropout != nil && *m.Dropout != 0 {
		return errors.New("dropout: not supported, since it makes tokenization nondeterministic (set it to null)")
	}
	m.Dropout = nil
	m.unknown = -1
	if m.Unknown != nil {
		if m.unknown, err = m.Vocab.id("unk_token", *m.Unknown); err != nil {
			return err
		}
	}
	for r := range m.characters {
		m.characters[r] = -1
		if id, there := m.Vocab[string(rune(r))]; there {
			m.characters[r] = id
		}
	}
	if m.ByteFallback {
		m.bytes = new([256]int32)
		for b := range m.bytes {
			id, there := m.Vocab[fmt.Sprintf("<0x%02X>", b)]
			if !there {
				id = -1
			}
			m.bytes[b] = id
		}
	}
	m.merges = make(map[[2]int32]merge, len(m.Merges))
	for rank, pair := range m.Merges {
		var ids [3]int32
		joined := pair[0] + strings.TrimPrefix(pair[1], m.Prefix)
		for i, token := range []string{pair[0], pair[1], joined} {
			if ids[i], err = m.Vocab.id(fmt.Sprintf("merges[%d]", rank), token); err != nil {
				return err
			}
		}
		m.merges[[2]int32{ids[0], ids[1]}] = merge{int32(rank), ids[2]}
	}
	return nil
}

// character returns the text of a character in the vocabulary.
func (m *bytePair) character(s *scratch, text []byte, isFirst, isLast bool) []byte {
	if (m.Prefix == "" || isFirst) && (m.Suffix == "" || !isLast) {
		return text
	}
	s.token = s.token[:0]
	if !isFirst {
		s.token = append(s.token, m.Prefix...)
	}
	s.token = append(s.token, text...)
	if isLast {
		s.token = append(s.token, m.Suffix...)
	}
	return s.token
}

// lookup returns the id of a character, or false.
func (m *bytePair) lookup(text []byte) (int32, bool) {
	if r, n := utf8.DecodeRune(text); n == len(text) && r < lowRunes {
		id := m.characters[r]
		return id, id >= 0
	}
	id, known := m.Vocab[string(text)]
	return id, known
}

func (m *bytePair) encode(s *scratch, dst []int32, word []byte) []int32 {
	if m.IgnoreMerges {
		if id, known := m.Vocab[string(word)]; known {
			return append(dst, id)
		}
	}
	from, unknown := len(dst), false
	for i := 0; i < len(word); {
		_, n := utf8.DecodeRune(word[i:])
		text := m.character(s, word[i:i+n], i == 0, i+n == len(word))
		id, known := m.lookup(text)
		i += n
		switch {
		case known:
			dst, unknown = append(dst, id), false
		case m.fallsBack(text):
			for _, b := range text {
				dst = append(dst, m.bytes[b])
			}
		case m.unknown >= 0:
			if !unknown || !m.FuseUnknown {
				dst = append(dst, m.unknown)
			}
			unknown = true
		}
	}
	if len(m.merges) == 0 {
		return dst
	}
	return dst[:from+m.join(s, dst[from:])]
}

// fallsBack reports whether the bytes of an unknown character have ids.
func (m *bytePair) fallsBack(text []byte) bool {
	return m.bytes != nil && !slices.ContainsFunc(text, func(b byte) bool { return m.bytes[b] < 0 })
}
