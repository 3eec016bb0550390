package text

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/format/charset"
)

// Clean decodes a UTF-8 file as Python does, and as numerics version 2 reads texts: without a byte order mark, and with \n as
// line endings. Errors give the offset of the first invalid byte. Zero bytes are errors, since they indicate UTF-16 or binary data.
func Clean(file []byte) (string, error) {
	if len(file) >= 2 && (file[0] == 0xff && file[1] == 0xfe || file[0] == 0xfe && file[1] == 0xff) {
		return "", fmt.Errorf("offset 0: found a UTF-16 byte order mark (% x), but the file must be UTF-8", file[:2])
	}
	zero := bytes.IndexByte(file, 0)
	if i := charset.Invalid(file); i >= 0 && (zero < 0 || i < zero) {
		return "", fmt.Errorf("offset %d: byte 0x%02x is not UTF-8", i, file[i])
	}
	if zero >= 0 {
		return "", fmt.Errorf("offset %d: byte 0x00 (is the file UTF-16 or binary?)", zero)
	}
	return UnixLines(strings.TrimPrefix(string(file), "\ufeff")), nil
}
