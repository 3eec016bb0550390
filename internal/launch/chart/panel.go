package chart

import (
	"cmp"
	"image/color"
	"math"
	"slices"

	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// A point is a position in the units of a panel's axes.
type point struct{ X, Y float64 }

// panel is one plot of a figure. Package plot, which also draws axes, would link ten more fonts and three more file formats.
type panel struct {
	title, xLabel string
	x, y          dimension
	layers        []func(c draw.Canvas, at func(point) vg.Point) // draw on the area between the axes, in this order
}

// A dimension is an axis of a panel.
type dimension struct {
	min, max float64 // of the data until frame is called, then of the axis
	ticks    func(lo, hi float64) []tick
}

// share returns where a value lies, from 0 at min to 1 at max.
func (d dimension) share(v float64) vg.Length {
	if d.max <= d.min {
		return 0
	}
	return vg.Length((v - d.min) / (d.max - d.min))
}

// visible returns the ticks between min and max.
func (d dimension) visible() []tick {
	if d.max <= d.min {
		return nil
	}
	return slices.DeleteFunc(d.ticks(d.min, d.max), func(t tick) bool { return d.share(t.Value) < -1e-6 || d.share(t.Value) > 1+1e-6 })
}

func newPanel(title, xLabel string, integerX, integerY bool) *panel {
	return &panel{
		title: title, xLabel: xLabel,
		x: dimension{math.Inf(1), math.Inf(-1), scale{labels: 8, integers: integerX}.Ticks},
		y: dimension{math.Inf(1), math.Inf(-1), scale{labels: 5, integers: integerY}.Ticks},
	}
}

// cover extends the axes to a point.
func (p *panel) cover(q point) {
	p.x.min, p.x.max, p.y.min, p.y.max = min(p.x.min, q.X), max(p.x.max, q.X), min(p.y.min, q.Y), max(p.y.max, q.Y)
}

// frame pads the ranges of the axes, but not below floor.
func (p *panel) frame(floor float64) {
	p.x.min, p.x.max = room(p.x.min, p.x.max, floor)
	p.y.min, p.y.max = room(p.y.min, p.y.max, floor)
}

// line adds a curve, and returns its points: those that are finite.
func (p *panel) line(points []point, c color.Color, dashed bool) []point {
	points = slices.DeleteFunc(points, func(q point) bool { return !finite(q.X) || !finite(q.Y) })
	for _, q := range points {
		p.cover(q)
	}
	style := draw.LineStyle{Color: c, Width: 1.4}
	if dashed {
		style.Dashes = []vg.Length{4, 2.5}
	}
	p.stroke(style, points...)
	return points
}

// curve is like line, and also marks the points unless there are too many.
func (p *panel) curve(points []point, c color.Color, dashed bool) {
	if points = p.line(points, c, dashed); len(points) <= 30 {
		for _, q := range points {
			p.mark(q, draw.GlyphStyle{Color: c, Radius: 1.8, Shape: draw.CircleGlyph{}})
		}
	}
}

// stroke adds a line without extending the axes.
func (p *panel) stroke(style draw.LineStyle, points ...point) {
	p.layers = append(p.layers, func(c draw.Canvas, at func(point) vg.Point) {
		path := make([]vg.Point, len(points))
		for i, q := range points {
			path[i] = at(q)
		}
		c.StrokeLines(style, c.ClipLinesXY(path)...)
	})
}

// mark adds a glyph.
func (p *panel) mark(q point, style draw.GlyphStyle) {
	p.cover(q)
	p.layers = append(p.layers, func(c draw.Canvas, at func(point) vg.Point) { c.DrawGlyphNoClip(style, at(q)) })
}

// end is the last point of a curve and its name.
type end struct {
	at     point
	text   string
	colour color.Color
}

// name labels curves to the right of their last points, without overlaps.
func (p *panel) name(ends []end) {
	const line = 10.5
	slices.SortStableFunc(ends, func(a, b end) int { return cmp.Compare(b.at.Y, a.at.Y) })
	p.layers = append(p.layers, func(c draw.Canvas, at func(point) vg.Point) {
		y := c.Max.Y + line/2
		for i, e := range ends { // from the top, leaving room for those below
			y = min(at(e.at).Y, y-line)
			write(c, sans(8.5, false, e.colour), draw.XLeft, at(e.at).X+5, max(y, c.Min.Y+line/2+line*vg.Length(len(ends)-1-i)), e.text)
		}
	})
}

// draw draws the panel with its title, axes and grid. left is the room for the labels of the y axis.
func (p *panel) draw(cell draw.Canvas, left vg.Length) {
	c := draw.Crop(cell, left, -8, 28, -22)
	at := func(q point) vg.Point {
		return vg.Point{X: c.Min.X + p.x.share(q.X)*c.Size().X, Y: c.Min.Y + p.y.share(q.Y)*c.Size().Y}
	}
	grid, frame := draw.LineStyle{Color: lines, Width: 0.5}, draw.LineStyle{Color: faint, Width: 0.5}
	for _, t := range p.x.visible() {
		x := at(point{X: t.Value}).X
		c.StrokeLine2(grid, x, c.Min.Y, x, c.Max.Y)
		c.StrokeLine2(frame, x, c.Min.Y-3, x, c.Min.Y)
		write(c, tickStyle, draw.XCenter, x, c.Min.Y-9, t.Label)
	}
	for _, t := range p.y.visible() {
		y := at(point{Y: t.Value}).Y
		c.StrokeLine2(grid, c.Min.X, y, c.Max.X, y)
		c.StrokeLine2(frame, c.Min.X-3, y, c.Min.X, y)
		write(c, tickStyle, draw.XRight, c.Min.X-5, y, t.Label)
	}
	c.StrokeLines(frame, []vg.Point{{X: c.Min.X, Y: c.Max.Y}, c.Min, {X: c.Max.X, Y: c.Min.Y}})
	write(c, sans(10.5, true, ink), draw.XLeft, c.Min.X, c.Max.Y+13, p.title)
	write(c, sans(9, false, faint), draw.XCenter, c.Center().X, c.Min.Y-21, p.xLabel)
	for _, layer := range p.layers {
		layer(c, at)
	}
}

var tickStyle = sans(9, false, ink)
