package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// winogradImages are the images of a layer that plain.Layer.Winograd describes.
type winogradImages struct {
	kernel.Winograd
	depth    plain.Axis
	x        view // contiguous
	together int  // images in one call of a kernel
}

// winograd returns y, or the gradient of w.
func (g *graph) winograd(l layer, form kernel.Winograd) view {
	images := winogradImages{form, l.Depth, g.dense(l.x), min(form.Together(), form.N)}
	if images.areCopied() {
		g.needRoom(imageRoom, 4*images.together*form.H*form.W*form.C)
	}
	const points, blockTiles = 36, 144 // of a tile; and the most in a block, besides one row of them
	g.needRoom(winogradBuffers, 4*2*points*(blockTiles+form.W)*(form.C+form.F))
	taps, channels := l.Depth.Taps, l.Plane.C
	if !l.IsFilterGrad {
		filters := g.reshape(l.other, taps, 9, channels, form.F).transposed([]int{1, 0, 2, 3})
		return g.winogradForward(images, g.dense(filters))
	}
	g.needRoom(filterRoom, 4*form.FilterLen())
	task := &winogradGradient{images, g.dense(l.other), nil, plain.WinogradParts(form)}
	task.result = g.newTensor(program.Float32, task.parts*9*form.C*form.F)
	g.addTask(task, task.result, images.x, task.y)
	sum := g.reduce(program.Add, task.result.as(task.parts, 9, taps, channels, form.F), []int{0})
	return g.dense(sum.transposed([]int{1, 0, 2, 3}))
}

func (g *graph) winogradForward(images winogradImages, filters view) view {
	transformed := g.newTensor(program.Float32, images.FilterLen())
	g.addTask(&winogradFilter{images.Winograd, filters, transformed}, transformed, filters)
	result := g.newTensor(program.Float32, images.N*images.OH*images.OW*images.F)
	g.addTask(&winogradForward{images, transformed, result}, result, images.x, transformed.as(transformed.len))
	return result.as(result.len)
}

// areCopied reports whether the images differ from the planes of x.
func (m *winogradImages) areCopied() bool {
	d := m.depth
	return d.Taps > 1 || d.In != d.Out || d.Stride > 1 || d.Low != 0
}

// read returns the convolution of images lo to hi, and their elements.
func (m *winogradImages) read(w *Workspace, s *kernel.Scratch, lo, hi int) (kernel.Winograd, []float32) {
	part, x, size := kernel.Winograd{Conv: m.Conv, N: hi - lo}, w.contiguous(&m.x), m.H*m.W*m.C
	if !m.areCopied() {
		return part, x[lo*size : hi*size]
	}
	d, images := m.depth, s.Room(imageRoom, (hi-lo)*size)
	pixels, channels := m.H*m.W, m.C/d.Taps
	for i := lo; i < hi; i++ {
		for tap := range d.Taps {
			dst := images[(i-lo)*size+tap*channels:]
			if z := i%d.Out*d.Stride + tap*d.Dilation - d.Low; 0 <= z && z < d.In {
				kernel.CopyRows(dst, x[(i/d.Out*d.In+z)*pixels*channels:], pixels, channels, m.C, channels)
				continue
			}
			for pixel := range pixels {
				clear(dst[pixel*m.C:][:channels])
			}
		}
	}
	return part, images
}

// A winogradFilter transforms the filters for the forward pass.
type winogradFilter struct {
	kernel.Winograd
	filters view // contiguous
	result  *tensor
}

func (f *winogradFilter) run(w *Workspace) error {
	w.shareKernels(f, 1)
	return nil
}

func (f *winogradFilter) compute(w *Workspace, s *kernel.Scratch, _, _ int) {
	f.Filter(s, w.floats(f.result), w.contiguous(&f.filters))
}

// A winogradForward computes y. Its items are the images.
type winogradForward struct {
	winogradImages
	filters, result *tensor
}

func (f *winogradForward) run(w *Workspace) error {
	switch {
	case f.N < f.together*w.threads(kernel.Cost(f.N)*f.Cost()):
		w.shareKernels(f, f.N)
	case f.together > 1:
		w.shareCoarsely(f, f.N, f.Cost())
	default:
		w.share(f, f.N, f.Cost())
	}
	return nil
}

func (f *winogradForward) compute(w *Workspace, s *kernel.Scratch, first, end int) {
	size := f.OH * f.OW * f.F
	for lo := first; lo < end && !w.stopped(); lo += f.together {
		hi := min(lo+f.together, end)
		part, x := f.read(w, s, lo, hi)
		part.Forward(s, x, w.floats(f.filters), nil, false, w.floats(f.result)[lo*size:hi*size])
	}
}

// A winogradGradient computes the gradient of w for each part of the images. Its items are the parts.
type winogradGradient struct {
	winogradImages
	y      view // contiguous
	result *tensor
	parts  int
}

func (g *winogradGradient) run(w *Workspace) error {
	if 2*g.parts <= w.threads(kernel.Cost(g.N)*g.Cost()) {
		w.shareKernels(g, g.parts)
	} else {
		w.share(g, g.parts, kernel.Cost(g.N/g.parts)*g.Cost())
	}
	return nil
}

func (g *winogradGradient) compute(w *Workspace, s *kernel.Scratch, firstPart, endPart int) {
	y, transformed := w.contiguous(&g.y), s.Room(filterRoom, g.FilterLen())
	size, filters := g.OH*g.OW*g.F, 9*g.C*g.F
	for i := firstPart; i < endPart; i++ {
		first, end := i*g.N/g.parts, (i+1)*g.N/g.parts
		for lo := first; lo < end && !w.stopped(); lo += g.together {
			hi := min(lo+g.together, end)
			part, x := g.read(w, s, lo, hi)
			part.WeightGrad(s, x, y[lo*size:hi*size], transformed, lo > first)
		}
		g.FilterGrad(s, w.floats(g.result)[i*filters:][:filters], transformed)
	}
}
