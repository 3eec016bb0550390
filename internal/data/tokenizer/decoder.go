package tokenizer

import (
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A decoder converts tokens back to text.
type decoder interface {
	// decode returns strings whose concatenation is the text.
	decode(tokens []string) []string
}

var decoders kinds[decoder]

func init() { // a sequence refers to the table
	decoders = kinds[decoder]{
		"BPEDecoder":   func() decoder { return &suffixDecoder{Suffix: "</w>"} },
		"ByteFallback": func() decoder { return &byteFallback{} },
		"ByteLevel":    func() decoder { return &byteLevel{Regex: true} },
		"Fuse":         func() decoder { return &fuse{} },
		"Metaspace":    func() decoder { return &metaspace{Scheme: "always", Split: true} },
		"Replace":      func() decoder { return &replace{} },
		"Sequence":     func() decoder { return &decoderSequence{} },
		"Strip":        func() decoder { return &stripDecoder{} },
		"WordPiece":    func() decoder { return &wordPieceDecoder{Prefix: "##", Cleanup: true} },
	}
}

type decoderSequence struct {
	kind
	Decoders []json.RawMessage `json:"decoders"`
	parts    []decoder
}

func (s *decoderSequence) check() (err error) {
	s.parts, err = decoders.list("decoders", &s.Decoders)
	return err
}

func (s *decoderSequence) decode(tokens []string) []string {
	for _, d := range s.parts {
		tokens = d.decode(tokens)
	}
	return tokens
}

// each maps f over the tokens.
func each(tokens []string, f func(i int, token string) string) []string {
	out := make([]string, len(tokens))
	for i, t := range tokens {
		out[i] = f(i, t)
	}
	return out
}

// suffixDecoder is for tokens that mark the end of a word.
type suffixDecoder struct {
	kind
	Suffix string `json:"suffix"`
}

func (d *suffixDecoder) decode(tokens []string) []string {
	return each(tokens, func(i int, token string) string {
		if i == len(tokens)-1 {
			return strings.ReplaceAll(token, d.Suffix, "")
		}
		return strings.ReplaceAll(token, d.Suffix, " ")
	})
}

type fuse struct{ kind }

func (*fuse) decode(tokens []string) []string { return []string{strings.Join(tokens, "")} }

func (m *metaspace) decode(tokens []string) []string {
	return each(tokens, func(i int, token string) string {
		if i == 0 && m.Scheme != "never" {
			return strings.ReplaceAll(token, m.Replacement, "")
		}
		return strings.ReplaceAll(token, m.Replacement, " ")
	})
}

func (r *replace) decode(tokens []string) []string {
	return each(tokens, func(_ int, token string) string { return string(r.normalize(nil, []byte(token))) })
}

type stripDecoder struct {
	kind
	Content string `json:"content"`
	Start   int    `json:"start"`
	Stop    int    `json:"stop"`
}

func (d *stripDecoder) check() error { return checkCharacter("content", d.Content) }

func (d *stripDecoder) decode(tokens []string) []string {
	return each(tokens, func(_ int, token string) string {
		for n := 0; n < d.Start && strings.HasPrefix(token, d.Content); n++ {
			token = token[len(d.Content):]
		}
		for n := 0; n < d.Stop && strings.HasSuffix(token, d.Content); n++ {
			token = token[:len(token)-len(d.Content)]
		}
		return token
	})
}

type wordPieceDecoder struct {
	kind
	Prefix  string `json:"prefix"`
	Cleanup bool   `json:"cleanup"`
}

// cleanups are applied in order, to remove the spaces that splitting added to English text.
var cleanups = [][2]string{
	{" .", "."}, {" ?", "?"}, {" !", "!"}, {" ,", ","}, {" ' ", "'"}, {" n't", "n't"}, {" 'm", "'m"},
	{" do not", " don't"}, {" 's", "'s"}, {" 've", "'ve"}, {" 're", "'re"},
}

func (d *wordPieceDecoder) decode(tokens []string) []string {
	return each(tokens, func(i int, token string) string {
		if i > 0 {
			if rest, inWord := strings.CutPrefix(token, d.Prefix); inWord {
				token = rest
			} else {
				token = " " + token
			}
		}
		if d.Cleanup {
			for _, c := range cleanups {
				token = strings.ReplaceAll(token, c[0], c[1])
			}
		}
		return token
	})
}

// byteFallback decodes byte tokens such as <0xE4>.
type byteFallback struct{ kind }

func (*byteFallback) decode(tokens []string) []string {
	var out []string
	var bytes []byte
	flush := func() {
		switch {
		case len(bytes) == 0:
		case utf8.Valid(bytes):
			out = append(out, string(bytes))
		default:
			out = append(out, strings.Repeat("\uFFFD", len(bytes)))
		}
		bytes = bytes[:0]
	}
	for _, t := range tokens {
		if len(t) == 6 && strings.HasPrefix(t, "<0x") && t[5] == '>' {
			if b, err := strconv.ParseUint(t[3:5], 16, 8); err == nil {
				bytes = append(bytes, byte(b))
				continue
			}
		}
		flush()
		out = append(out, t)
	}
	flush()
	return out
}
