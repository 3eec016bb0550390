package column

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// Mark is the decimal separator that a number's notation implies.
type Mark uint8

const (
	Whole        Mark = iota // no separator
	Point                    // a point, as in 1.5 and 1,234.5
	Comma                    // a comma, as in 1,5 and 1.234,5
	PointOrGroup             // 1.234, which is 1234 with a decimal comma
	CommaOrGroup             // 1,234, which is 1234 with a decimal point
	numMarks
)

// Numeral is a number parsed from a field. Its value may depend on the column's decimal separator.
type Numeral struct {
	Mark    Mark
	Unit    string  // unit suffix or currency prefix, in lower case
	decimal float64 // value if the only separator is the decimal separator
	grouped float64 // value if it is a thousands separator
}

// Value returns the number. comma selects a decimal comma for ambiguous numerals.
func (n *Numeral) Value(comma bool) float64 {
	if n.Mark == PointOrGroup && comma || n.Mark == CommaOrGroup && !comma {
		return n.grouped
	}
	return n.decimal
}

// Parse parses a trimmed field as a finite number.
func Parse(b []byte) (n Numeral, ok bool) {
	if n, ok = parseSimple(b); ok || len(b) > maxNumeral || isPlainCode(b) || !hasDigit(b) {
		return n, ok
	}
	if n, ok = parseLong(b); ok {
		return n, true
	}
	return parseFormatted(string(b))
}

// maxNumeral is the maximum length in bytes of a number with its unit.
const maxNumeral = 64

// hasDigit reports whether a field contains an ASCII digit or a non-ASCII byte, which may belong to a digit of another script.
func hasDigit(b []byte) bool {
	return slices.ContainsFunc(b, func(c byte) bool { return c-'0' <= 9 || c >= utf8.RuneSelf })
}

// exactTens has the powers of ten that float64 holds exactly.
var exactTens = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// parseSimple is the fast path for digits with at most one separator. The result is correctly rounded, since both operands of its
// only operation are exact.
func parseSimple(b []byte) (n Numeral, ok bool) {
	negative := false
	if len(b) > 1 && (b[0] == '-' || b[0] == '+') {
		negative = b[0] == '-'
		b = b[1:]
	}
	if len(b) == 0 || len(b) > 16 { // 15 digits are below 2^53
		return n, false
	}
	at, digits := 0, uint64(0)
	for at < len(b) && b[at]-'0' <= 9 {
		digits = 10*digits + uint64(b[at]-'0')
		at++
	}
	if at == len(b) {
		n.decimal = signed(digits, negative)
		return n, digits < 1<<53
	}
	comma, after := b[at] == ',', b[at+1:]
	if !comma && b[at] != '.' || len(b) == 1 || comma && (len(after) == 0 || at == 0) {
		return n, false
	}
	for _, c := range after {
		if c-'0' > 9 {
			return n, false
		}
		digits = 10*digits + uint64(c-'0')
	}
	n.grouped = signed(digits, negative)
	n.decimal = n.grouped / exactTens[len(after)]
	n.Mark = markOf(comma, at, len(after), b[0] == '0')
	return n, true
}

func signed(digits uint64, negative bool) float64 {
	v := float64(int64(digits)) // int64 converts in one instruction
	if negative {
		return -v
	}
	return v
}

// markOf returns the mark of a number with a single separator.
func markOf(comma bool, before, after int, zeroFirst bool) Mark {
	ambiguous := after == 3 && before >= 1 && before <= 3 && !zeroFirst
	switch {
	case comma && ambiguous:
		return CommaOrGroup
	case comma:
		return Comma
	case ambiguous:
		return PointOrGroup
	}
	return Point
}

// plainSigns replaces typographic minus signs and apostrophes, and the Arabic separators. NFKC has already replaced special
// spaces.
var plainSigns = strings.NewReplacer("\u2212", "-", "\u2013", "-", "\u2019", "'", "\u066a", "%", "\u066b", ".", "\u066c", ",")

