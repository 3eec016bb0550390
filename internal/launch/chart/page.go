package chart

import (
	"image/color"

	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// page returns a figure with a title, a legend and panels of the given size, whose axes are aligned.
func page(title string, entries []entry, panels []*panel, columns int, width, height vg.Length) *Figure {
	columns = min(columns, len(panels))
	tiles := draw.Tiles{Rows: (len(panels) + columns - 1) / columns, Cols: columns, PadX: 10, PadY: 4}
	wide := vg.Length(columns)*width + 2*margin
	h, left := headOf(title, entries, wide-2*margin), make([]vg.Length, columns)
	for i, p := range panels {
		for _, t := range p.y.visible() {
			left[i%columns] = max(left[i%columns], tickStyle.Width(t.Label)+5)
		}
	}
	return &Figure{width: wide, height: vg.Length(tiles.Rows)*height + h.height + margin, draw: func(c draw.Canvas) {
		h.draw(c, vg.Point{X: c.Min.X + margin, Y: c.Max.Y - 1.5*margin})
		for i, p := range panels {
			p.draw(tiles.At(draw.Crop(c, margin, -margin, margin, -h.height), i%columns, i/columns), left[i%columns])
		}
	}}
}

// entry is an entry of the legend.
type entry struct {
	text   string
	colour color.Color // nil for a remark without a symbol
	dashed bool
	glyph  *draw.GlyphStyle // instead of a line
}

// head is the text above the panels: the name, if there is a single run, and the legend.
type head struct {
	name    string
	entries []entry
	at      []vg.Point // of the entries, from the left end of the first line
	height  vg.Length
}

var (
	headStyle  = sans(13, true, ink)
	entryStyle = sans(9.5, false, ink)
)

// headOf places the name on the left and the legend on the right, in several lines if needed.
func headOf(name string, entries []entry, width vg.Length) head {
	h := head{entries: entries}
	const key, gap = 26, 16
	all := vg.Length(0)
	for i := range h.entries {
		h.entries[i].text = fit(entryStyle, h.entries[i].text, width/2)
		all += key + entryStyle.Width(h.entries[i].text) + gap
	}
	left := vg.Length(0)
	if name != "" {
		h.name = fit(headStyle, name, width/2)
		left = max(headStyle.Width(h.name)+2*gap, width-all+gap)
	}
	x, y := left, vg.Length(0)
	for _, e := range h.entries {
		wide := key + entryStyle.Width(e.text)
		if x+wide > width && x > left {
			x, y = left, y-headerLine
		}
		h.at = append(h.at, vg.Point{X: x, Y: y})
		x += wide + gap
	}
	h.height = 2*margin + headerLine - y
	return h
}

func (h *head) draw(c draw.Canvas, from vg.Point) {
	write(c, headStyle, draw.XLeft, from.X, from.Y, h.name)
	for i, e := range h.entries {
		at := from.Add(h.at[i])
		e.key(c, at.X, at.Y)
		write(c, entryStyle, draw.XLeft, at.X+26, at.Y, e.text)
	}
}

// key draws the symbol of an entry.
func (e entry) key(c draw.Canvas, x, y vg.Length) {
	if e.glyph != nil {
		c.DrawGlyph(*e.glyph, vg.Point{X: x + 15, Y: y})
		return
	}
	if e.colour == nil {
		return
	}
	s := draw.LineStyle{Color: e.colour, Width: 1.8}
	if e.dashed {
		s.Dashes = []vg.Length{4, 2.5}
	}
	c.StrokeLine2(s, x, y, x+21, y)
}
