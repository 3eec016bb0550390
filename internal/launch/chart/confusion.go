package chart

import (
	"errors"
	"fmt"
	"image/color"
	"math"
	"strconv"

	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// Confusion draws a confusion matrix: counts[i][j] is the number of samples of class i that were
// predicted as class j. Cells are shaded by their fraction of the row, so that the errors of small
// classes are visible too. Classes without a name are numbered.
func Confusion(title string, counts [][]uint64, names []string) (*Figure, error) {
	n := len(counts)
	if n == 0 {
		return nil, errors.New("confusion matrix: there are no classes")
	}
	for i, row := range counts {
		if len(row) != n {
			return nil, fmt.Errorf("confusion matrix: row %d has %d columns, want %d", i, len(row), n)
		}
	}
	m := &matrix{title: title, counts: counts, cell: vg.Length(math.Max(7, math.Min(46, 460/float64(n))))}
	m.text = sans(max(4, min(9, m.cell*0.3)), false, ink)
	m.label = sans(max(5, min(9.5, m.cell*0.75)), false, ink)
	for i := range n {
		name := strconv.Itoa(i)
		if i < len(names) {
			name = names[i]
		}
		m.names = append(m.names, fit(m.label, name, 110))
		m.widest = max(m.widest, m.label.Width(m.names[i]))
	}
	side := vg.Length(n) * m.cell
	left := margin + 16 + m.widest + 6
	below := m.below()
	width := max(left+side+2*margin, headStyle.Width(title)+2*margin)
	return &Figure{width: width, height: 40 + side + below, draw: func(c draw.Canvas) {
		m.draw(c, vg.Point{X: c.Min.X + left, Y: c.Max.Y - 40})
	}}, nil
}

type matrix struct {
	title       string
	counts      [][]uint64
	names       []string // shortened
	cell        vg.Length
	text, label draw.TextStyle
	widest      vg.Length // width of the longest name
}

// upright reports whether the column labels are too wide to be written horizontally.
func (m *matrix) upright() bool { return m.widest > m.cell-4 }

// below returns the height of the column labels and the axis title.
func (m *matrix) below() vg.Length {
	if m.upright() {
		return m.widest + 12 + 16 + margin
	}
	return 18 + 16 + margin
}

// draw draws the matrix, whose upper left corner is at a point.
func (m *matrix) draw(c draw.Canvas, corner vg.Point) {
	side := vg.Length(len(m.counts)) * m.cell
	write(c, headStyle, draw.XLeft, c.Min.X+margin, c.Max.Y-1.5*margin, m.title)
	for i, row := range m.counts {
		y := corner.Y - vg.Length(i)*m.cell
		m.row(c, corner.X, y, i, row)
		write(c, m.label, draw.XRight, corner.X-6, y-m.cell/2, m.names[i])
		m.column(c, corner.X+(vg.Length(i)+0.5)*m.cell, corner.Y-side-5, m.names[i])
	}
	frame := draw.LineStyle{Color: faint, Width: 0.5}
	c.StrokeLines(frame, []vg.Point{
		corner, {X: corner.X + side, Y: corner.Y}, {X: corner.X + side, Y: corner.Y - side}, {X: corner.X, Y: corner.Y - side}, corner,
	})
	caption := sans(9, false, faint)
	write(c, caption, draw.XCenter, corner.X+side/2, c.Min.Y+margin, "predicted class")
	caption.Rotation = math.Pi / 2
	write(c, caption, draw.XCenter, c.Min.X+margin+2, corner.Y-side/2, "true class")
}

// row draws the cells of a row, whose upper left corner is at (x, y).
func (m *matrix) row(c draw.Canvas, x, y vg.Length, class int, row []uint64) {
	total := uint64(0)
	for _, n := range row {
		total += n
	}
	for j, n := range row {
		share := float64(n) / float64(max(1, total))
		at := vg.Rectangle{Min: vg.Point{X: x + vg.Length(j)*m.cell, Y: y - m.cell}}
		at.Max = at.Min.Add(vg.Point{X: m.cell, Y: m.cell})
		rectangle(c, at, shade(share, j == class))
		if text := m.text; n > 0 && m.cell >= 16 {
			if share > 0.55 {
				text.Color = color.White
			}
			write(c, text, draw.XCenter, (at.Min.X+at.Max.X)/2, (at.Min.Y+at.Max.Y)/2, fit(text, strconv.FormatUint(n, 10), m.cell))
		}
	}
}

// column writes the label of a column, centred below it.
func (m *matrix) column(c draw.Canvas, x, y vg.Length, name string) {
	s := m.label
	if m.upright() {
		s.Rotation = math.Pi / 2
		write(c, s, draw.XRight, x, y, name)
		return
	}
	write(c, s, draw.XCenter, x, y-5, name)
}

// shade returns the color of a cell: blue for correct predictions, vermilion for wrong ones, paler
// for smaller shares. The square root keeps small shares visible.
func shade(share float64, right bool) color.Color {
	full := hue(1)
	if right {
		full = hue(0)
	}
	return blend(color.NRGBA{0xff, 0xff, 0xff, 0xff}, full, math.Sqrt(share))
}
