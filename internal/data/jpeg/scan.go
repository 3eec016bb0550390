package jpeg

import (
	"bytes"
	"image"

	"github.com/dlnode/dlnode/internal/data/pixel"
)

// zigzag maps the position of a coefficient in the file, from low to high frequencies, to its index in a column-major
// pixel.Block. Positions from 64 up are beyond the block: they come from the end-of-block symbol or from corrupt files.
var zigzag = func() (places [128]byte) {
	n := 0
	for diagonal := range 15 {
		for i := max(0, diagonal-7); i <= min(diagonal, 7); i++ {
			x, y := i, diagonal-i
			if diagonal%2 == 1 {
				x, y = y, x
			}
			places[n] = byte(8*x + y)
			n++
		}
	}
	for ; n < len(places); n++ {
		places[n] = pixel.Beyond
	}
	return places
}()

// scan decodes the blocks of all components, which follow the segment, and checks that nothing follows them.
func (d *decoder) scan(segment, data []byte) image.Image {
	if !d.choose(segment) {
		return nil
	}
	y := &d.parts[0]
	across, down := (d.w+8*y.h-1)/(8*y.h), (d.h+8*y.v-1)/(8*y.v)
	img := d.planes(across, down)
	interval := d.interval
	if interval == 0 {
		interval = across * down
	}
	r := &reader{data: make([]byte, 0, len(data)+padding)}
	for unit, restart := 0, 0; unit < across*down; restart++ {
		marker := byte(0)
		if data, marker = r.open(data); marker == 0 {
			return nil
		}
		for i := range d.parts {
			d.parts[i].last = 0
		}
		for end := min(unit+interval, across*down); unit < end; unit++ {
			if !d.unit(r, unit%across, unit/across) {
				return nil
			}
		}
		if last := unit == across*down; !r.ended() || last && marker != eoi || !last && marker != byte(rst0+restart%8) {
			return nil
		}
	}
	return img
}

// choose parses which tables the components use. It returns false if one is undefined.
func (d *decoder) choose(b []byte) bool {
	n := len(d.parts)
	if n == 0 || len(b) != 4+2*n || int(b[0]) != n {
		return false
	}
	for i := range d.parts {
		c, id, tables := &d.parts[i], b[1+2*i], b[2+2*i]
		if id != c.id || tables>>4 > 1 || tables&15 > 1 {
			return false
		}
		c.dc, c.ac = &d.tables[0][tables>>4], &d.tables[1][tables&15]
		if !c.dc.defined || !c.ac.defined || c.quant[0] == 0 {
			return false
		}
	}
	return true
}

// open starts to read the bits up to the next marker, and returns what follows it. In the bits, a 0 is stuffed after each 0xff.
func (r *reader) open(data []byte) (rest []byte, marker byte) {
	*r = reader{data: r.data[:0]}
	for {
		i := bytes.IndexByte(data, 0xff)
		if i < 0 || i+1 == len(data) {
			return nil, 0
		}
		if data[i+1] != 0 {
			r.data = append(append(r.data, data[:i]...), make([]byte, padding)...)
			return data[i+2:], data[i+1]
		}
		r.data = append(r.data, data[:i+1]...)
		data = data[i+2:]
	}
}

// unit decodes the blocks of a minimum coded unit: an area that has whole blocks of all components.
func (d *decoder) unit(r *reader, x, y int) bool {
	for i := range d.parts {
		c := &d.parts[i]
		for row := range c.v {
			for column := range c.h {
				at := 8 * ((y*c.v+row)*c.stride + x*c.h + column)
				if !c.block(r, c.plane[at:]) {
					return false
				}
			}
		}
	}
	return true
}

// block decodes a block of 8×8 into a plane.
func (c *component) block(r *reader, plane []byte) bool {
	bits, n := r.more(r.bits, r.n)
	e := c.dc.lookup[bits>>(64-peek)]
	if e == 0 {
		if e = c.dc.long(bits); e == 0 {
			return false
		}
	}
	c.last += valueOf(e, bits)
	bits <<= e & 63
	n -= int(e & 63)

	var b pixel.Block
	b[0] = c.last * c.quant[0]
	ac, quant := c.ac, c.quant
	number := 1 // of the next coefficient
	for number < 64 {
		if n < 32 {
			bits, n = r.more(bits, n)
		}
		e := ac.lookup[bits>>(64-peek)]
		if e == 0 {
			if e = ac.long(bits); e == 0 {
				return false
			}
		}
		number += int(e >> 8 & 127)
		b[zigzag[(number-1)&127]] = valueOf(e, bits) * quant[(number-1)&63]
		bits <<= e & 63
		n -= int(e & 63)
	}
	r.bits, r.n = bits, n
	if b[pixel.Beyond] != 0 {
		return false
	}
	if number == 1+64 {
		pixel.Flat(plane, c.stride, b[0])
	} else {
		pixel.InverseDCT(plane, c.stride, &b)
	}
	return true
}
