package tokenizer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// A preTokenizer splits a text into pieces, and may change them.
type preTokenizer interface {
	// split calls s.next for each piece of text, in order. first is true if text is at the start of the input.
	split(s *stage, text []byte, first bool)
}

// stage is the per-text state of one preTokenizer. Its pieces go to the next stage.
type stage struct {
	next  func(piece []byte, first bool)
	buf   []byte // changed text
	spans []span
}

// span is a range of a text: a match of the pattern, or the gap between two.
type span struct {
	start, end int
	match      bool
}

var preTokenizers kinds[preTokenizer]

func init() { // a sequence refers to the table
	preTokenizers = kinds[preTokenizer]{
		"BertPreTokenizer":   func() preTokenizer { return &bertPreTokenizer{} },
		"ByteLevel":          func() preTokenizer { return &byteLevel{Regex: true} },
		"CharDelimiterSplit": func() preTokenizer { return &delimiter{} },
		"Digits":             func() preTokenizer { return &digits{} },
		"Metaspace":          func() preTokenizer { return &metaspace{Scheme: "always", Split: true} },
		"Punctuation":        func() preTokenizer { return &punctuation{Behavior: "Isolated"} },
		"Sequence":           func() preTokenizer { return &preTokenizerSequence{} },
		"Split":              func() preTokenizer { return &split{} },
		"Whitespace":         func() preTokenizer { return &whitespace{} },
		"WhitespaceSplit":    func() preTokenizer { return &whitespaceSplit{} },
	}
}

// preTokenizerSequence never splits a text itself: [stagesOf] replaces it by its parts.
type preTokenizerSequence struct {
	kind
	PreTokenizers []json.RawMessage `json:"pretokenizers"`
	parts         []preTokenizer
}

func (s *preTokenizerSequence) check() (err error) {
	s.parts, err = preTokenizers.list("pretokenizers", &s.PreTokenizers)
	return err
}

func (*preTokenizerSequence) split(*stage, []byte, bool) { panic("tokenizer: a sequence has no stage") }

// stagesOf returns the parts of nested sequences, one after the other.
func stagesOf(p preTokenizer) []preTokenizer {
	switch p := p.(type) {
	case nil:
		return nil
	case *preTokenizerSequence:
		var all []preTokenizer
		for _, part := range p.parts {
			all = append(all, stagesOf(part)...)
		}
		return all
	case *byteLevel:
		return []preTokenizer{p, &bytesToRunes{}}
	}
	return []preTokenizer{p}
}

// behavior specifies how the matches of a pattern are treated.
type behavior string

func (b behavior) check() error {
	switch b {
	case "Removed", "Isolated", "MergedWithPrevious", "MergedWithNext", "Contiguous":
		return nil
	}
	return fmt.Errorf("behavior: invalid value %q (want Removed, Isolated, MergedWithPrevious, MergedWithNext or Contiguous)", string(b))
}

// cut emits the pieces of a text according to b. If invert is set, the gaps between the matches of find count as the matches.
func (s *stage) cut(text []byte, first bool, find finder, invert bool, b behavior) {
	s.findSpans(text, find, invert)
	spans, joined := s.spans, 0
	for i := 0; i < len(spans); i = joined {
		joined = i + 1
		here := spans[i]
		switch b {
		case "Removed":
			if here.match {
				continue
			}
		case "Contiguous":
			for joined < len(spans) && spans[joined].match == here.match {
				joined++
			}
		case "MergedWithPrevious":
			if !here.match && joined < len(spans) {
				joined++ // spans alternate, except for adjacent matches
			}
		case "MergedWithNext":
			if here.match && joined < len(spans) && !spans[joined].match {
				joined++
			}
		}
		if piece := text[spans[i].start:spans[joined-1].end]; len(piece) > 0 {
			s.next(piece, first && spans[i].start == 0)
		}
	}
}

// findSpans sets s.spans to the matches in a text and the gaps between them.
func (s *stage) findSpans(text []byte, find finder, invert bool) {
	s.spans = s.spans[:0]
	for at := 0; at < len(text); {
		start, end := find(text, at)
		if start < 0 {
			s.spans = append(s.spans, span{at, len(text), invert})
			break
		}
		if at < start {
			s.spans = append(s.spans, span{at, start, invert})
		}
		s.spans = append(s.spans, span{start, end, !invert})
		at = end
	}
}

type whitespaceSplit struct{ kind }

func (*whitespaceSplit) split(s *stage, text []byte, first bool) { s.splitAt(text, first, space) }

// bertPreTokenizer splits at whitespace and isolates punctuation.
type bertPreTokenizer struct{ kind }

