package safetensors

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Prefix returns the bytes of a file that precede its data, as the reference implementation writes them, and the size of the file. It uses
// the names, shapes and DType of the entries.
func Prefix(entries []Entry, metadata map[string]string) (b []byte, size int64) {
	b = append(make([]byte, 8), '{')
	if len(metadata) > 0 {
		text, _ := json.Marshal(metadata) // can't fail for strings
		b = fmt.Appendf(b, "%q:%s", MetadataKey, text)
	}
	for i, e := range entries {
		if i > 0 || len(metadata) > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(appendString(b, e.Name), `:{"dtype":"%s","shape":[`, e.DType)
		for j, d := range e.Shape {
			if j > 0 {
				b = append(b, ',')
			}
			b = strconv.AppendInt(b, int64(d), 10)
		}
		end := size + e.DType.Bytes(ndarray.Size(e.Shape))
		b, size = fmt.Appendf(b, `],"data_offsets":[%d,%d]}`, size, end), end
	}
	b = append(b, '}')
	for len(b)%8 != 0 {
		b = append(b, ' ')
	}
	binary.LittleEndian.PutUint64(b, uint64(len(b)-8))
	return b, size + int64(len(b))
}

// appendString appends s as a JSON string with as few escapes as possible, as the reference implementation does.
func appendString(b []byte, s string) []byte {
	const short = "\b\t\n\f\r\"\\"
	const letter = "btnfr\"\\"
	b = append(b, '"')
	for i := range len(s) {
		c := s[i]
		if j := strings.IndexByte(short, c); j >= 0 {
			b = append(b, '\\', letter[j])
		} else if c < 0x20 {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return append(b, '"')
}
