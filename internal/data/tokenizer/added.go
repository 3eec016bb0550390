package tokenizer

import (
	"cmp"
	"fmt"
	"slices"
	"unicode/utf8"
)

// addedToken is a token that is matched before the text is split, such as [MASK].
type addedToken struct {
	ID         int32  `json:"id"`
	Content    string `json:"content"`
	SingleWord bool   `json:"single_word"` // match only at word boundaries
	Left       bool   `json:"lstrip"`      // also consume the whitespace on the left
	Right      bool   `json:"rstrip"`
	Normalized bool   `json:"normalized"` // match the normalized token in the normalized text
	Special    bool   `json:"special"`    // skip when decoding
}

// addedTokens finds the leftmost-longest matches of added tokens.
type addedTokens struct {
	byText  map[string]*addedToken
	lengths [256][]int // of the tokens that begin with a byte, longest first
}

// newAddedTokens returns nil if there are no tokens. text returns the string to match for a token.
func newAddedTokens(tokens []*addedToken, text func(*addedToken) string) *addedTokens {
	a := &addedTokens{byText: map[string]*addedToken{}}
	for _, t := range tokens {
		s := text(t)
		if s == "" {
			continue
		}
		a.byText[s] = t
		if l := &a.lengths[s[0]]; !slices.Contains(*l, len(s)) {
			*l = append(*l, len(s))
		}
	}
	if len(a.byText) == 0 {
		return nil
	}
	for _, l := range a.lengths {
		slices.SortFunc(l, func(a, b int) int { return b - a })
	}
	return a
}

// at returns the longest token that text has at i, and where it ends.
func (a *addedTokens) at(text []byte, i int) (*addedToken, int) {
	for _, n := range a.lengths[text[i]] {
		if i+n <= len(text) {
			if t := a.byText[string(text[i:i+n])]; t != nil {
				return t, i + n
			}
		}
	}
	return nil, 0
}

// split calls between for the texts between the tokens, and token for each token, in order.
func (a *addedTokens) split(text []byte, between func(part []byte, first bool), token func(*addedToken)) {
	from := 0
	if a != nil {
		for i := 0; i < len(text); {
			t, end := a.at(text, i)
			if t == nil {
				i++
				continue
			}
			start := i
			i = end
			if t.SingleWord && !alone(text, start, end) {
				continue
			}
			if t.Left && from < start {
				start -= spaceAtEnd(text[from:start])
			}
			if t.Right {
				end = max(end, from) // the previous token may have taken this whitespace
				end += spaceAtStart(text[end:])
			}
			if from < start {
				between(text[from:start], from == 0)
			}
			token(t)
			from = end
		}
	}
	if from < len(text) {
		between(text[from:], from == 0)
	}
}

// alone reports whether text[start:end] has no word character on either side.
func alone(text []byte, start, end int) bool {
	before, _ := utf8.DecodeLastRune(text[:start])
	after, _ := utf8.DecodeRune(text[end:])
	return (start == 0 || !is(before, word)) && (end == len(text) || !is(after, word))
}

// numbered checks that the added tokens have the ids that Hugging Face assigns: the vocabulary id, or else the next free one. It
// returns them sorted by id.
func numbered(added []*addedToken, v vocabulary) ([]*addedToken, error) {
	next, known := int32(len(v)), map[string]int32{}
	for i, t := range added {
		if t == nil || t.Content == "" {
			return nil, fmt.Errorf("added_tokens[%d]: content: missing", i)
		}
		id, there := v[t.Content]
		if !there {
			id, there = known[t.Content]
		}
		if !there {
			id = next
			next++
		}
		if id != t.ID {
			return nil, fmt.Errorf("added_tokens[%d]: token %q has ID %d (want %d, the next ID after the vocabulary)", i, t.Content, t.ID, id)
		}
		known[t.Content] = id
	}
	sorted := append([]*addedToken{}, added...) // must be encoded as [], not null
	slices.SortStableFunc(sorted, func(a, b *addedToken) int { return cmp.Compare(a.ID, b.ID) })
	return sorted, nil
}
