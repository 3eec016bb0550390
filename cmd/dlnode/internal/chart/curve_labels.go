package chart

import (
	"cmp"
	"image/color"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// end is the last point of a curve and its name.
type end struct {
	at     plotter.XY
	text   string
	colour color.Color
}

// names labels curves to the right of their last points, without overlaps.
type names []end

// Plot implements plot.Plotter.
func (n names) Plot(c draw.Canvas, p *plot.Plot) {
	const line = 10.5
	x, y := p.Transforms(&c)
	sorted := slices.Clone(n)
	slices.SortStableFunc(sorted, func(a, b end) int { return cmp.Compare(b.at.Y, a.at.Y) })
	heights := make([]vg.Length, len(sorted))
	for i, e := range sorted { // from the top
		heights[i] = min(y(e.at.Y), c.Max.Y-line/2)
		if i > 0 {
			heights[i] = min(heights[i], heights[i-1]-line)
		}
	}
	floor := c.Min.Y + line/2
	for i := len(sorted) - 1; i >= 0 && heights[i] < floor; i-- { // those below the panel go up again
		heights[i] = floor
		floor += line
	}
	for i, e := range sorted {
		write(c, sans(8.5, false, e.colour), draw.XLeft, x(e.at.X)+5, heights[i], e.text)
	}
}
