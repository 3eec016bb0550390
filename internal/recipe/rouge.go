package recipe

import (
	"regexp"
	"strings"
)

// unspaced lists the scripts that are written without spaces between words.
const unspaced = `\p{Han}\p{Hiragana}\p{Katakana}\p{Thai}\p{Lao}\p{Khmer}\p{Myanmar}`

// word matches one character of such a script, or a run of other letters and digits, with their combining marks.
var word = regexp.MustCompile(`[` + unspaced + `]\pM*|(?:(?:[^\PL` + unspaced + `]|\p{Nd})\pM*)+`)

// rougeL returns the F1 score of the longest common subsequence of words (Lin 2004), ignoring case and punctuation. If all letters are
// ASCII, it equals that of the Python package rouge-score without stemming, which drops other letters.
func rougeL(expected, given string) float64 {
	return overlap(word.FindAllString(strings.ToLower(expected), -1), word.FindAllString(strings.ToLower(given), -1))
}

// overlap returns the length of the longest common subsequence, divided by the mean length. It is 0 if both lists are empty.
func overlap(a, b []string) float64 {
	above, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for i := range a {
		above, row = row, above
		for j := range b {
			if a[i] == b[j] {
				row[j+1] = above[j] + 1
			} else {
				row[j+1] = max(row[j], above[j+1])
			}
		}
	}
	return float64(2*row[len(b)]) / float64(max(1, len(a)+len(b)))
}
