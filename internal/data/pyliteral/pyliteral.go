// Package pyliteral reads the lists and dictionaries that Python has printed, as in the cells of a CSV file from pandas.
package pyliteral

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
)

var (
	pythonToken  = regexp.MustCompile(`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|[\w.-]+|[^\s,]`)
	pythonTokens = map[string]string{"(": "[", ")": "]", "None": "null", "True": "true", "False": "false"}
)

// ToJSON translates a literal. It sets the commas itself, since NumPy prints none. For other texts, the result may be invalid.
func ToJSON(literal string) (out []byte) {
	for _, token := range pythonToken.FindAllString(literal, -1) {
		token = cmp.Or(pythonTokens[token], token)
		if len(out) > 0 && !strings.Contains("[{:", string(out[len(out)-1:])) && !strings.Contains("]}:", token) {
			out = append(out, ',')
		}
		if len(token) < 2 || token[0] != '\'' && token[0] != '"' {
			out = append(out, token...)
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