// zeros has the digit 0 of scripts that write numbers from left to right with ten digits: Arabic, Persian, Devanagari,
// Bengali, Gurmukhi, Gujarati, Tamil, Telugu, Kannada, Malayalam, Thai, Lao, Burmese and Khmer.
var zeros = []rune("٠۰०০੦૦௦౦೦൦๐໐၀០")

// latinDigit maps a digit of another script to 0-9.
func latinDigit(r rune) rune {
	if r >= zeros[0] {
		for _, zero := range zeros {
			if d := r - zero; 0 <= d && d <= 9 {
				return '0' + d
			}
		}
	}
	return r
}

// currencies may precede a number.
var currencies = []string{"us$", "$", "€", "£", "¥", "₹", "usd", "eur", "gbp", "chf", "jpy", "inr", "rs."}

// hasFootnote reports whether a superscript or circled digit follows another digit: 4¹ is not 41.
func hasFootnote(s string) bool {
	before := ' '
	for _, r := range s {
		if unicode.Is(unicode.No, r) && unicode.IsDigit(before) {
			return true
		}
		before = r
	}
	return false
}

// parseFormatted parses a number with separators, an exponent or a unit.
func parseFormatted(s string) (n Numeral, ok bool) {
	if strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) {
		if hasFootnote(s) {
			return n, false
		}
		s = strings.Map(latinDigit, plainSigns.Replace(unicode15.NFKC(s)))
	}
	s = strings.TrimPrefix(strings.ToLower(s), "'") // spreadsheet prefix for a number stored as text
	negative := false
	if inner, found := strings.CutPrefix(s, "("); found { // accounting notation: (1) is −1
		if s, found = strings.CutSuffix(inner, ")"); !found {
			return n, false
		}
		negative = true
	}
	sign := func() {
		if s != "" && (s[0] == '-' || s[0] == '+') {
			negative = negative != (s[0] == '-')
			s = strings.TrimLeft(s[1:], " ")
		}
	}
	sign()
	for _, c := range currencies {
		if rest, found := strings.CutPrefix(s, c); found {
			n.Unit, s = c, strings.TrimLeft(rest, " ")
			sign()
			break
		}
	}
	end := bodyEnd(s)
	decimal, grouped, mark, ok := separate(s[:end])
	if !ok {
		return n, false
	}
	n.Mark = mark
	exponent := exponentOf(s[end:])
	if exponent != "" && mark == PointOrGroup {
		n.Mark = Point
	}
	unit := strings.TrimLeft(s[end+len(exponent):], " ")
	if unit == "-" && !negative { // accounting notation: 5- is −5
		negative, unit = true, ""
	}
	if unit != "" && (n.Unit != "" || !isUnit(unit)) {
		return n, false
	}
	n.Unit += unit
	n.decimal, ok = float(decimal+exponent, negative)
	if ok && grouped != "" {
		n.grouped, ok = float(grouped+exponent, negative)
	}
	return n, ok
}

func float(digits string, negative bool) (v float64, ok bool) {
	v, err := strconv.ParseFloat(digits, 64)
	if negative {
		v = -v
	}
	return v, !math.IsInf(v, 0) && (err == nil || v == 0) // 1e-400 is 0
}

// infinite reports whether a field overflows float64 or spells infinity.
func infinite(b []byte) bool {
	if !mayBeFloat(b) {
		return false // the error of ParseFloat takes long
	}
	v, _ := strconv.ParseFloat(string(b), 64) // v is 0 if the field is not a number
	return math.IsInf(v, 0)
}

// bodyEnd returns the length of the digits and separators that s begins with.
func bodyEnd(s string) int {
	end := 0
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c-'0' <= 9:
			end = i + 1
		case c == '.' && (end == i && i > 0):
			end = i + 1 // also at the end, as in "5."
		case strings.IndexByte(".,' _", c) < 0:
			return end
		}
	}
	return end
}

// exponentOf returns the exponent that s begins with, such as "e-5", or "".
func exponentOf(s string) string {
	i := 1
	if len(s) < 2 || s[0] != 'e' {
		return ""
	}
	if s[1] == '-' || s[1] == '+' {
		i = 2
	}
	first := i
	for i < len(s) && s[i]-'0' <= 9 {
		i++
	}
	if i == first {
		return ""
	}
	return s[:i]
}

