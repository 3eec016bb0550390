package tokenizer

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// A normalizer transforms a text before it is split.
type normalizer interface {
	// normalize appends the changed text to dst, which does not overlap text.
	normalize(dst, text []byte) []byte
}

var normalizers kinds[normalizer]

func init() { // a sequence refers to the table
	normalizers = kinds[normalizer]{
		"BertNormalizer": func() normalizer { return &bertNormalizer{CleanText: true, Chinese: true, Lowercase: true} },
		"ByteLevel":      func() normalizer { return &byteLevelNormalizer{} },
		"Lowercase":      func() normalizer { return &lowercase{} },
		"NFC":            func() normalizer { return &unicodeForm{} },
		"NFD":            func() normalizer { return &unicodeForm{} },
		"NFKC":           func() normalizer { return &unicodeForm{} },
		"NFKD":           func() normalizer { return &unicodeForm{} },
		"Precompiled":    func() normalizer { return &precompiled{} },
		"Prepend":        func() normalizer { return &prepend{} },
		"Replace":        func() normalizer { return &replace{} },
		"Sequence":       func() normalizer { return &normalizerSequence{} },
		"Strip":          func() normalizer { return &strip{Left: true, Right: true} },
		"StripAccents":   func() normalizer { return &stripAccents{} },
	}
}

type normalizerSequence struct {
	kind
	Normalizers []json.RawMessage `json:"normalizers"`
	parts       []normalizer
}

func (s *normalizerSequence) check() (err error) {
	s.parts, err = normalizers.list("normalizers", &s.Normalizers)
	return err
}

func (s *normalizerSequence) normalize(dst, text []byte) []byte {
	if len(s.parts) == 0 {
		return append(dst, text...)
	}
	for _, n := range s.parts[:len(s.parts)-1] {
		text = n.normalize(nil, text)
	}
	return s.parts[len(s.parts)-1].normalize(dst, text)
}

// unicodeForm is NFC, NFD, NFKC or NFKD.
type unicodeForm struct{ kind }

var unicodeForms = map[string]norm.Form{"NFC": norm.NFC, "NFD": norm.NFD, "NFKC": norm.NFKC, "NFKD": norm.NFKD}

func (u *unicodeForm) normalize(dst, text []byte) []byte {
	return appendForm(dst, text, unicodeForms[u.Type])
}

// lowercase is Rust's char::to_lowercase, which looks at single characters.
type lowercase struct{ kind }

func (*lowercase) normalize(dst, text []byte) []byte { return appendLower(dst, text) }

// stripAccents removes all characters of the category Mark.
type stripAccents struct{ kind }

func (*stripAccents) normalize(dst, text []byte) []byte {
	return filter(dst, text, func(r rune) bool { return !is(r, mark) })
}

// filter appends the characters for which keep is true.
func filter(dst, text []byte, keep func(rune) bool) []byte {
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if keep(r) {
			dst = append(dst, text[i:i+n]...)
		}
		i += n
	}
	return dst
}

type prepend struct {
	kind
	Prepend string `json:"prepend"`
}

func (p *prepend) normalize(dst, text []byte) []byte {
	if len(text) > 0 {
		dst = append(dst, p.Prepend...)
	}
	return append(dst, text...)
}

type strip struct {
	kind
	Left  bool `json:"strip_left"`
	Right bool `json:"strip_right"`
}

func (s *strip) normalize(dst, text []byte) []byte {
	if s.Left {
		text = text[spaceAtStart(text):]
	}
	if s.Right {
		text = text[:len(text)-spaceAtEnd(text)]
	}
	return append(dst, text...)
}

// spaceAtStart returns the length of the leading whitespace of text.
func spaceAtStart(text []byte) int { return run(text, 0, space, space) }

// spaceAtEnd returns the length of the trailing whitespace of text.
func spaceAtEnd(text []byte) int {
	return len(text) - len(bytes.TrimRightFunc(text, func(r rune) bool { return is(r, space) }))
}

type replace struct {
	kind
	Pattern pattern `json:"pattern"`
	Content string  `json:"content"`
	matcher matcher
}

func (r *replace) check() (err error) {
	r.matcher, err = r.Pattern.matcher()
	return err
}

func (r *replace) normalize(dst, text []byte) []byte {
	find := r.matcher(text)
	for at := 0; at < len(text); {
		start, end := find(text, at)
		if start < 0 {
			return append(dst, text[at:]...)
		}
		dst = append(append(dst, text[at:start]...), r.Content...)
		at = end
	}
	return dst
}
