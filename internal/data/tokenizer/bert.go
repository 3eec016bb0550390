package tokenizer

import (
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// bertNormalizer is BERT's text normalization.
type bertNormalizer struct {
	kind
	CleanText    bool  `json:"clean_text"`           // whether control characters are removed, and white space becomes spaces
	Chinese      bool  `json:"handle_chinese_chars"` // whether each Chinese character is a separate word
	StripAccents *bool `json:"strip_accents"`        // null follows Lowercase
	Lowercase    bool  `json:"lowercase"`
}

func (b *bertNormalizer) normalize(dst, text []byte) []byte {
	accents := b.Lowercase
	if b.StripAccents != nil {
		accents = *b.StripAccents
	}
	from := len(dst)
	plain := true // no character needs more than what this loop does
	for i := 0; i < len(text); {
		if c := text[i]; c < utf8.RuneSelf {
			i++
			switch {
			case b.CleanText && (c < ' ' || c == 0x7f):
				if c != '\t' && c != '\n' && c != '\r' {
					continue
				}
				c = ' '
			case b.Lowercase && c >= 'A' && c <= 'Z':
				c += 'a' - 'A'
			}
			dst = append(dst, c)
			continue
		}
		r, n := utf8.DecodeRune(text[i:])
		p := properties(r)
		switch {
		case b.CleanText && p&control != 0:
		case b.CleanText && p&space != 0:
			dst = append(dst, ' ')
		case b.Chinese && isChinese(r):
			dst = append(append(append(dst, ' '), text[i:i+n]...), ' ')
			plain = plain && r < 0xf900 // others may be compatibility characters
		default:
			dst = append(dst, text[i:i+n]...)
			plain = false
		}
		i += n
	}
	if plain {
		return dst
	}
	if accents {
		form := appendForm(nil, dst[from:], norm.NFD)
		dst = filter(dst[:from], form, func(r rune) bool { return !is(r, nonspacing) })
	}
	if b.Lowercase {
		dst = appendLower(dst[:from], append([]byte(nil), dst[from:]...))
	}
	return dst
}

// isChinese reports whether a character is in one of the blocks that BERT treats as Chinese.
func isChinese(r rune) bool {
	return r >= 0x4e00 && r <= 0x9fff || r >= 0x3400 && r <= 0x4dbf || r >= 0xf900 && r <= 0xfaff ||
		r >= 0x20000 && r <= 0x2a6df || r >= 0x2a700 && r <= 0x2b73f || r >= 0x2b740 && r <= 0x2b81f ||
		r >= 0x2b920 && r <= 0x2ceaf || r >= 0x2f800 && r <= 0x2fa1f
}
