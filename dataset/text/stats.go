package text

import (
	"unicode"
)

// Stats summarizes the counted texts.
type Stats struct {
	Texts   int // counted
	Empty   int // texts without a word
	Cut     int // texts longer than MaxLen
	Longest int // length of the longest text
	Words   int // in all texts
	Once    int // words that occur once
	Dense   int // characters of scripts written without spaces

	Unknown Tally // texts of which a subword tokenizer turns a large part into the unknown token
	Special Tally // texts that spell one of its special tokens; the example starts there
}

// Tally counts texts, and keeps the first as an example.
type Tally struct {
	N       int
	Example string
}

func (t *Tally) add(text string) {
	if t.N == 0 {
		t.Example = text
	}
	t.N++
}

func (s *Stats) add(text string, length, most int) {
	s.Texts++
	s.Words += length
	s.Longest = max(s.Longest, length)
	if length == 0 {
		s.Empty++
	}
	if most > 0 && length > most {
		s.Cut++
	}
	for _, r := range text {
		if r >= 0x0e00 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar) {
			s.Dense++
		}
	}
}

// denseWord is the mean token length in characters above which Chinese, Japanese or Thai tokens are probably sentences.
const denseWord = 5

// Unsplit reports whether most tokens are probably whole sentences: the language is written without spaces, or tokens rarely
// repeat.
func (s Stats) Unsplit() bool {
	return s.Words > 0 && (2*s.Once > s.Words || s.Dense > denseWord*s.Words)
}

// Stats returns the statistics of the counted texts.
func (c *Counter) Stats() Stats {
	s := c.stats
	for _, k := range c.words {
		if k.n == 1 {
			s.Once++
		}
	}
	return s
}
