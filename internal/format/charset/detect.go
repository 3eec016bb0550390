package charset

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// ErrUnknown is returned if the encoding of a text cannot be detected reliably.
var ErrUnknown = errors.New("the encoding cannot be detected reliably (set encoding, such as windows-1252 or shift_jis)")

// Detect returns the name of the encoding of b. If it cannot be detected, the error tells the user to set the encoding field.
// UTF-8 with a few invalid bytes is still reported as UTF-8.
func Detect(b []byte) (name string, err error) {
	for _, m := range marks {
		if bytes.HasPrefix(b, []byte(m.bytes)) {
			return m.encoding, nil
		}
	}
	if bytes.IndexByte(b, 0) >= 0 {
		return detectWide(b)
	}
	if utf8.Valid(b) || mostlyUTF8(b) {
		return UTF8, nil
	}
	return detectWindows(b)
}

// detectWide detects UTF-16 without a byte order mark from its spaces, line endings and separators, which occur in any language
// and have a zero byte. If most byte pairs are two ASCII characters, the zero is a stray byte.
func detectWide(b []byte) (string, error) {
	var little, big, narrow int
	for i := 0; i+1 < min(len(b), sampleBytes); i += 2 {
		switch {
		case b[i] == 0 && isASCIIText(b[i+1]):
			big++
		case b[i+1] == 0 && isASCIIText(b[i]):
			little++
		case isASCIIText(b[i]) && isASCIIText(b[i+1]):
			narrow++
		}
	}
	switch pairs := min(len(b), sampleBytes) / 2; {
	case len(b)%2 != 0 || 2*narrow >= pairs:
	case little > 20*big && little > pairs/50:
		return "utf-16le", nil
	case big > 20*little && big > pairs/50:
		return "utf-16be", nil
	}
	if sample := b[:min(len(b), sampleBytes)]; 2*bytes.Count(sample, []byte{0}) > len(sample) {
		return "", errors.New("not a text file: it consists mostly of zero bytes (was the file copied completely?)")
	}
	if utf8.Valid(b) { // with a few zero bytes, which the caller reports
		return UTF8, nil
	}
	return "", fmt.Errorf("offset %d: byte 0x00: this is a binary file, not text (if it is text, set encoding)", bytes.IndexByte(b, 0))
}

func isASCIIText(c byte) bool { return c >= ' ' && c < 0x7f || c == '\n' || c == '\r' || c == '\t' }

// sampleBytes is the number of bytes that detection examines.
const sampleBytes = 1 << 20

// mostlyUTF8 reports whether most non-ASCII sequences are valid UTF-8. Such sequences are rare in other encodings.
func mostlyUTF8(b []byte) bool {
	good, bad := 0, 0
	for i := 0; i < len(b) && good+bad < sampleChars; {
		if b[i] < utf8.RuneSelf {
			i++
			continue
		}
		r, n := utf8.DecodeRune(b[i:])
		if r == utf8.RuneError && n == 1 {
			bad++
		} else {
			good++
		}
		i += n
	}
	return good > 0 && good >= bad
}

// sampleChars is the number of non-ASCII characters that detection examines.
const sampleChars = 1 << 16

// candidate is an 8-bit encoding with the alphabets of the languages that it is used for, ASCII excepted.
type candidate struct {
	name      string
	chars     *charmap.Charmap
	alphabets []string
}

