package chart

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/dlnode/dlnode/tune"
)

// maxPanels is the maximum number of parameters in a figure; the least important are omitted.
const maxPanels = 12

// parameters plots the scores against each parameter, the most important first, together with its marginal effect.
func (g *search) parameters() *Figure {
	effects := g.Effects(g.all)
	if len(effects) == 0 || len(g.scored) == 0 {
		return nil
	}
	var panels []*panel
	for _, e := range effects[:min(maxPanels, len(effects))] {
		panels = append(panels, g.effect(e))
	}
	entries := append(g.legend(), entry{text: "expected " + g.word() + ", averaged over the other parameters", colour: hue(1)})
	return page("Effect and importance of each parameter", entries, panels, 3, panelWidth, panelHeight)
}

func (g *search) effect(e tune.Effect) *panel {
	at := g.axisOf(e.Param)
	p := newPanel(fmt.Sprintf("%s: %.0f %%", fit(sans(10, true, ink), at.title, 0.8*panelWidth), 100*e.Importance), "", false, false)
	seen := map[float64]int{}
	for _, r := range g.all {
		if x, ok := r.Values[at.Name]; ok && r.State != tune.Paused {
			style, y := g.mark(r)
			style.Radius *= 0.8
			where := at.place(x)
			if at.few() { // jitter by multiples of the golden ratio, which spread evenly
				_, part := math.Modf(float64(seen[x]) * math.Phi)
				where += 0.6 * (part - 0.5)
				seen[x]++
			}
			p.mark(point{where, y}, style)
		}
	}
	var points []point
	for i, x := range e.Values {
		points = append(points, point{X: at.place(x), Y: e.Scores[i]})
	}
	if at.Kind == tune.Choice && !at.Ordered { // no line between categories
		for _, b := range points {
			p.line([]point{{X: b.X - 0.3, Y: b.Y}, {X: b.X + 0.3, Y: b.Y}}, hue(1), false)
		}
	} else {
		p.curve(points, hue(1), false)
	}
	p.frame(math.Inf(-1))
	p.x = dimension{at.low, at.high, func(_, _ float64) []tick { return at.ticks(7) }}
	return p
}

// paramAxis places the values of a parameter on an axis: on a log scale if the parameter has one, and evenly spaced if it has
// few values.
type paramAxis struct {
	*tune.Param
	title     string
	low, high float64
}

// fewValues is the maximum number of values that are evenly spaced.
const fewValues = 8

// axisOf returns the axis of the parameter with a name.
func (g *search) axisOf(name string) paramAxis {
	i := slices.IndexFunc(g.Params, func(p tune.Param) bool { return p.Name == name })
	a := paramAxis{Param: &g.Params[i], title: g.ShortNames()[i]}
	if a.few() {
		a.low, a.high = -0.5, float64(a.Levels())-0.5
		return a
	}
	low, high := a.place(a.Min), a.place(a.Max)
	room := (high - low) * 0.04
	a.low, a.high = low-room, high+room
	return a
}

func (a paramAxis) few() bool {
	n := a.Levels()
	return n > 0 && (n <= fewValues || a.Kind == tune.Choice)
}

// place returns where a value is on the axis.
func (a paramAxis) place(x float64) float64 {
	switch {
	case a.Kind == tune.Choice:
		return x
	case a.few() && a.Log && a.Step > 0:
		return math.Round(math.Log(x/a.Min) / math.Log(a.Step))
	case a.few():
		return (x - a.Min) / cmp.Or(a.Step, 1)
	case a.Log:
		return math.Log10(x)
	}
	return x
}

// ticks returns at most about n ticks.
func (a paramAxis) ticks(n int) (ticks []tick) {
	if !a.few() {
		if !a.Log {
			return scale{labels: n, integers: a.Kind == tune.Integer}.Ticks(a.Min, a.Max)
		}
		return logTicks(a.Min, a.Max)
	}
	levels := a.Levels()
	every := (levels + n - 1) / n
	for i := 0; i < levels; i += every {
		x := float64(i)
		switch {
		case a.Kind == tune.Choice:
		case a.Log && a.Step > 0:
			x = a.Min * math.Pow(a.Step, x)
		default:
			x = a.Min + x*cmp.Or(a.Step, 1)
		}
		ticks = append(ticks, tick{Value: float64(i), Label: fit(sans(9, false, ink), a.label(x), vg.Length(panelWidth-50)/vg.Length(min(levels, n)))})
	}
	return ticks
}

func (a paramAxis) label(x float64) string {
	if a.Kind == tune.Choice {
		return a.Text(x)
	}
	return short(x)
}

// short writes a number with few digits.
func short(x float64) string { return fmt.Sprintf("%.4g", x) }

// logTicks returns labels at powers of ten, or at 1, 2, 5 and so on if there are few of them.
func logTicks(low, high float64) (ticks []tick) {
	first, last := math.Floor(math.Log10(low)), math.Ceil(math.Log10(high))
	parts := []float64{1}
	if math.Log10(high/low) < 2.5 {
		parts = []float64{1, 2, 5}
	}
	for e := first; e <= last; e++ {
		for _, m := range parts {
			if x := m * math.Pow(10, e); x >= low*0.999 && x <= high*1.001 {
				ticks = append(ticks, tick{Value: math.Log10(x), Label: short(x)})
			}
		}
	}
	return ticks
}

