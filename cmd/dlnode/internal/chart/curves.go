package chart

import (
	"errors"
	"image/color"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train/report"
)

// Sizes, in points of 1/72 inch.
const (
	panelWidth  = 300
	panelHeight = 210
	headerLine  = 16
	margin      = 12
)

// Curves draws the learning curves of runs. Each scalar has a panel: loss, metrics and learning rate by epoch; throughput and
// number of nodes by time, with markers for nodes that were lost, joined or left. Several runs share the panels and have one
// color each. It fails if no run has completed a step.
func Curves(runs []*observe.Run) (*Figure, error) {
	panels := epochPanels(runs)
	if slices.ContainsFunc(runs, func(r *observe.Run) bool { return hasCurve(r) }) {
		panels = append(panels, timePanels(runs)...)
	}
	if len(panels) == 0 {
		return nil, errors.New("no step has completed yet")
	}
	columns := 2
	if len(panels) > 4 {
		columns = 3
	}
	rows := (len(panels) + columns - 1) / columns
	width := vg.Length(columns*panelWidth + 2*margin)
	h := newHeader(runs, width-2*margin)
	return &Figure{
		width: width, height: vg.Length(rows*panelHeight) + h.height + margin,
		draw: func(c draw.Canvas) {
			h.draw(c, vg.Point{X: c.Min.X + margin, Y: c.Max.Y - 1.5*margin})
			drawPanels(draw.Crop(c, margin, -margin, margin, -h.height), panels, rows, columns)
		},
	}, nil
}

// panel is one plot of a figure.
type panel struct {
	title  string
	x      string // label of the x axis
	plot   *plot.Plot
	bounds bounds
}

// bounds are the minimum and maximum coordinates in a panel.
type bounds struct{ x0, x1, y0, y1 float64 }

func newPanel(title, x string, integerX, integerY bool) *panel {
	p := plot.New()
	p.X.Tick.Marker = scale{labels: 8, integers: integerX}
	p.Y.Tick.Marker = scale{labels: 5, integers: integerY}
	p.X.Label.Text = x
	p.X.Label.TextStyle = align(sans(9, false, faint), p.X.Label.TextStyle)
	for _, a := range []*plot.Axis{&p.X, &p.Y} {
		a.Tick.Label = align(sans(9, false, ink), a.Tick.Label)
		a.LineStyle.Color, a.LineStyle.Width = faint, 0.5
		a.Tick.LineStyle.Color, a.Tick.LineStyle.Width = faint, 0.5
		a.Tick.Length = 3
		a.Padding = 0
	}
	grid := plotter.NewGrid()
	for _, s := range []*draw.LineStyle{&grid.Vertical, &grid.Horizontal} {
		s.Color, s.Width = lines, 0.5
	}
	p.Add(grid)
	return &panel{title: title, x: x, plot: p, bounds: bounds{math.Inf(1), math.Inf(-1), math.Inf(1), math.Inf(-1)}}
}

// align copies alignment and rotation from an old style.
func align(s, old draw.TextStyle) draw.TextStyle {
	s.XAlign, s.YAlign, s.Rotation = old.XAlign, old.YAlign, old.Rotation
	return s
}

// line adds a curve. It ignores points that are not finite.
func (p *panel) line(points plotter.XYs, c color.Color, dashed bool) {
	points = slices.DeleteFunc(points, func(q plotter.XY) bool { return !finite(q.X) || !finite(q.Y) })
	if len(points) == 0 {
		return
	}
	for _, q := range points {
		p.cover(q.X, q.Y)
	}
	l := &plotter.Line{XYs: points, LineStyle: draw.LineStyle{Color: c, Width: 1.4}}
	if dashed {
		l.LineStyle.Dashes = []vg.Length{4, 2.5}
	}
	p.plot.Add(l)
}

// dots marks the points of a curve, unless there are too many.
func (p *panel) dots(points plotter.XYs, c color.Color) {
	points = slices.DeleteFunc(points, func(q plotter.XY) bool { return !finite(q.X) || !finite(q.Y) })
	if len(points) > 0 && len(points) <= 30 {
		p.plot.Add(&plotter.Scatter{XYs: points, GlyphStyle: draw.GlyphStyle{Color: c, Radius: 1.8, Shape: draw.CircleGlyph{}}})
	}
}

func (p *panel) cover(x, y float64) {
	b := &p.bounds
	b.x0, b.x1, b.y0, b.y1 = math.Min(b.x0, x), math.Max(b.x1, x), math.Min(b.y0, y), math.Max(b.y1, y)
}

// frame sets the ranges of the axes.
func (p *panel) frame(floorX, floorY float64) {
	b := p.bounds
	p.plot.X.Min, p.plot.X.Max = room(b.x0, b.x1, floorX)
	p.plot.Y.Min, p.plot.Y.Max = room(b.y0, b.y1, floorY)
}

// --- over epochs ---

// validation is the prefix of the names of validation metrics.
const validation = "val_"

