package picture

import (
	"bytes"
	"encoding/binary"
	"image"
	"io"

	"golang.org/x/image/bmp"
)

func bmpConfig(r io.Reader) (image.Config, error) { return withoutColorCount(r, bmp.DecodeConfig) }
func decodeBMP(r io.Reader) (image.Image, error)  { return withoutColorCount(r, bmp.Decode) }

// withoutColorCount decodes a BMP file, but clears the number of used colors if its pixels are not indices. The decoder
// would expect a palette of that size. It would then reject files that released runs have read, and the reverse.
func withoutColorCount[T any](r io.Reader, decode func(io.Reader) (T, error)) (result T, _ error) {
	const depthAt, countAt, headBytes = 28, 46, 50
	head, err := io.ReadAll(io.LimitReader(r, headBytes))
	if err != nil {
		return result, err
	}
	if len(head) == headBytes && binary.LittleEndian.Uint16(head[depthAt:]) >= 24 {
		clear(head[countAt:])
	}
	return decode(io.MultiReader(bytes.NewReader(head), r))
}
