package picture

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/color"
	"slices"

	"golang.org/x/image/webp"
)

// The flags in the header of an extended WebP file, and their offset.
const (
	flagsAt  = 20
	animated = 0x02
	hasAlpha = 0x10
)

// decodeWebP decodes a WebP file, or the first frame of an animated one.
func decodeWebP(file []byte) (image.Image, error) {
	var around *framed
	var err error
	if len(file) > flagsAt && string(file[12:16]) == "VP8X" && file[flagsAt]&animated != 0 {
		if file, around, err = firstWebP(file); err != nil {
			return nil, err
		}
	}
	img, err := webp.Decode(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	switch lossy := img.(type) {
	case *image.YCbCr:
		img = studio{lossy}
	case *image.NYCbCrA:
		img = translucentStudio{lossy}
	}
	if around != nil && img.Bounds().Size() != around.canvas.Size() {
		around.Image = img
		return around, nil
	}
	return img, nil
}

// firstWebP returns the first frame of an animated WebP file as a standalone file, and its position.
func firstWebP(file []byte) ([]byte, *framed, error) {
	const frameHeader = 16
	place := &framed{canvas: image.Rect(0, 0, 1+uint24(file[24:]), 1+uint24(file[27:])), around: color.NRGBA{}}
	for name, data := range chunks(file[12:]) {
		if name != "ANMF" || len(data) < frameHeader {
			continue
		}
		place.at = image.Pt(2*uint24(data), 2*uint24(data[3:]))
		var alpha []byte // the chunks that give a lossy frame its transparency
		for name, content := range chunks(data[frameHeader:]) {
			switch name {
			case "ALPH":
				size := data[6:12]
				alpha = slices.Concat(riffChunk("VP8X", []byte{hasAlpha, 0, 0, 0}, size), riffChunk(name, content))
			case "VP8 ":
				return riffChunk("RIFF", []byte("WEBP"), alpha, riffChunk(name, content)), place, nil
			case "VP8L":
				return riffChunk("RIFF", []byte("WEBP"), riffChunk(name, content)), place, nil
			}
		}
	}
	return nil, nil, errors.New("webp: the animation has no frames")
}

// riffChunk returns a chunk with some content, padded to an even length.
func riffChunk(name string, content ...[]byte) []byte {
	data := slices.Concat(content...)
	head := binary.LittleEndian.AppendUint32([]byte(name), uint32(len(data)))
	return slices.Concat(head, data, make([]byte, len(data)%2))
}

// chunks yields the chunks of a RIFF file, each padded to an even length.
func chunks(b []byte) func(yield func(name string, data []byte) bool) {
	return func(yield func(string, []byte) bool) {
		for len(b) >= 8 {
			n := int(min(uint64(binary.LittleEndian.Uint32(b[4:])), uint64(len(b)-8)))
			if !yield(string(b[:4]), b[8:8+n]) {
				return
			}
			b = b[min(len(b), 8+n+n&1):]
		}
	}
}

func uint24(b []byte) int { return int(b[0]) | int(b[1])<<8 | int(b[2])<<16 }

// studio is an image in studio (limited) range, with luma from 16 to 235. WebP uses it; JPEG uses the full range.
type studio struct{ *image.YCbCr }

// translucentStudio is a studio with an alpha channel.
type translucentStudio struct{ *image.NYCbCrA }

// rgb converts as libwebp does, with 14 fractional bits.
func (studio) rgb(y, cb, cr byte) (r, g, b byte) {
	high := func(v byte, factor int) int { return int(v) * factor >> 8 }
	light := high(y, 19077)
	return limit(light + high(cr, 26149) - 14234), limit(light - high(cb, 6419) - high(cr, 13320) + 8708), limit(light + high(cb, 33050) - 17685)
}

func limit(v int) byte { return byte(max(0, min(255, v>>6))) }
