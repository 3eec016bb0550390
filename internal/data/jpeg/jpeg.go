// Package jpeg is the low-level fast path for decoding JPEG photographs behind package picture; most users don't need it. It
// decodes single-scan baseline files several times faster than the standard library, with identical pixels.
//
//	file ─► segments: tables and sizes ─► bits without stuffing ─► Huffman codes ─► blocks of 8×8 ─► inverse DCT ─► planes
//
// Other files, including corrupt ones, are left to the standard library, which also reports the errors.
package jpeg

import (
	"image"
)

// Markers, each after a byte 0xff.
const (
	sof0 = 0xc0 // baseline
	dht  = 0xc4
	rst0 = 0xd0
	soi  = 0xd8
	eoi  = 0xd9
	sos  = 0xda
	dqt  = 0xdb
	dri  = 0xdd
	app0 = 0xe0
	appE = 0xee // Adobe segment, which may declare a color space other than Y'CbCr
	appF = 0xef
	com  = 0xfe
)

// component is a color channel: Y', Cb or Cr.
type component struct {
	id     byte
	h, v   int // blocks in a minimum coded unit
	quant  *[64]int32
	dc, ac *codes
	plane  []byte
	stride int
	last   int32 // DC coefficient of the previous block
}

// decoder holds the parsed header segments of a file.
type decoder struct {
	w, h     int
	parts    []component
	interval int // minimum coded units between restarts; 0 for no restarts
	jfif     bool
	quants   [4][64]int32 // in zigzag order
	tables   [2][2]codes  // for DC and AC coefficients
}

// Decode decodes a file to an *image.YCbCr or *image.Gray. It returns nil if the file is unsupported or corrupt.
func Decode(file []byte) image.Image {
	d := &decoder{}
	if len(file) < 2 || file[0] != 0xff || file[1] != soi {
		return nil
	}
	for at := 2; at+4 <= len(file) && file[at] == 0xff; {
		marker := file[at+1]
		end := at + 2 + int(file[at+2])<<8 + int(file[at+3])
		if end < at+4 || end > len(file) {
			return nil
		}
		segment := file[at+4 : end]
		at = end
		if marker == sos {
			return d.scan(segment, file[end:])
		}
		if !d.read(marker, segment) {
			return nil
		}
	}
	return nil
}

// read parses a segment before the scan. It returns false if the file is unsupported.
func (d *decoder) read(marker byte, b []byte) bool {
	switch {
	case marker == sof0:
		return d.frame(b)
	case marker == dht:
		return d.huffman(b)
	case marker == dqt:
		return d.quantization(b)
	case marker == dri && len(b) == 2:
		d.interval = int(b[0])<<8 + int(b[1])
		return true
	case marker == app0:
		d.jfif = len(b) >= 5 && string(b[:5]) == "JFIF\x00"
		return true
	case marker == appE:
		return len(b) < 12 || string(b[:5]) != "Adobe" || b[11] != 0
	}
	return marker > app0 && marker <= appF || marker == com
}

// frame parses the image size and the chroma subsampling.
func (d *decoder) frame(b []byte) bool {
	if d.parts != nil || len(b) < 6 || b[0] != 8 || len(b) != 6+3*int(b[5]) || b[5] != 1 && b[5] != 3 {
		return false
	}
	d.h, d.w = int(b[1])<<8+int(b[2]), int(b[3])<<8+int(b[4])
	for b := b[6:]; len(b) > 0; b = b[3:] {
		c := component{id: b[0], h: int(b[1] >> 4), v: int(b[1] & 15)}
		if b[2] > 3 {
			return false
		}
		c.quant = &d.quants[b[2]]
		d.parts = append(d.parts, c)
	}
	if len(d.parts) == 1 {
		d.parts[0].h, d.parts[0].v = 1, 1 // sampling factors are irrelevant for a single component
		return d.w > 0 && d.h > 0
	}
	y, cb, cr := d.parts[0], d.parts[1], d.parts[2]
	return d.w > 0 && d.h > 0 && cb.h == 1 && cb.v == 1 && cr.h == 1 && cr.v == 1 && (y.h == 1 || y.h == 2) && (y.v == 1 || y.v == 2) &&
		y.id != cb.id && cb.id != cr.id && y.id != cr.id && (d.jfif || y.id != 'R' || cb.id != 'G' || cr.id != 'B')
}

// quantization parses a DQT segment.
func (d *decoder) quantization(b []byte) bool {
	for len(b) > 64 {
		if b[0] > 3 { // also rejects 16-bit tables
			return false
		}
		for i, q := range b[1:65] {
			if q == 0 { // 0 would hide a coefficient beyond the block: see block
				return false
			}
			d.quants[b[0]][i] = int32(q)
		}
		b = b[65:]
	}
	return len(b) == 0
}

// planes allocates whole minimum coded units, and returns them cropped to the image size.
func (d *decoder) planes(across, down int) image.Image {
	seen := image.Rect(0, 0, d.w, d.h)
	y := &d.parts[0]
	all := image.Rect(0, 0, 8*y.h*across, 8*y.v*down)
	if len(d.parts) == 1 {
		img := image.NewGray(all)
		y.plane, y.stride = img.Pix, img.Stride
		return img.SubImage(seen)
	}
	ratio := [2][2]image.YCbCrSubsampleRatio{
		{image.YCbCrSubsampleRatio444, image.YCbCrSubsampleRatio440},
		{image.YCbCrSubsampleRatio422, image.YCbCrSubsampleRatio420},
	}[y.h-1][y.v-1]
	img := image.NewYCbCr(all, ratio)
	y.plane, y.stride = img.Y, img.YStride
	d.parts[1].plane, d.parts[1].stride = img.Cb, img.CStride
	d.parts[2].plane, d.parts[2].stride = img.Cr, img.CStride
	return img.SubImage(seen)
}
