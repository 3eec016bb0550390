package tokenizer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"
)

// unigram is the Unigram model of SentencePiece, T5 and XLM-RoBERTa. Each token has a score, its log probability, and a piece is
// segmented into the tokens with the highest total score (Kudo, 2018).
type unigram struct {
	kind
	Unknown      *int32        `json:"unk_id"`
	Vocab        []scoredToken `json:"vocab"`
	ByteFallback bool          `json:"byte_fallback"` // as in bytePair

	ids     vocabulary
	sorted  []sortedToken // in the order of their texts
	first   [257]int32    // by byte, the index in sorted of the first token that starts with it
	unknown float64       // score of a character without a token
}

type sortedToken struct {
	token string
	id    int32
}

type scoredToken = tokenWith[float64]

// unknownPenalty is how much less the score of an unknown character is than that of any token.
const unknownPenalty = 10

func (m *unigram) check() error {
	if m.Unknown == nil || *m.Unknown < 0 || int(*m.Unknown) >= len(m.Vocab) {
		return errors.New("unk_id: must be the id of a token")
	}
	m.ids = make(vocabulary, len(m.Vocab))
	for id, t := range m.Vocab {
		if other, twice := m.ids[t.token]; twice {
			return fmt.Errorf("vocab: duplicate token %q (IDs %d and %d)", t.token, other, id)
		}
		m.ids[t.token] = int32(id)
		if t.token != "" {
			m.sorted = append(m.sorted, sortedToken{t.token, int32(id)})
		}
	}
	m.unknown = slices.MinFunc(m.Vocab, func(a, b scoredToken) int { return cmp.Compare(a.value, b.value) }).value - unknownPenalty
	slices.SortFunc(m.sorted, func(a, b sortedToken) int { return strings.Compare(a.token, b.token) })
	for _, t := range m.sorted {
		m.first[int(t.token[0])+1]++
	}
	for b := range 256 {
		m.first[b+1] += m.first[b]
	}
	return nil
}

func (m *unigram) words() vocabulary { return m.ids }

func (m *unigram) unknownID() int32 { return *m.Unknown }

// prefixes calls f for each token that a text begins with, the shortest first.
func (m *unigram) prefixes(text []byte, f func(id int32, length int)) {
	in := m.sorted[m.first[text[0]]:m.first[int(text[0])+1]]
	for n := 0; n < len(text); {
		_, size := utf8.DecodeRune(text[n:])
		n += size
		in = in[notBefore(in, text[:n]):]
		if len(in) == 0 || !strings.HasPrefix(in[0].token, string(text[:n])) {
			return // no token has this prefix
		}
		if len(in[0].token) == n {
			f(in[0].id, n)
		}
	}
}

// notBefore returns the index of the first token >= text. It uses galloping search, since the index is usually small.
func notBefore(in []sortedToken, text []byte) int {
	high := 1
	for high <= len(in) && in[high-1].token < string(text) {
		high *= 2
	}
	low := high / 2
	return low + sort.Search(min(high, len(in))-low, func(i int) bool { return in[low+i].token >= string(text) })
}

// latticeNode is the best segmentation that ends at one offset of a piece (Viterbi).
type latticeNode struct {
	score float64
	from  int32 // start of its last token; -1 if not reached yet
	id    int32
}

func (m *unigram) encode(s *scratch, dst []int32, piece []byte) []int32 {
	s.lattice = append(s.lattice[:0], latticeNode{})
	for range piece {
		s.lattice = append(s.lattice, latticeNode{from: -1})
	}
	lattice := s.lattice
	for at := 0; at < len(piece); {
		here := lattice[at].score
		try := func(end int, score float64, id int32) {
			if to := &lattice[end]; to.from < 0 || score > to.score {
				*to = latticeNode{score, int32(at), id}
			}
		}
		_, size := utf8.DecodeRune(piece[at:])
		single := false
		m.prefixes(piece[at:], func(id int32, length int) {
			try(at+length, m.Vocab[id].value+here, id)
			single = single || length == size
		})
		if !single {
			try(at+size, m.unknown+here, *m.Unknown)
		}
		at += size
	}
	from := len(dst)
	for end := len(piece); end > 0; {
		w := lattice[end]
		start := w.from
		if w.id == *m.Unknown { // adjacent unknown characters are fused
			for start > 0 && lattice[start].id == *m.Unknown {
				start = lattice[start].from
			}
			dst = m.appendUnknown(dst, piece[start:end])
		} else {
			dst = append(dst, w.id)
		}
		end = int(start)
	}
	slices.Reverse(dst[from:])
	return dst
}

// appendUnknown appends the ids of out-of-vocabulary characters, in reverse order.
func (m *unigram) appendUnknown(dst []int32, text []byte) []int32 {
	if id, known := m.ids[string(text)]; known {
		return append(dst, id)
	}
	if !m.ByteFallback {
		return append(dst, *m.Unknown)
	}
	from := len(dst)
	for _, b := range slices.Backward(text) {
		id, there := m.ids[fmt.Sprintf("<0x%02X>", b)]
		if !there {
			return append(dst[:from], *m.Unknown)
		}
		dst = append(dst, id)
	}
	return dst
}
