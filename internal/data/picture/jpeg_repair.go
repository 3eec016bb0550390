package picture

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/jpeg"
	"io"
	"strings"
)

// repairJPEG patches omissions that other decoders tolerate: the end-of-image marker, the Adobe segment that declares four
// channels as CMYK, or the standard Huffman tables, which Motion JPEG frames omit. It returns nil for other errors.
func repairJPEG(file []byte, cause error) []byte {
	text := ""
	if unsupported := jpeg.UnsupportedError(""); errors.As(cause, &unsupported) {
		text = string(unsupported)
	} else if format := jpeg.FormatError(""); errors.As(cause, &format) {
		text = string(format)
	}
	switch {
	case errors.Is(cause, io.ErrUnexpectedEOF):
		return append(bytes.TrimSuffix(bytes.Clone(file), []byte{0xff}), 0xff, 0xd9)
	case strings.HasPrefix(text, "unknown color model"):
		const transform = 0 // none: the colours are CMYK
		return insert(file, 0xee, append([]byte("Adobe\x00\x64\x00\x00\x00\x00"), transform))
	case text == "uninitialized Huffman table":
		return insert(file, 0xc4, standardTables())
	}
	return nil
}

// standardTables returns the Huffman tables of the JPEG standard, which the encoder writes into every file.
func standardTables() []byte {
	var b bytes.Buffer
	if err := jpeg.Encode(&b, image.NewYCbCr(image.Rect(0, 0, 1, 1), image.YCbCrSubsampleRatio444), nil); err != nil {
		return nil // unreachable: writes to a buffer don't fail
	}
	_, tables, _ := bytes.Cut(b.Bytes(), []byte{0xff, 0xc4})
	return tables[2:binary.BigEndian.Uint16(tables)]
}

// insert adds a segment after the start-of-image marker.
func insert(file []byte, mark byte, data []byte) []byte {
	out := append(make([]byte, 0, len(file)+len(data)+4), 0xff, 0xd8, 0xff, mark)
	out = binary.BigEndian.AppendUint16(out, uint16(len(data)+2))
	return append(append(out, data...), file[2:]...)
}
