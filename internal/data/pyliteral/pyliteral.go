// Package pyliteral reads the lists and dictionaries that Python has printed, as in the cells of a CSV file from pandas.
package pyliteral

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
)

const (
	quotedPattern = `'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"`
	callPattern   = `(?:np\.\w+|array)\(` // NumPy prints np.float64(0.5) and array([1, 2], dtype=int32)
	dtypePattern  = `dtype=[^,)]+`
)

var (
	pythonToken  = regexp.MustCompile(quotedPattern + "|" + callPattern + "|" + dtypePattern + `|[\w.+-]+|[^\s,]`)
	pythonTokens = map[string]string{
		"(": "[", ")": "]",
		"None": "null", "nan": "null", "NaN": "null",
		"True": "true", "np.True_": "true", "False": "false", "np.False_": "false",
	}
	shortFloat = regexp.MustCompile(`^(-?\d+)\.(e[+-]\d+)?$`) // NumPy prints 1.0 as 1.
)

// ToJSON translates a literal. It sets the commas itself, since NumPy prints none. For other texts, the result may be invalid.
func ToJSON(literal string) (out []byte) {
	for _, token := range withoutCalls(pythonToken.FindAllString(literal, -1)) {
		token = cmp.Or(pythonTokens[token], token)
		if len(out) > 0 && !strings.Contains("[{:", string(out[len(out)-1:])) && !strings.Contains("]}:", token) {
			out = append(out, ',')
		}
		if len(token) < 2 || token[0] != '\'' && token[0] != '"' {
			out = append(out, shortFloat.ReplaceAllString(token, "${1}.0${2}")...)
			continue
		}
		var letters []rune
		for rest := token[1 : len(token)-1]; rest != ""; {
			r, _, tail, err := strconv.UnquoteChar(rest, token[0])
			if err != nil {
				return nil
			}
			letters, rest = append(letters, r), tail
		}
		quoted, _ := json.Marshal(string(letters)) // can't fail for a string
		out = append(out, quoted...)
	}
	return out
}

// withoutCalls replaces each call of a NumPy constructor by its first argument, in place.
func withoutCalls(tokens []string) []string {
	kept := tokens[:0]
	var isCall []bool // for each open parenthesis
	for _, token := range tokens {
		drop := strings.HasPrefix(token, "dtype=")
		switch last := len(isCall) - 1; {
		case strings.HasSuffix(token, "("):
			drop = token != "("
			isCall = append(isCall, drop)
		case token == ")" && last >= 0:
			drop, isCall = isCall[last], isCall[:last]
		}
		if !drop {
			kept = append(kept, token)
		}
	}
	return kept
}
