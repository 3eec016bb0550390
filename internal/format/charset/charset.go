// Package charset is the low-level detection and conversion of text encodings behind package dataset; most users don't need it.
// It detects an encoding only where that is reliable: UTF-8, UTF-16 and UTF-32 from the byte order mark or the pattern of zero
// bytes, and the 8-bit Windows code pages by checking which one decodes the text into the alphabet of a known language.
package charset

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// UTF8 is the name of the encoding that needs no conversion.
const UTF8 = "utf-8"

// marks are the byte order marks. UTF-32 is tested first, since its mark starts with that of UTF-16.
var marks = []struct{ bytes, encoding string }{
	{"\xef\xbb\xbf", UTF8},
	{"\xff\xfe\x00\x00", "utf-32le"},
	{"\x00\x00\xfe\xff", "utf-32be"},
	{"\xff\xfe", "utf-16le"},
	{"\xfe\xff", "utf-16be"},
}

// aliases maps common nonstandard names to standard ones.
var aliases = map[string]string{
	"utf8": UTF8, "utf-8-sig": UTF8, "utf-8-bom": UTF8,
	"utf16": "utf-16", "utf-16-le": "utf-16le", "utf-16-be": "utf-16be", "unicode": "utf-16",
	"latin-1": "windows-1252", "ansi": "windows-1252", "cp437": "ibm437", "cp850": "ibm850", "cp852": "ibm852",
	"mac-roman": "macintosh", "macroman": "macintosh", "sjis": "shift_jis", "cp932": "shift_jis", "cp936": "gbk", "cp949": "euc-kr",
}

// Lookup returns an encoding by its WHATWG, IANA or Python name.
func Lookup(name string) (encoding.Encoding, error) {
	key := strings.ReplaceAll(strings.ToLower(strings.TrimSpace(name)), "_", "-")
	if alias, ok := aliases[key]; ok {
		key = alias
	}
	switch key {
	case UTF8:
		return unicode.UTF8, nil
	case "utf-16": // little-endian, as on Windows, unless a byte order mark says otherwise
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), nil
	case "utf-32le":
		return utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM), nil
	case "utf-32be":
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM), nil
	}
	for _, try := range []string{key, strings.ReplaceAll(key, "-", "_")} {
		if e, err := htmlindex.Get(try); err == nil && e != encoding.Replacement {
			return e, nil
		}
		if e, err := ianaindex.IANA.Encoding(try); err == nil && e != nil {
			return e, nil
		}
	}
	return nil, fmt.Errorf("unknown encoding %q (examples: utf-8, utf-16, windows-1252, iso-8859-2, shift_jis)", name)
}

// Decode converts b to UTF-8 without a byte order mark, and returns the name of the encoding used. If name is "", the encoding is
// detected with [Detect]. The result may share memory with b. Errors locate the first invalid byte.
func Decode(b []byte, name string) (text []byte, used string, err error) {
	used = name
	if name == "" {
		if used, err = Detect(b); err != nil {
			return nil, "", err
		}
	}
	e, err := Lookup(used)
	if err != nil {
		return nil, "", err
	}
	if e == unicode.UTF8 {
		text = bytes.TrimPrefix(b, []byte(marks[0].bytes))
		if i := Invalid(text); i >= 0 {
			return nil, used, fmt.Errorf("offset %d: byte 0x%02x is not UTF-8", i+len(b)-len(text), text[i])
		}
	} else {
		if text, err = e.NewDecoder().Bytes(b); err != nil && !errors.Is(err, encoding.ErrInvalidUTF8) {
			return nil, used, fmt.Errorf("cannot decode as %s: %w", used, err)
		}
		text = bytes.TrimPrefix(text, []byte("\ufeff"))
		if i := bytes.Index(text, []byte("\ufffd")); i >= 0 {
			return nil, used, fmt.Errorf("the character after %q is not valid %s (set encoding to use another)", tail(text[:i]), used)
		}
	}
	if i := bytes.IndexByte(text, 0); i >= 0 {
		return nil, used, fmt.Errorf("NUL character after %q: not a text file", tail(text[:i]))
	}
	return text, used, nil
}

// tail returns the last few characters of a text, for a message.
func tail(text []byte) []byte {
	return bytes.ToValidUTF8(text[max(0, len(text)-20):], nil)
}

// Invalid returns the offset of the first byte that is not UTF-8, or -1.
func Invalid(b []byte) int {
	if utf8.Valid(b) {
		return -1
	}
	for i := 0; i < len(b); {
		r, n := utf8.DecodeRune(b[i:])
		if r == utf8.RuneError && n == 1 {
			return i
		}
		i += n
	}
	return -1
}