// separate identifies the decimal separator of a number. decimal is the number with a decimal point; grouped is the alternative
// interpretation of an ambiguous number.
func separate(s string) (decimal, grouped string, mark Mark, ok bool) {
	points, commas := strings.Count(s, "."), strings.Count(s, ",")
	whole, fraction, mark := s, "", Whole
	at := max(strings.LastIndexByte(s, '.'), strings.LastIndexByte(s, ','))
	switch {
	case points+commas == 0:
	case points > 1 && commas == 0: // thousands
		mark = Comma
	case commas > 1 && points == 0:
		mark = Point
	default: // the last separator is the decimal separator
		if strings.Count(s, s[at:at+1]) > 1 {
			return "", "", 0, false
		}
		whole, fraction = s[:at], s[at+1:]
		mark = Point
		if s[at] == ',' {
			mark = Comma
		}
	}
	joined, groups := join(whole)
	if joined == "" && fraction == "" || !allDigits(fraction) || strings.HasSuffix(s, ",") || groups < 0 {
		return "", "", 0, false
	}
	if points+commas == 1 && groups == 0 {
		if mark = markOf(mark == Comma, len(whole), len(fraction), s[0] == '0'); mark == CommaOrGroup || mark == PointOrGroup {
			grouped = joined + fraction
		}
	}
	if fraction != "" {
		joined += "." + fraction
	}
	return joined, grouped, mark, true
}

// join removes thousands separators. All groups but the first have three digits, or two as in 12,34,567. groups is -1 for invalid
// grouping, and 0 if there is no separator.
func join(s string) (digits string, groups int) {
	i := strings.IndexAny(s, ".,' _")
	if i < 0 {
		if !allDigits(s) {
			return "", -1
		}
		return s, 0
	}
	parts := strings.Split(s, s[i:i+1])
	for k, p := range parts {
		last := k == len(parts)-1
		fits := len(p) == 3 || k == 0 && len(p) > 0 && len(p) < 3 || len(p) == 2 && !last && len(parts) > 2 && len(parts[1]) == 2
		if !fits || !allDigits(p) {
			return "", -1
		}
	}
	return strings.Join(parts, ""), len(parts) - 1
}

func allDigits(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}

// ordinals are the suffixes of 1st, 2nd, 3rd and 4th, which are categories.
var ordinals = []string{"st", "nd", "rd", "th"}

// monthNames are not units: spreadsheets convert 3.1 to 3. Jan.
var monthNames = setOf(`jan feb mar apr may jun jul aug sep sept oct nov dec mär mrz mai okt dez janv févr fév avr juil août déc ene abr ago dic
	january february march april june july august september october november december januar februar märz juni juli oktober dezember
	janvier février mars avril juin juillet septembre octobre novembre décembre enero febrero marzo abril mayo junio julio agosto septiembre octubre
	noviembre diciembre`)

func namesMonth(s string) bool {
	first, _, _ := strings.Cut(s, " ")
	return monthNames[strings.TrimSuffix(first, ".")]
}

// isUnit reports whether s may be a unit: at most three short words of letters and symbols, such as
// "kw", "%", "°c", "m2" and "eur / month".
func isUnit(s string) bool {
	if len(s) > 24 || strings.Count(s, " ") > 2 || slices.Contains(ordinals, s) || namesMonth(s) {
		return false
	}
	before := ' '
	for _, r := range s {
		switch {
		case unicode.IsLetter(r) && (before == '2' || before == '3'): // 5m2b is not an area
			return false
		case unicode.IsLetter(r), r == ' ', strings.ContainsRune(`%‰°²³µ/·.^"'$€£¥₹`, r):
		case (r == '2' || r == '3') && (unicode.IsLetter(before) || before == '^'): // m2
		default:
			return false
		}
		before = r
	}
	return s != "" && utf8.ValidString(s)
}
