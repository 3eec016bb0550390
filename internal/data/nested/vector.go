package nested

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/pyliteral"
)

// appendVector appends the elements of a vector, and returns their number. That is 0 if the value is no vector. Beyond
// [MaxParts], the elements may be left out. A vector is written in one of these ways:
//
//	[1.5, 0, 2]                                                      JSON
//	[1.5 0.  2. ]                                                    NumPy
//	[np.float64(1.5), None, 2]                                       Python
//	{"type": 1, "values": [1.5, 0, 2]}                               Spark, dense
//	{"type": 0, "size": 3, "indices": [0, 2], "values": [1.5, 2]}    Spark, sparse
//	(3,[0,2],[1.5,2.0])                                              the same as a string
func appendVector(dst [][]byte, value []byte) ([][]byte, int) {
	switch {
	case len(value) < 2:
	case value[0] == '[':
		if all, n := appendList(dst, value); n > 0 {
			return all, n
		}
		return appendList(dst, pyliteral.ToJSON(string(value)))
	case value[0] == '(' && value[len(value)-1] == ')':
		var parts []json.RawMessage
		if json.Unmarshal([]byte("["+string(value[1:len(value)-1])+"]"), &parts) == nil && len(parts) == 3 {
			return appendSparse(dst, parts[0], parts[1], parts[2])
		}
	case bytes.Contains(value, []byte("values")):
		keys := objectOf(value)
		kind, size, indices, values := keys["type"], keys["size"], keys["indices"], keys["values"]
		for _, key := range []string{"type", "size", "indices", "values"} {
			delete(keys, key)
		}
		if len(keys) == 0 && string(kind) == "1" {
			return appendList(dst, values)
		}
		if len(keys) == 0 && string(kind) == "0" {
			return appendSparse(dst, size, indices, values)
		}
	}
	return dst, 0
}

// appendList is appendVector for numbers and missing values in brackets.
func appendList(dst [][]byte, list []byte) (_ [][]byte, n int) {
	if len(list) < 2 || list[0] != '[' || list[len(list)-1] != ']' {
		return dst, 0
	}
	for element := range bytes.FieldsFuncSeq(list[1:len(list)-1], func(r rune) bool { return r == ',' || r <= ' ' }) {
		if last := len(element) - 1; last > 1 && element[0] == '"' && element[last] == '"' { // a number as a string
			element = element[1:last]
		}
		number, ok := column.Parse(element)
		if !(ok && number.Unit == "" || string(element) == "null" || bytes.EqualFold(element, []byte("nan"))) {
			return dst, 0
		}
		if n++; n <= MaxParts {
			dst = append(dst, scalar(element))
		}
	}
	return dst, n
}

var zero = []byte("0")

// appendSparse is appendVector for the JSON of a length, of the indices of some elements and of their values.
func appendSparse(dst [][]byte, size, indices, values []byte) ([][]byte, int) {
	var at []int
	n, err := strconv.Atoi(string(size))
	if err != nil || n < 1 || json.Unmarshal(indices, &at) != nil {
		return dst, 0
	}
	if n > MaxParts {
		return dst, n
	}
	elements, count := appendList(nil, values)
	if count != len(at) || count > n {
		return dst, 0
	}
	first := len(dst)
	for range n {
		dst = append(dst, zero)
	}
	for k, i := range at {
		if i < 0 || i >= n {
			return dst, 0
		}
		dst[first+i] = elements[k]
	}
	return dst, n
}
