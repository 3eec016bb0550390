package text

import (
	"errors"
	"slices"
)

// Pair is the template with which a published model reads two texts as one sequence, such as a query and a passage:
//
//	Before, the first text, Between, the second text, After
//
// Offset is added to the ids of the second text and of After. It is the size of the model's vocabulary if the model has an embedding for
// the second segment, and otherwise 0.
type Pair struct {
	Before  []int32 `json:"before"`
	Between []int32 `json:"between"`
	After   []int32 `json:"after"`
	Offset  int32   `json:"offset,omitempty"`
}

func (p *Pair) special() int { return len(p.Before) + len(p.Between) + len(p.After) }

func (t *Tokenizer) checkPair() error {
	if p := t.Pair; p != nil && (t.Subwords == nil || p.Offset != 0 && (int(p.Offset) < t.Subwords.Size() || p.Offset > maxWords/2)) {
		return errors.New("pair: requires a subword tokenizer, and an offset that is 0 or at least its size")
	}
	return nil
}

// Joins reports whether the given number of text columns are read as one sequence.
func (t *Tokenizer) Joins(columns int) bool { return columns == 2 && t.Pair != nil }

// EncodePair fills row [MaxLen] with the ids of two texts, and reports whether it truncated them. As in Hugging Face's strategy
// longest_first, it removes tokens from the longer text first. It panics unless Pair is set.
func (t *Tokenizer) EncodePair(first, second string, row []int32) (truncated bool) {
	p := t.Pair
	a := t.Subwords.Encode(nil, t.Prompt+first, false)
	b := t.Subwords.Encode(nil, second, false)
	room := max(0, len(row)-p.special())
	if truncated = len(a)+len(b) > room; truncated {
		shorter, longer := &a, &b
		if len(a) > len(b) {
			shorter, longer = &b, &a
		}
		*shorter = t.cut(*shorter, min(len(*shorter), room/2))
		*longer = t.cut(*longer, room-len(*shorter))
	}
	b = append(b, p.After...)
	for i := range b {
		b[i] += p.Offset
	}
	for i := copy(row, slices.Concat(p.Before, a, p.Between, b)); i < len(row); i++ {
		row[i] = int32(t.PaddingID())
	}
	return truncated
}

// cut truncates ids to n.
func (t *Tokenizer) cut(ids []int32, n int) []int32 {
	if t.Subwords.CutsLeft() {
		return ids[len(ids)-n:]
	}
	return ids[:n]
}

// DecodePair is the inverse of [Tokenizer.EncodePair].
func (t *Tokenizer) DecodePair(row []int32) (first, second string) {
	p, at := t.Pair, 0
	for at < len(row) && (at < len(p.Before) || !slices.Equal(row[at:min(len(row), at+len(p.Between))], p.Between)) {
		at++
	}
	rest := slices.Clone(row[at:])
	for i, id := range rest {
		if id >= p.Offset {
			rest[i] -= p.Offset
		}
	}
	return t.Decode(row[:at]), t.Decode(rest)
}
