package tokenizer

import (
	"slices"
	"unicode/utf8"
)

// scratch holds the buffers for encoding one text. A Tokenizer pools them, one per concurrent call.
type scratch struct {
	t      *Tokenizer
	take   func(piece []byte)            // receives the pieces of a text
	split  func(text []byte, first bool) // passes a text through the stages
	stages []stage
	dst    []int32
	text   []byte // valid UTF-8
	normal []byte
	runes  []byte // bytes of a piece as characters

	known map[string]ids // cache of encoded pieces
	store []int32        // their ids

	token   []byte // for models
	links   []link
	heap    queue[candidate]
	lattice []latticeNode
}

// ids is a range of scratch.store.
type ids struct{ from, to int32 }

// Limits of the piece cache. Most pieces of a text are frequent words.
const (
	maxKnown      = 1 << 15
	maxKnownBytes = 64 // of a piece
)

func newScratch(t *Tokenizer) *scratch {
	s := &scratch{t: t, stages: make([]stage, len(t.stages)), known: map[string]ids{}}
	s.take, s.split = s.piece, func(piece []byte, _ bool) { s.take(piece) }
	for i, p := range slices.Backward(t.stages) {
		s.stages[i].next = s.split
		s.split = func(piece []byte, first bool) { p.split(&s.stages[i], piece, first) }
	}
	return s
}

// encodeText implements [Tokenizer.Encode].
func (s *scratch) encodeText(dst []int32, text string, special bool) []int32 {
	if !special {
		return s.encode(dst, text)
	}
	return append(s.encode(append(dst, s.t.before...), text), s.t.after...)
}

func (s *scratch) encode(dst []int32, text string) []int32 {
	s.dst = dst
	if utf8.ValidString(text) {
		s.text = append(s.text[:0], text...)
	} else {
		s.text = cleanUTF8(s.text[:0], []byte(text))
	}
	s.t.raw.split(s.text, s.normalize, s.add)
	dst, s.dst = s.dst, nil
	return dst
}

func (s *scratch) add(t *addedToken) { s.dst = append(s.dst, t.ID) }

// normalize processes the text between two added tokens.
func (s *scratch) normalize(text []byte, first bool) {
	if n := s.t.file.Normalizer; n != nil {
		s.normal = n.normalize(s.normal[:0], text)
		text = s.normal
	}
	s.t.normalized.split(text, func(part []byte, start bool) { s.split(part, first && start) }, s.add)
}

// piece appends the ids of a piece.
func (s *scratch) piece(piece []byte) {
	if found, ok := s.known[string(piece)]; ok {
		s.dst = append(s.dst, s.store[found.from:found.to]...)
		return
	}
	text := piece
	if s.t.bytesAsRunes {
		s.runes = appendBytesAsRunes(s.runes[:0], piece)
		text = s.runes
	}
	from := len(s.dst)
	s.dst = s.t.file.Model.encode(s, s.dst, text)
	if len(piece) > maxKnownBytes {
		return
	}
	if len(s.known) == maxKnown {
		clear(s.known)
		s.store = s.store[:0]
	}
	s.known[string(piece)] = ids{int32(len(s.store)), int32(len(s.store) + len(s.dst) - from)}
	s.store = append(s.store, s.dst[from:]...)
}