// epochPanels returns a panel for the loss, each metric and the learning rate. Training and validation
// share a panel.
func epochPanels(runs []*observe.Run) (all []*panel) {
	for _, name := range numbers(runs) {
		p := newPanel(strings.ReplaceAll(name, "_", " "), "epoch", true, false)
		for i, r := range runs {
			trained, validated := colours(i, len(runs))
			p.series(r, name, trained, len(runs) > 1)
			p.series(r, validation+name, validated, false)
		}
		p.frame(0, 0)
		all = append(all, p)
	}
	if len(all) == 0 {
		return nil
	}
	rate := newPanel("learning rate", "epoch", true, false)
	for i, r := range runs {
		points := overEpochs(r, func(e observe.Epoch) float64 { return float64(e.LR) })
		rate.line(points, hue(i), false)
		rate.dots(points, hue(i))
	}
	rate.frame(0, 0)
	return append(all, rate)
}

// colors returns the colors of run i of n. A single run has two, several runs have one each.
func colours(i, n int) (trained, validated color.Color) {
	if n == 1 {
		return hue(0), hue(1)
	}
	return hue(i), hue(i)
}

// numbers returns the names of the loss and metrics of all runs, without the validation prefix.
func numbers(runs []*observe.Run) (names []string) {
	for _, r := range runs {
		for _, name := range r.Scalars {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

func (p *panel) series(r *observe.Run, name string, c color.Color, dashed bool) {
	points := overEpochs(r, func(e observe.Epoch) float64 { return value(e, name) })
	p.line(slices.Clone(points), c, dashed)
	p.dots(points, c)
}

func value(e observe.Epoch, name string) float64 {
	if v, ok := e.Values[name]; ok {
		return float64(v)
	}
	return math.NaN()
}

func overEpochs(r *observe.Run, of func(observe.Epoch) float64) (points plotter.XYs) {
	for _, e := range r.Epochs {
		points = append(points, plotter.XY{X: float64(e.Number), Y: of(e)})
	}
	return points
}

// --- over time ---

// hasCurve reports whether a run has something to draw over time.
func hasCurve(r *observe.Run) bool { return r.Steps != nil && len(r.Steps.At) > 1 }

// timePanels returns the panels for throughput and number of nodes.
func timePanels(runs []*observe.Run) []*panel {
	longest := 0.0
	for _, r := range runs {
		if hasCurve(r) {
			longest = max(longest, slices.Max(r.Steps.At))
		}
	}
	unit, word := timeUnit(longest)
	rate := newPanel("samples per second", word, false, false)
	world := newPanel("nodes", word, false, true)
	for i, r := range runs {
		if hasCurve(r) {
			rate.line(throughput(r.Steps, unit), hue(i), false)
			world.line(nodes(r.Steps, unit), hue(i), false)
		}
	}
	for _, p := range []*panel{rate, world} {
		p.cover(0, 0)
		p.frame(0, 0)
		p.plot.X.Max = p.bounds.x1
	}
	world.plot.Y.Max = math.Max(world.bounds.y1, 1) * 1.15
	for _, r := range runs {
		world.marks(r, unit)
		rate.faults(r, unit)
	}
	return []*panel{rate, world}
}

// timeUnit returns the unit in which a time in seconds is shown.
func timeUnit(t float64) (seconds float64, word string) {
	switch {
	case t < 180:
		return 1, "seconds"
	case t < 3*3600:
		return 60, "minutes"
	}
	return 3600, "hours"
}

// Throughput is averaged over intervals with this many points on average, and at most this many intervals.
const (
	pointsPerInterval = 8
	maxIntervals      = 80
)

// throughput returns the samples per second of each interval, as a step function. Time between steps, such as evaluation, is
// excluded.
func throughput(s *observe.Steps, unit float64) (points plotter.XYs) {
	n := max(1, min(maxIntervals, len(s.At)/pointsPerInterval))
	begin := slices.Min(s.At)
	width := (slices.Max(s.At) - begin) / float64(n)
	counts, times := make([]float64, n), make([]float64, n) // of points, and the time that each sample took in them
	for i, at := range s.At {
		if j := min(n-1, int((at-begin)/max(width, 1e-9))); s.Rate[i] > 0 {
			counts[j]++
			times[j] += 1 / s.Rate[i]
		}
	}
	for i, count := range counts {
		rate := 0.0
		if count > 0 {
			rate = count / times[i]
		}
		for _, edge := range []int{i, i + 1} {
			points = append(points, plotter.XY{X: (begin + float64(edge)*width) / unit, Y: rate})
		}
	}
	return points
}

// nodes returns the number of nodes, as a step function.
func nodes(s *observe.Steps, unit float64) (points plotter.XYs) {
	for i, n := range s.World {
		at, world := s.At[i]/unit, float64(n)
		switch last := len(points) - 1; {
		case i == 0:
			points = append(points, plotter.XY{X: 0, Y: world})
		case points[last].Y != world:
			points = append(points, plotter.XY{X: at, Y: points[last].Y}, plotter.XY{X: at, Y: world})
		}
	}
	end := plotter.XY{X: s.At[len(s.At)-1] / unit, Y: points[len(points)-1].Y}
	return append(points, end)
}

// glyphs of the marks.
var glyphs = map[report.EventKind]draw.GlyphStyle{
	report.EventLost:   {Color: red, Radius: 3.5, Shape: cross{}},
	report.EventJoined: {Color: green, Radius: 3.5, Shape: draw.PyramidGlyph{}},
	report.EventLeft:   {Color: faint, Radius: 3.5, Shape: draw.BoxGlyph{}},
}

// cross is draw.CrossGlyph with thicker lines.
type cross struct{}

// DrawGlyph implements draw.GlyphDrawer.
func (cross) DrawGlyph(c *draw.Canvas, s draw.GlyphStyle, at vg.Point) {
	style, r := draw.LineStyle{Color: s.Color, Width: 1.6}, s.Radius*0.8
	c.StrokeLine2(style, at.X-r, at.Y-r, at.X+r, at.Y+r)
	c.StrokeLine2(style, at.X-r, at.Y+r, at.X+r, at.Y-r)
}

// marks draws membership changes, at the resulting number of nodes.
func (p *panel) marks(r *observe.Run, unit float64) {
	p.faults(r, unit)
	for _, e := range r.Events {
		glyph, drawn := glyphs[report.EventKind(e.Kind)]
		if y := float64(worldAt(r.Steps, e.At)); drawn && y > 0 {
			p.plot.Add(&plotter.Scatter{XYs: plotter.XYs{{X: e.At / unit, Y: y}}, GlyphStyle: glyph})
		}
	}
}

// worldAt returns the number of nodes of the first step at or after a time, 0 if there is none.
func worldAt(s *observe.Steps, t float64) int {
	if s == nil {
		return 0
	}
	i, _ := slices.BinarySearch(s.At, t)
	if i == len(s.At) {
		return 0
	}
	return s.World[i]
}

// faults draws a vertical line where a node was lost.
func (p *panel) faults(r *observe.Run, unit float64) {
	for _, e := range r.Events {
		if x := e.At / unit; e.Kind == string(report.EventLost) && x <= p.plot.X.Max {
			p.plot.Add(&plotter.Line{
				XYs:       plotter.XYs{{X: x, Y: p.plot.Y.Min}, {X: x, Y: p.plot.Y.Max}},
				LineStyle: draw.LineStyle{Color: red, Width: 0.6, Dashes: []vg.Length{2, 2}},
			})
		}
	}
}

// --- the page ---

// drawPanels draws the panels with their titles in aligned rows.
func drawPanels(c draw.Canvas, panels []*panel, rows, columns int) {
	grid := make([][]*plot.Plot, rows)
	for i := range grid {
		grid[i] = make([]*plot.Plot, columns)
		for j := range grid[i] {
			if k := i*columns + j; k < len(panels) {
				grid[i][j] = panels[k].plot
			}
		}
	}
	const title = 20
	tiles := draw.Tiles{Rows: rows, Cols: columns, PadX: 18, PadY: title + 6, PadTop: title}
	for i, row := range plot.Align(grid, tiles, c) {
		for j, cell := range row {
			if grid[i][j] == nil {
				continue
			}
			p := panels[i*columns+j]
			data := p.plot.DataCanvas(cell)
			p.plot.Draw(cell)
			write(c, sans(10.5, true, ink), draw.XLeft, data.Min.X, data.Max.Y+13, p.title)
		}
	}
}

// entry is an entry of the legend.
type entry struct {
	text   string
	colour color.Color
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

func newHeader(runs []*observe.Run, width vg.Length) head {
	name := ""
	if len(runs) == 1 {
		name = runs[0].Name
	}
	return headOf(name, legend(runs), width)
}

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
	s := draw.LineStyle{Color: e.colour, Width: 1.8}
	if e.dashed {
		s.Dashes = []vg.Length{4, 2.5}
	}
	c.StrokeLine2(s, x, y, x+21, y)
}

// legend returns the legend entries for what the figure shows.
func legend(runs []*observe.Run) (all []entry) {
	validated := slices.ContainsFunc(runs, validates)
	switch {
	case len(runs) > 1:
		for i, r := range runs {
			all = append(all, entry{text: r.Name, colour: hue(i)})
		}
		if validated {
			all = append(all, entry{text: "training", colour: faint, dashed: true}, entry{text: "validation", colour: faint})
		}
	case validated:
		all = append(all, entry{text: "training", colour: hue(0)}, entry{text: "validation", colour: hue(1)})
	}
	for _, kind := range []report.EventKind{report.EventLost, report.EventJoined, report.EventLeft} {
		if slices.ContainsFunc(runs, func(r *observe.Run) bool {
			return slices.ContainsFunc(r.Events, func(e observe.Event) bool { return e.Kind == string(kind) })
		}) {
			style := glyphs[kind]
			all = append(all, entry{text: "node " + string(kind), glyph: &style})
		}
	}
	return all
}

// validates reports whether the run has validation metrics.
func validates(r *observe.Run) bool {
	return slices.ContainsFunc(r.Epochs, func(e observe.Epoch) bool {
		for name := range e.Values {
			if strings.HasPrefix(name, validation) {
				return true
			}
		}
		return false
	})
}
