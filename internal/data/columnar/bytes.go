package columnar

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"unicode/utf8"
)

// AppendBytes appends the text of a binary value: the value itself if it is text, and otherwise a data URL (RFC 2397).
func AppendBytes(b, value []byte) []byte {
	if utf8.Valid(value) && bytes.IndexByte(value, 0) < 0 {
		return append(b, value...)
	}
	return base64.StdEncoding.AppendEncode(fmt.Appendf(b, "data:%s;base64,", http.DetectContentType(value)), value)
}
