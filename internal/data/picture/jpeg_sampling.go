package picture

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/jpeg"
	"io"
)

// jpegConfig decodes the header of a JPEG file. It refuses the subsampling that Go 1.26 did not decode, since a stored
// run may have skipped such a file, and must find the same samples again.
func jpegConfig(r io.Reader) (image.Config, error) {
	var head bytes.Buffer
	c, err := jpeg.DecodeConfig(io.TeeReader(r, &head))
	if err == nil && !hasUsualSampling(frameHeader(head.Bytes())) {
		return image.Config{}, jpeg.UnsupportedError("luma/chroma subsampling ratio")
	}
	return c, err
}

// frameHeader returns the bytes of a JPEG file from the contents of its frame header on, or nil if it has none.
func frameHeader(file []byte) []byte {
	for at := 2; at+4 <= len(file); {
		switch mark := file[at+1]; {
		case file[at] != 0xff, mark == 0xff, mark == 0, 0xd0 <= mark && mark <= 0xd7: // no segment begins here
			at++
		case 0xc0 <= mark && mark <= 0xc2:
			return file[at+4:]
		default:
			at += 2 + int(binary.BigEndian.Uint16(file[at+2:]))
		}
	}
	return nil
}

// hasUsualSampling reports whether both chroma components of a frame, if it has such, divide its luma alike.
func hasUsualSampling(frame []byte) bool {
	const countAt, lumaAt, blueAt, redAt = 5, 7, 10, 13 // each factor has the horizontal one in its upper four bits
	if len(frame) <= redAt || frame[countAt] != 3 {
		return true
	}
	luma, blue := frame[lumaAt], frame[blueAt]
	return luma&15 != 4 && blue == frame[redAt] && luma>>4 >= blue>>4 && luma&15 >= blue&15
}
