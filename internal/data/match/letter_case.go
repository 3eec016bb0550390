package match

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/dlnode/dlnode/internal/data/column"
)

var innerCapital = regexp.MustCompile(`\p{Ll}\p{Lu}`)

// IsCode reports whether the case of a name's letters is likely to have a meaning, as in Aa or AaBb.
func IsCode(name string) bool {
	_, isTruth := column.ParseTruth([]byte(name))
	isWord := isTruth || strings.EqualFold(name, "ok")
	return utf8.RuneCountInString(name) == 2 && !isWord || innerCapital.MatchString(name)
}

// Letters returns the letters of a name, in their case.
func Letters(name string) string {
	isOther := func(r rune) bool { return !unicode.IsLetter(r) }
	return strings.Join(strings.FieldsFunc(norm.NFKC.String(name), isOther), "")
}
