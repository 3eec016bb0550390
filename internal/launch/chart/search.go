package chart

import (
	"cmp"
	"errors"
	"fmt"
	"image/color"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"gonum.org/v1/plot/vg/draw"

	"github.com/dlnode/dlnode/tune"
)

// SaveSearch writes the plots of a search to a directory and returns their paths: trials.svg with the scores and the learning
// curves, parameters.svg with the effect of each parameter, and parallel.svg with parallel coordinates. Plots that need more
// results are skipped. The order of the results does not matter.
func SaveSearch(dir string, s *tune.Search, results []tune.Result) ([]string, error) {
	g := newSearch(s, results)
	var paths []string
	var errs error
	for _, one := range []struct {
		name string
		draw func() *Figure
	}{{"trials.svg", g.trials}, {"parameters.svg", g.parameters}, {"parallel.svg", g.parallel}} {
		if p := one.draw(); p != nil {
			path := filepath.Join(dir, one.name)
			paths, errs = append(paths, path), errors.Join(errs, p.Save(path))
		}
	}
	return paths, errs
}

// search holds the data of the plots of a search.
type search struct {
	*tune.Search
	all    []tune.Result // by trial
	scored []tune.Result // those that have a score, the best first
	worst  float64       // worse scores are drawn at the edge
	title  string
}

func newSearch(s *tune.Search, results []tune.Result) *search {
	g := &search{Search: s, all: slices.Clone(results), worst: s.Fence(results)}
	slices.SortFunc(g.all, func(a, b tune.Result) int { return a.Trial - b.Trial })
	for _, r := range g.all {
		if r.State != tune.Failed && len(r.Curve) > 0 && finite(r.Score) {
			g.scored = append(g.scored, r)
		}
	}
	slices.SortStableFunc(g.scored, func(a, b tune.Result) int {
		if s.Objective.Maximize {
			a, b = b, a
		}
		return cmp.Compare(a.Score, b.Score)
	})
	if len(g.scored) > 0 {
		best := g.scored[0]
		g.title = fmt.Sprintf("%d trials, best %s: %.4g in trial %d", len(g.all), g.word(), best.Score, best.Trial)
	}
	return g
}

// word returns the display name of the objective.
func (g *search) word() string { return strings.ReplaceAll(g.Objective.Name, "_", " ") }

// inside clips a score to the plotted range, and reports whether it was already within it.
func (g *search) inside(score float64) (float64, bool) {
	if !finite(score) || g.Objective.Better(g.worst, score) {
		return g.worst, false
	}
	return score, true
}

// bestCurves is the number of learning curves drawn.
const bestCurves = 6

// trials draws the score of each trial, the best one so far, and the learning curves of the best.
func (g *search) trials() *Figure {
	if len(g.scored) == 0 {
		return nil
	}
	entries := append(g.legend(), entry{text: "best so far", colour: hue(1)})
	return page(g.title, entries, []*panel{g.progress(), g.curves()}, 2, 420, 280)
}

// legend returns the entries for the marks of trials.
func (g *search) legend() []entry {
	entries := []entry{{text: "trial", glyph: &tried}}
	if slices.ContainsFunc(g.all, func(r tune.Result) bool { return r.State == tune.Stopped }) {
		entries = append(entries, entry{text: "stopped early", glyph: &halted})
	}
	if slices.ContainsFunc(g.all, g.beyond) {
		entries = append(entries, entry{text: "failed or out of range", glyph: &outside})
	}
	return entries
}

// Marks of trials.
var (
	tried   = draw.GlyphStyle{Color: hue(0), Radius: 2.4, Shape: draw.CircleGlyph{}}
	halted  = draw.GlyphStyle{Color: hue(0), Radius: 2.2, Shape: draw.RingGlyph{}}
	outside = draw.GlyphStyle{Color: red, Radius: 3, Shape: cross{}}
)

func (g *search) beyond(r tune.Result) bool {
	_, ok := g.inside(r.Score)
	return r.State == tune.Failed || !ok
}

// mark returns how a trial is drawn, and at which height.
func (g *search) mark(r tune.Result) (draw.GlyphStyle, float64) {
	y, _ := g.inside(r.Score)
	switch {
	case g.beyond(r):
		return outside, g.worst
	case r.State == tune.Stopped:
		return halted, y
	}
	return tried, y
}

func (g *search) progress() *panel {
	p := newPanel(g.word()+" of each trial", "trial", true, false)
	var best []point
	for _, r := range g.all {
		if r.State == tune.Paused {
			continue
		}
		x := float64(r.Trial)
		style, y := g.mark(r)
		p.mark(point{x, y}, style)
		if style != outside && (len(best) == 0 || g.Objective.Better(y, best[len(best)-1].Y)) {
			if len(best) > 0 {
				best = append(best, point{X: x, Y: best[len(best)-1].Y})
			}
			best = append(best, point{X: x, Y: y})
		}
	}
	if len(best) > 0 {
		best = append(best, point{X: float64(g.all[len(g.all)-1].Trial), Y: best[len(best)-1].Y})
	}
	p.line(best, hue(1), false)
	p.frame(math.Inf(-1))
	return p
}

// curves draws the learning curves of the best trials, with the number of the trial at the end of each.
func (g *search) curves() *panel {
	p := newPanel("learning curves of the best trials", "epoch", true, false)
	best := g.scored[:min(bestCurves, len(g.scored))]
	var ends []end
	for i, r := range slices.Backward(best) {
		var points []point
		for e, score := range r.Curve {
			y, _ := g.inside(score)
			points = append(points, point{X: float64(e + 1), Y: y})
		}
		p.curve(points, hue(i), false)
		last := points[len(points)-1]
		ends = append(ends, end{last, fmt.Sprintf("trial %d", r.Trial), hue(i)})
	}
	epochs := p.x.visible() // none in the room for the names
	p.frame(math.Inf(-1))
	p.x.ticks = func(_, _ float64) []tick { return slices.Clone(epochs) }
	p.x.max += (p.x.max - p.x.min) * 0.17
	p.name(ends)
	return p
}

// tone maps a fraction from 0 (worst) to 1 (best) to a color, from light grey through blue to dark blue.
func tone(share float64) color.NRGBA {
	stops := []color.NRGBA{{0xd8, 0xd8, 0xd8, 0xff}, {0x9e, 0xc4, 0xdf, 0xff}, {0x00, 0x72, 0xb2, 0xff}, {0x08, 0x2a, 0x4d, 0xff}}
	at := max(0, min(1, share)) * float64(len(stops)-1)
	i := min(int(at), len(stops)-2)
	return blend(stops[i], stops[i+1], at-float64(i))
}

// blend returns the color at a fraction t of the way from a to b.
func blend(a, b color.NRGBA, t float64) color.NRGBA {
	mix := func(a, b uint8) uint8 { return uint8(math.Round(float64(a) + t*(float64(b)-float64(a)))) }
	return color.NRGBA{mix(a.R, b.R), mix(a.G, b.G), mix(a.B, b.B), 0xff}
}
