package chart

import (
	"cmp"
	"errors"
	"fmt"
	"image/color"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/node/journal"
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
// color each. It fails if no run has completed a step. The runs are drawn as [observe.Run.Shown] returns them.
func Curves(runs []*observe.Run) (*Figure, error) {
	runs = slices.Clone(runs)
	for i, r := range runs {
		runs[i] = new(r.Shown())
	}
	names, omitted := drawnScalars(runs)
	panels := epochPanels(runs, names)
	if slices.ContainsFunc(runs, hasCurve) {
		panels = append(panels, timePanels(runs)...)
	}
	if len(panels) == 0 {
		return nil, errors.New("no step has completed yet")
	}
	columns := 2
	if len(panels) > 4 {
		columns = 3
	}
	name := ""
	if len(runs) == 1 {
		name = runs[0].Name
	}
	entries := legendEntries(runs)
	if omitted > 0 {
		entries = append(entries, entry{text: fmt.Sprintf("%d more values: see dlnode history", omitted)})
	}
	return page(name, entries, panels, columns, panelWidth, panelHeight), nil
}

// --- over epochs ---

// validation is the prefix of the names of validation metrics.
const validation = "val_"

// epochPanels returns a panel for each named scalar and the learning rate. Training and validation
// share a panel.
func epochPanels(runs []*observe.Run, names []string) (all []*panel) {
	tokens := !slices.ContainsFunc(runs, func(r *observe.Run) bool { return !r.Tokens })
	for _, name := range names {
		p := newEpochPanel(strings.ReplaceAll(journal.Label(name, tokens), "_", " "), runs)
		for i, r := range runs {
			trained, validated := colours(i, len(runs))
			p.curve(overEpochs(r, valueNamed(name)), trained, len(runs) > 1)
			p.curve(validationCurve(r, validation+name), validated, false)
		}
		p.frame(0)
		all = append(all, p)
	}
	if !slices.ContainsFunc(runs, func(r *observe.Run) bool { return len(r.Epochs) > 0 }) || len(all) == 0 {
		return all
	}
	rate := newEpochPanel("learning rate", runs)
	for i, r := range runs {
		rate.curve(overEpochs(r, func(e observe.Epoch) float64 { return float64(e.LR) }), hue(i), false)
	}
	rate.frame(0)
	return append(all, rate)
}

// colours returns the colors of run i of n. A single run has two, several runs have one each.
func colours(i, n int) (trained, validated color.Color) {
	if n == 1 {
		return hue(0), hue(1)
	}
	return hue(i), hue(i)
}

// maxScalars bounds the size of a figure, and so the memory for its pixels. The live page has the same limit.
const maxScalars = 21

// drawnScalars returns the names of the losses and metrics that get a panel, and the number of the others. The elements
// of logs with several values come last.
func drawnScalars(runs []*observe.Run) (names []string, omitted int) {
	var elements []string
	seen := map[string]bool{}
	for _, r := range runs {
		for _, name := range r.Scalars {
			switch {
			case seen[name]:
			case legend.IsElement(name):
				elements = append(elements, name)
			default:
				names = append(names, name)
			}
			seen[name] = true
		}
	}
	names = append(names, elements...)
	drawn := min(len(names), maxScalars)
	return names[:drawn], len(names) - drawn
}

// valueNamed returns a function that gives the loss or a metric of an epoch, NaN if it is missing.
func valueNamed(name string) func(observe.Epoch) float64 {
	return func(e observe.Epoch) float64 {
		if v, ok := e.Values[name]; ok {
			return float64(v)
		}
		return math.NaN()
	}
}

func overEpochs(r *observe.Run, of func(observe.Epoch) float64) (points []point) {
	earlier := cmp.Or(r.Periods, &observe.Periods{}).Earlier
	for _, e := range r.Epochs {
		points = append(points, point{X: float64(earlier + e.Number), Y: of(e)})
	}
	return points
}

// validationCurve returns the curve of a validation result. It starts with that of the base, if there is one.
func validationCurve(r *observe.Run, name string) (points []point) {
	if r.Periods != nil {
		return overPeriods(r, name)
	}
	if v, ok := r.Base[name]; ok {
		points = append(points, point{X: float64(r.Legend.InitialEpoch), Y: float64(v)})
	}
	return append(points, overEpochs(r, valueNamed(name))...)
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
		p.cover(point{})
	}
	rate.y.min, rate.y.max = room(0, rate.y.max, 0)
	world.y.max = max(world.y.max, 1) * 1.15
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

// throughput returns the samples per second of each interval, as a step function.
func throughput(s *observe.Steps, unit float64) (points []point) {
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
			points = append(points, point{X: (begin + float64(edge)*width) / unit, Y: rate})
		}
	}
	return points
}

// nodes returns the number of nodes, as a step function.
func nodes(s *observe.Steps, unit float64) (points []point) {
	for i, n := range s.World {
		at, world := s.At[i]/unit, float64(n)
		switch last := len(points) - 1; {
		case i == 0:
			points = append(points, point{X: 0, Y: world})
		case points[last].Y != world:
			points = append(points, point{X: at, Y: points[last].Y}, point{X: at, Y: world})
		}
	}
	end := point{X: s.At[len(s.At)-1] / unit, Y: points[len(points)-1].Y}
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
			p.mark(point{e.At / unit, y}, glyph)
		}
	}
}

// worldAt returns the number of nodes of the first step at or after a time, 0 if there is none.
func worldAt(s *observe.Steps, t float64) int {
	if s != nil {
		if i, _ := slices.BinarySearch(s.At, t); i < len(s.At) {
			return s.World[i]
		}
	}
	return 0
}

// faults draws a vertical line where a node was lost.
func (p *panel) faults(r *observe.Run, unit float64) {
	for _, e := range r.Events {
		if x := e.At / unit; e.Kind == string(report.EventLost) && x <= p.x.max {
			p.stroke(draw.LineStyle{Color: red, Width: 0.6, Dashes: []vg.Length{2, 2}}, point{x, p.y.min}, point{x, p.y.max})
		}
	}
}

// legendEntries returns the legend entries for what the figure shows.
func legendEntries(runs []*observe.Run) (all []entry) {
	validated, scores := slices.ContainsFunc(runs, validates), "validation"
	if allHavePeriods(runs) {
		scores = "progressive validation: each period was scored before it was learned"
	}
	switch {
	case len(runs) > 1:
		for i, r := range runs {
			all = append(all, entry{text: r.Name, colour: hue(i)})
		}
		if validated {
			all = append(all, entry{text: "training", colour: faint, dashed: true}, entry{text: scores, colour: faint})
		}
	case validated:
		all = append(all, entry{text: "training", colour: hue(0)}, entry{text: scores, colour: hue(1)})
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
	return r.Periods != nil || slices.ContainsFunc(r.Epochs, func(e observe.Epoch) bool {
		for name := range e.Values {
			if strings.HasPrefix(name, validation) {
				return true
			}
		}
		return false
	})
}
