package nested

import (
	"bytes"
	"encoding/json"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/pyliteral"
)

// AppendIDs appends the elements of a list of strings and numbers, without its nulls and empty strings. ok is false for
// any other value. The results may share the memory of the value. A list is written in one of these ways:
//
//	["a", 17, null]                   JSON
//	['a', np.int64(17), None]         Python
//	['a' 'b']   [17. nan]             NumPy
func AppendIDs(dst [][]byte, value []byte) (_ [][]byte, ok bool) {
	value = column.Trim(value)
	if len(value) < 2 || value[0] != '[' || value[len(value)-1] != ']' {
		return dst, false
	}
	if all, ok := appendElements(dst, value[1:len(value)-1]); ok {
		return all, true
	}
	text := pyliteral.ToJSON(string(value)) // slow, and only needed for calls and for Python's escapes
	if len(text) < 2 || !json.Valid(text) {
		return dst, false
	}
	return appendElements(dst, text[1:len(text)-1])
}

// appendElements is AppendIDs for the text between the brackets. Its strings may have the escapes of JSON.
func appendElements(dst [][]byte, rest []byte) (_ [][]byte, ok bool) {
	all := dst
	for len(rest) > 0 {
		var id []byte
		switch {
		case isSeparator(rest[0]):
			rest = rest[1:]
			continue
		case rest[0] == '"' || rest[0] == '\'':
			id, rest, ok = cutString(rest)
		default:
			id, rest, ok = cutNumber(rest)
		}
		if !ok || len(rest) > 0 && !isSeparator(rest[0]) {
			return dst, false
		}
		if len(id) > 0 {
			all = append(all, id)
		}
	}
	return all, true
}

func isSeparator(c byte) bool { return c == ',' || c <= ' ' }

// cutString returns the trimmed content of the quoted string with which a text begins.
func cutString(text []byte) (content, rest []byte, ok bool) {
	end, escaped := 1, false
	for ; end < len(text) && text[end] != text[0]; end++ {
		if text[end] == '\\' {
			end, escaped = end+1, true
		}
	}
	if end >= len(text) {
		return nil, nil, false
	}
	content, rest = text[1:end], text[end+1:]
	if escaped {
		var plain string
		if json.Unmarshal(text[:end+1], &plain) != nil {
			return nil, nil, false
		}
		content = []byte(plain)
	}
	return column.Trim(content), rest, true
}

// cutNumber returns the number with which a text begins, or nil for a null.
func cutNumber(text []byte) (number, rest []byte, ok bool) {
	end := 0
	for end < len(text) && !isSeparator(text[end]) {
		end++
	}
	number, rest = text[:end], text[end:]
	switch string(number) {
	case "null", "NULL", "None", "nan", "NaN", "<NA>":
		return nil, rest, true
	}
	digits := bytes.TrimPrefix(number, []byte("-"))
	ok = len(digits) > 0 && isDigit(digits[0])
	for _, c := range digits {
		ok = ok && (isDigit(c) || c == '.' || c == 'e' || c == 'E' || c == '+' || c == '-')
	}
	return number, rest, ok
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