// parallel draws a parallel coordinates plot: a line for each trial, with an axis for each parameter and one for the score.
func (g *search) parallel() *Figure {
	if len(g.scored) < 2 || len(g.Params) == 0 {
		return nil
	}
	var params []paramAxis
	for _, p := range g.Params {
		params = append(params, g.axisOf(p.Name))
	}
	if effects := g.Effects(g.all); len(params) > maxPanels && len(effects) > 0 {
		params = nil
		for _, e := range effects[:maxPanels] {
			params = append(params, g.axisOf(e.Param))
		}
	}
	width := vg.Length(max(560, 130*(len(params)+1)))
	h := headOf(g.title, []entry{{text: "best", colour: hue(1)}, {text: "good", colour: tone(1)}, {text: "bad", colour: tone(0.15)}}, width-2*margin)
	return &Figure{width: width, height: 340 + h.height, draw: func(c draw.Canvas) {
		h.draw(c, vg.Point{X: c.Min.X + margin, Y: c.Max.Y - 1.5*margin})
		g.drawParallel(draw.Crop(c, besideAxes, -75, 34, -h.height-30), params)
	}}
}

// besideAxes is the width on the left of the first axis.
const besideAxes = 60

// drawParallel draws the axes in a canvas from its left to its right end.
func (g *search) drawParallel(c draw.Canvas, params []paramAxis) {
	apart := (c.Max.X - c.Min.X) / vg.Length(len(params))
	height := func(share float64) vg.Length { return c.Min.Y + (c.Max.Y-c.Min.Y)*vg.Length(share) }
	best, _ := g.inside(g.scored[0].Score)
	share := func(score float64) float64 { // of the way from the worst to the best
		y, _ := g.inside(score)
		if best == g.worst {
			return 1
		}
		return (y - g.worst) / (best - g.worst)
	}
	for k, r := range slices.Backward(g.scored) {
		rank := float64(k) / float64(len(g.scored)) // even shades, however the scores are spread
		style := draw.LineStyle{Color: tone(1 - rank), Width: 0.9}
		if k == 0 {
			style = draw.LineStyle{Color: hue(1), Width: 2.2}
		}
		var path []vg.Point
		for i := range params {
			at := &params[i]
			y := c.Min.Y - 16 // below the axis: the trial doesn't have the parameter
			if x, ok := r.Values[at.Name]; ok {
				y = height((at.place(x) - at.low) / (at.high - at.low))
			}
			path = append(path, vg.Point{X: c.Min.X + vg.Length(i)*apart, Y: y})
		}
		c.StrokeLines(style, append(path, vg.Point{X: c.Max.X, Y: height(share(r.Score))}))
	}
	for i := range params {
		parallelAxis(c, &params[i], c.Min.X+vg.Length(i)*apart, apart, i%2 == 1)
	}
	c.StrokeLine2(axisStyle, c.Max.X, c.Min.Y, c.Max.X, c.Max.Y)
	write(c, sans(9.5, true, ink), draw.XCenter, c.Max.X, c.Max.Y+12, g.word())
	low, high := min(best, g.worst), max(best, g.worst)
	for _, t := range (scale{labels: 6}).Ticks(low, high) {
		y := height(share(t.Value))
		c.StrokeLine2(axisStyle, c.Max.X, y, c.Max.X+3, y)
		write(c, sans(9, false, ink), draw.XLeft, c.Max.X+6, y, t.Label)
	}
}

var axisStyle = draw.LineStyle{Color: faint, Width: 0.8}

// parallelAxis draws the axis of a parameter with its values. Adjacent titles are staggered.
func parallelAxis(c draw.Canvas, at *paramAxis, x, apart vg.Length, upper bool) {
	c.StrokeLine2(axisStyle, x, c.Min.Y, x, c.Max.Y)
	top := c.Max.Y + 12
	if upper {
		top += 13
	}
	name := sans(9.5, true, ink)
	if x > c.Min.X {
		write(c, name, draw.XCenter, x, top, fit(name, at.title, 2*apart-12))
	} else { // the figure ends on its left
		write(c, name, draw.XLeft, x-besideAxes+margin, top, fit(name, at.title, apart+besideAxes-2*margin))
	}
	text := sans(9, false, ink)
	for _, t := range at.ticks(8) {
		y := c.Min.Y + (c.Max.Y-c.Min.Y)*vg.Length((t.Value-at.low)/(at.high-at.low))
		c.StrokeLine2(axisStyle, x-3, y, x, y)
		label := fit(text, t.Label, apart/2)
		rectangle(c, vg.Rectangle{Min: vg.Point{X: x - 7 - text.Width(label), Y: y - 5}, Max: vg.Point{X: x - 4, Y: y + 5}}, paper)
		write(c, text, draw.XRight, x-5, y, label)
	}
	if len(at.When) > 0 {
		write(c, sans(8.5, false, faint), draw.XRight, x-5, c.Min.Y-16, "absent")
	}
}