var candidates = []candidate{
	{"windows-1252", charmap.Windows1252, []string{
		"äöüßé",            // German
		"àâæçéèêëîïôœùûüÿ", // French
		"áéíóúüñªº",        // Spanish
		"áâãàçéêíóôõúüªº",  // Portuguese
		"àèéìíîòóùú",       // Italian
		"åäöæøéü",          // Danish, Norwegian, Swedish, Finnish
		"áðéíóúýþæöø",      // Icelandic, Faroese
		"àçèéíïòóúüëáöêû",  // Catalan, Dutch
	}},
	{"windows-1250", charmap.Windows1250, []string{
		"ąćęłńóśźż",         // Polish
		"áčďéěíňóřšťúůýž",   // Czech
		"áäčďéíĺľňóôŕšťúýž", // Slovak
		"áéíóöőúüű",         // Hungarian
		"čćđšž",             // Croatian, Slovene
		"ăâîşţ",             // Romanian
	}},
	{"windows-1254", charmap.Windows1254, []string{"çğıİöşüâîû"}}, // Turkish
	{"windows-1251", charmap.Windows1251, []string{
		"абвгдеёжзийклмнопрстуфхцчшщъыьэюя",  // Russian, Bulgarian
		"абвгґдеєжзиіїйклмнопрстуфхцчшщьюяў", // Ukrainian
		"абвгдђежзијклљмнњопрстћуфхцчџш",     // Serbian
	}},
	{"windows-1253", charmap.Windows1253, []string{"αάβγδεέζηήθιίϊΐκλμνξοόπρσςτυύϋΰφχψωώ"}}, // Greek
}

// signs are the non-letter characters that occur in every language.
const signs = "€£¥§©®™°²³¹µ½¼¾±×÷«»„“”‚‘’‹›–—…•·¿¡№´`¨\u00a0"

// explained is the minimum fraction of non-ASCII characters that must belong to one language.
const explained = 0.95

// detectWindows scores the text under each Windows code page. The letters must belong to one language. Windows-1252 may also mix
// languages, as in a list of international names, unless another encoding fits a single language.
func detectWindows(b []byte) (string, error) {
	best, bestScore := "", 0.0
	var west float64
	for k, c := range candidates {
		one, all := c.scores(b)
		if k == 0 {
			west = all
		}
		if one > bestScore {
			best, bestScore = c.name, one
		}
	}
	switch {
	case bestScore >= explained:
		return best, nil
	case west >= explained:
		return candidates[0].name, nil
	}
	i := Invalid(b)
	return "", fmt.Errorf("offset %d: byte 0x%02x is not UTF-8, and %w", i, b[i], ErrUnknown)
}

// scores returns the fraction of non-ASCII characters that belong to the best language of the encoding, and the fraction that
// belong to any of its languages.
func (c *candidate) scores(b []byte) (one, all float64) {
	counts := make([]int, len(c.alphabets))
	total, together := 0, 0
	at := func(i int) rune {
		if i < 0 || i >= len(b) {
			return ' '
		}
		return c.chars.DecodeByte(b[i])
	}
	for i := 0; i < len(b) && total < sampleChars; i++ {
		if b[i] < utf8.RuneSelf {
			continue
		}
		total++
		before, r, after := at(i-1), at(i), at(i+1)
		if strings.ContainsRune(signs, r) {
			// Only an apostrophe or a middle dot occurs between two letters.
			if strings.ContainsRune("’´`·", r) || !unicode.IsLetter(before) || !unicode.IsLetter(after) {
				together++
				for k := range counts {
					counts[k]++
				}
			}
			continue
		}
		if !unicode.IsLetter(r) {
			continue
		}
		upperInWord := unicode.IsUpper(r) && unicode.IsLower(before)
		mixedScripts := unicode.Is(unicode.Latin, r) != unicode.Is(unicode.Latin, letterOr(r, before, after))
		if upperInWord || mixedScripts {
			continue
		}
		any := false
		for k, letters := range c.alphabets {
			if strings.ContainsRune(letters, r) || strings.ContainsRune(letters, unicode.ToLower(r)) {
				counts[k]++
				any = true
			}
		}
		if any {
			together++
		}
	}
	return float64(slices.Max(counts)) / float64(total), float64(together) / float64(total)
}

// letterOr returns the first of two neighbours that is a letter, or r.
func letterOr(r, before, after rune) rune {
	switch {
	case unicode.IsLetter(before):
		return before
	case unicode.IsLetter(after):
		return after
	}
	return r
}