func (*bertPreTokenizer) split(s *stage, text []byte, first bool) {
	s.splitAt(text, first, space|punctuationMark)
}

// splitAt splits at characters with a property in mask. Whitespace is dropped; any other such character becomes a piece.
func (s *stage) splitAt(text []byte, first bool, mask property) {
	for from := 0; from < len(text); {
		r, n := utf8.DecodeRune(text[from:])
		p, end := properties(r)&mask, from+n
		if p == 0 {
			end = run(text, end, 0, mask)
		}
		if p&space == 0 {
			s.next(text[from:end], first && from == 0)
		}
		from = end
	}
}

type punctuation struct {
	kind
	Behavior behavior `json:"behavior"`
}

func (p *punctuation) check() error { return p.Behavior.check() }

func (p *punctuation) split(s *stage, text []byte, first bool) {
	s.cut(text, first, punctuationMark.find, false, p.Behavior)
}

type digits struct {
	kind
	Individual bool `json:"individual_digits"`
}

func (d *digits) split(s *stage, text []byte, first bool) {
	b := behavior("Contiguous")
	if d.Individual {
		b = "Isolated"
	}
	s.cut(text, first, numeric.find, false, b)
}

type delimiter struct {
	kind
	Delimiter string `json:"delimiter"`
}

func (d *delimiter) check() error { return checkCharacter("delimiter", d.Delimiter) }

func checkCharacter(field, value string) error {
	if utf8.RuneCountInString(value) != 1 {
		return fmt.Errorf("%s: invalid value %q (want one character)", field, value)
	}
	return nil
}

func (d *delimiter) split(s *stage, text []byte, first bool) {
	s.cut(text, first, findText(d.Delimiter), false, "Removed")
}

// whitespace emits runs of word characters, and runs of other non-whitespace characters.
type whitespace struct{ kind }

func (*whitespace) split(s *stage, text []byte, first bool) {
	for from := 0; from < len(text); {
		r, _ := utf8.DecodeRune(text[from:])
		class := properties(r) & (space | word)
		end := run(text, from, class, space|word)
		if class != space {
			s.next(text[from:end], first && from == 0)
		}
		from = end
	}
}

// metaspace replaces spaces with a marker, usually ▁, and starts a piece at each marker.
type metaspace struct {
	kind
	Replacement string `json:"replacement"`
	Scheme      string `json:"prepend_scheme"`
	Split       bool   `json:"split"`

	AddPrefixSpace *bool  `json:"add_prefix_space,omitempty"` // of old files: false is the scheme "never"
	Text           string `json:"str_rep,omitempty"`          // of old files: Replacement again
}

func (m *metaspace) check() error {
	if m.AddPrefixSpace != nil && !*m.AddPrefixSpace {
		if m.Scheme == "first" {
			return errors.New("add_prefix_space: false conflicts with prepend_scheme: first")
		}
		m.Scheme = "never"
	}
	m.AddPrefixSpace, m.Text = nil, ""
	if m.Scheme != "always" && m.Scheme != "first" && m.Scheme != "never" {
		return fmt.Errorf("prepend_scheme: invalid value %q (want always, first or never)", m.Scheme)
	}
	return checkCharacter("replacement", m.Replacement)
}

func (m *metaspace) split(s *stage, text []byte, first bool) {
	mark := []byte(m.Replacement)
	s.buf = s.buf[:0]
	prepends := m.Scheme == "always" || m.Scheme == "first" && first
	if prepends && !bytes.HasPrefix(text, mark) && !bytes.HasPrefix(text, []byte(" ")) {
		s.buf = append(s.buf, mark...)
	}
	for _, b := range text {
		if b == ' ' {
			s.buf = append(s.buf, mark...)
		} else {
			s.buf = append(s.buf, b)
		}
	}
	text = s.buf
	if !m.Split {
		s.next(text, first)
		return
	}
	for from := 0; from < len(text); {
		end := len(text)
		if i := bytes.Index(text[from+1:], mark); i >= 0 { // a mark at from begins the piece
			end = from + 1 + i
		}
		s.next(text[from:end], first && from == 0)
		from = end
	}
}

// split splits by a pattern that matches either the pieces or the delimiters.
type split struct {
	kind
	Pattern  pattern  `json:"pattern"`
	Behavior behavior `json:"behavior"`
	Invert   bool     `json:"invert"`
	matcher  matcher
}

func (p *split) check() (err error) {
	if err := p.Behavior.check(); err != nil {
		return err
	}
	p.matcher, err = p.Pattern.matcher()
	return err
}

func (p *split) split(s *stage, text []byte, first bool) {
	s.cut(text, first, p.matcher(text), p.Invert, p.Behavior)
}
