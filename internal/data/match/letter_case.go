package match

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// IsCode reports whether the case of a name's letters is likely to have a meaning. It does in a genotype, and in two
// letters of mixed case, such as Co beside CO. NY and ny, or YouTube and youtube, are only spellings.
func IsCode(name string) bool {
	_, isTruth := column.ParseTruth([]byte(name))
	isWord := isTruth || strings.EqualFold(name, "ok")
	isMixed := name != strings.ToLower(name) && name != strings.ToUpper(name)
	return utf8.RuneCountInString(name) == 2 && isMixed && !isWord || IsGenotype(name)
}

// IsGenotype reports whether the letters of a name are pairs of alleles, as in aa or AaBb.
func IsGenotype(name string) bool {
	letters := []rune(strings.ToLower(Letters(name)))
	for pair := range slices.Chunk(letters, 2) {
		if len(pair) < 2 || pair[0] != pair[1] {
			return false
		}
	}
	return len(letters) > 0
}

// Letters returns the letters of a name, in their case.
func Letters(name string) string {
	isOther := func(r rune) bool { return !unicode15.In(r, unicode.Letter) }
	return strings.Join(strings.FieldsFunc(unicode15.NFKC(name), isOther), "")
}
