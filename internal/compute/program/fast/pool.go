package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A poolGradient is the gradient of max pooling along one or two axes, with the channels last.
type poolGradient struct {
	pool      kernel.Pool
	x, source view // contiguous
	result    *tensor
}

func (g *graph) poolGradient(op *program.Op, x, source view) (_ view, ok bool) {
	pool, ok := poolOf(op.Window, x.Dims, source.Dims)
	if !ok || op.Combiner != program.Maximum {
		return g.disjointPoolGradient(op, x, source)
	}
	task := &poolGradient{pool, g.dense(x), g.dense(source), g.newTensor(program.Float32, x.Len())}
	g.addTask(task, task.result, task.x, task.source)
	g.needRoom(imageRoom, 2*4*pool.OH*pool.OW*pool.C)
	return task.result.as(x.Dims...), true
}

// poolOf returns the pooling of one image, if package kernel supports the windows.
func poolOf(window []program.Window, in, out []int) (_ kernel.Pool, ok bool) {
	var pooled []int
	for axis, win := range window {
		isCovered := 0 <= win.Low && win.Low < win.Size && (out[axis]-1)*win.Stride-win.Low < in[axis]
		if win.Dilation > 1 || win.InputDilation > 1 || !isCovered {
			return kernel.Pool{}, false
		}
		if win.Size > 1 || win.Stride > 1 || out[axis] != in[axis] {
			pooled = append(pooled, axis)
		}
	}
	if len(pooled) == 0 || pooled[len(pooled)-1] > pooled[0]+1 {
		return kernel.Pool{}, false
	}
	across := pooled[len(pooled)-1]
	win := window[across]
	p := kernel.Pool{
		H: 1, KH: 1, SH: 1, OH: 1, C: product(in[across+1:]),
		W: in[across], KW: win.Size, SW: win.Stride, Left: win.Low, OW: out[across],
	}
	if down := pooled[0]; down < across {
		win = window[down]
		p.H, p.KH, p.SH, p.Top, p.OH = in[down], win.Size, win.Stride, win.Low, out[down]
	}
	return p, p.KH*p.KW <= 1<<20 && poolCost(&p) <= maxItemCost
}

// poolCost returns the cost of one image.
func poolCost(p *kernel.Pool) kernel.Cost {
	return kernel.PassCost(p.OH*p.OW*max(p.C, 8)*p.KH*p.KW + p.H*p.W*p.C)
}

func (p *poolGradient) run(w *Workspace) error {
	w.share(p, p.result.len/(p.pool.H*p.pool.W*p.pool.C), poolCost(&p.pool))
	return nil
}

func (p *poolGradient) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	in, out := p.pool.H*p.pool.W*p.pool.C, p.pool.OH*p.pool.OW*p.pool.C
	x, source, result := w.contiguous(&p.x), w.contiguous(&p.source), w.floats(p.result)
	room := s.Room(imageRoom, 2*out)
	for image := lo; image < hi; image++ {
		p.pool.Max(x[image*in:][:in], room[:out], room[out:])
		p.pool.MaxGrad(source[image*out:][:out], room[out:], result[image*in:][:in])
	}
}

// disjointPoolGradient is the gradient of a pooling along any axes whose windows neither overlap nor have padding. The
// gradient under each tap is an element-wise function of the taps.
func (g *graph) disjointPoolGradient(op *program.Op, x, source view) (_ view, ok bool) {
	taps := 1
	for _, win := range op.Window {
		taps = min(taps*win.Size, maxTaps+1)
		isDilated := win.Dilation > 1 || win.InputDilation > 1
		if taps > maxTaps || win.Stride < win.Size || win.Low != 0 || win.High > 0 || isDilated {
			return view{}, false
		}
	}
	under := func(v view, tap int) view { return tapOf(v, op.Window, source.Dims, tap) }
	logic := func(code program.Code, args ...view) view { return g.elementwise(code, program.Bool, args...) }
	best := under(x, 0)
	for tap := 1; tap < taps; tap++ {
		best = g.elementwise(op.Combiner, program.Float32, best, under(x, tap))
	}
	all, zero := view{layout: strided.RowMajor(x.Dims...)}, g.full(nil, 0)
	pieces := []piece{{zero.repeated(x.Dims), all.layout}}
	source = g.combineWithIdentity(program.Add, source)
	for tap := range taps {
		element := under(x, tap)
		isBest := logic(program.Or, logic(program.Equal, element, best), logic(program.NotEqual, element, element))
		gradient := g.elementwise(program.Select, program.Float32, isBest, source, zero.repeated(source.Dims))
		source = g.elementwise(program.Select, program.Float32, isBest, zero.repeated(source.Dims), source)
		pieces = append(pieces, piece{gradient, under(all, tap).layout})
	}
	return g.assemble(x.shape(), pieces), true
}
