package tabular

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
)

// This file decides which values of a class target are markers.

// nullWords holds what programs and people write for a missing value. Na and Nan are names, and other markers, such as
// - and None, are plausible classes.
var nullWords = strings.Fields(`NA na N/A n/a N/a NaN nan NAN NULL null Null <NA> #N/A \N ?`)

// regions holds, in lower case, the names beside which NA is North America.
var regions = strings.Fields("emea apac latam apj japac amer anz mea mena row eur europe asia africa oceania")

var (
	upperCode = regexp.MustCompile(`^[A-Z]{2,}$`)
	lowerCode = regexp.MustCompile(`^[a-z]{2}$`)
)

// markersOfClasses returns the values that mark missing labels, provided that two classes remain. hasNulls says that
// the format has another way to write a missing value.
func markersOfClasses(names []string, hasNulls bool) *Markers {
	found := &Markers{}
	var words []string
	low, high := math.Inf(1), math.Inf(-1) // of the numbers that are not codes, or are -1
	for _, name := range names {
		switch v, isNumber := numberOf(name); {
		case !isNumber && !slices.Contains(nullWords, name):
			words = append(words, name)
		case isNumber && (!isCode(v) || v == -1):
			low, high = min(low, v), max(high, v)
		}
	}
	for _, name := range names {
		v, isNumber := numberOf(name)
		isFar := isNumber && isCode(v) && words == nil && low < high && gapOf(v, low, high) > farWidths*(high-low)
		isNull := slices.Contains(nullWords, name) && !hasNulls && !isAmongCodes(name, words)
		switch {
		case isNull && name == "NA" && areAcronyms(words):
			found.Doubtful = name
		case isNull, isNumber && isClearCode(v) && (v < 0 || isFar):
			found.Values = append(found.Values, name)
		case isFar:
			found.Doubtful = name
		}
	}
	if len(names)-len(found.Values) < 2 {
		return &Markers{}
	}
	return found
}

func numberOf(name string) (float64, bool) {
	n, ok := column.Parse([]byte(name))
	if !ok {
		return 0, false
	}
	return n.Value(false), true
}

// isTruth reports whether a class is a word such as NO or OK.
func isTruth(name string) bool {
	_, ok := column.ParseTruth([]byte(name))
	return ok || strings.EqualFold(name, "ok")
}

// isAmongCodes reports whether a null word is a region or a country like some of the other classes.
func isAmongCodes(name string, words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		isAlike := name == "NA" && len(word) == 2 && upperCode.MatchString(word) ||
			name == "na" && lowerCode.MatchString(word)
		isRegion := strings.EqualFold(name, "na") && slices.Contains(regions, strings.ToLower(word))
		return isAlike && !isTruth(word) || isRegion
	})
}

// areAcronyms reports whether all classes are written like NA, which may then be one of them.
func areAcronyms(words []string) bool {
	isOther := func(word string) bool { return !upperCode.MatchString(word) || isTruth(word) }
	return words != nil && !slices.ContainsFunc(words, isOther)
}
