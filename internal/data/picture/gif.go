package picture

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/color"
	"image/gif"
)

// decodeGIF decodes the first frame of a GIF. Transparent pixels keep their palette color.
func decodeGIF(file []byte) (image.Image, error) {
	file = bytes.Clone(file)
	around, isTransparent := clearTransparency(file)
	frame, err := gif.Decode(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	canvas := image.Rect(0, 0, int(binary.LittleEndian.Uint16(file[6:])), int(binary.LittleEndian.Uint16(file[8:])))
	p, ok := frame.(*image.Paletted)
	if !ok || around >= len(p.Palette) {
		return frame, nil
	}
	if isTransparent {
		hidden := color.NRGBAModel.Convert(p.Palette[around]).(color.NRGBA)
		hidden.A = 0
		p.Palette[around] = hidden
	}
	if frame.Bounds() != canvas {
		return &framed{frame, frame.Bounds().Min, canvas, p.Palette[around]}, nil
	}
	return frame, nil
}

// clearTransparency clears the transparency flag of the first frame, since the decoder would replace that color with black. It
// returns the palette index of the background around a frame that is smaller than the canvas, and whether that
// color is the transparent one.
func clearTransparency(file []byte) (around int, isTransparent bool) {
	const header, extension, control = 13, 0x21, 0xf9
	if len(file) < header {
		return 0, false
	}
	at := header
	if flags := file[10]; flags&0x80 != 0 { // a colour table
		at += 3 << (flags&7 + 1)
	}
	for at+7 < len(file) && file[at] == extension {
		if file[at+1] == control && file[at+3]&1 != 0 {
			file[at+3] &^= 1
			around, isTransparent = int(file[at+6]), true
		}
		for at += 2; at < len(file) && file[at] != 0; at += int(file[at]) + 1 { // length-prefixed blocks
		}
		at++
	}
	return around, isTransparent
}
