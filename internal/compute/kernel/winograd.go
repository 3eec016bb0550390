package kernel

// Winograd is a convolution of N samples with a 3×3 window and stride 1, by Winograd's minimal filtering F(4×4, 3×3) (Lavin and Gray 2016).
// A tile of 4×4 outputs takes 36 multiplications for each channel and filter, where [Conv] takes 144:
//
//	x, tiles of 6×6 ──Bᵀ·B──► v [36, tiles, C] ─┐
//	                                            ├─ 36 products ─► m [36, tiles, F] ──Aᵀ·A──► y, tiles of 4×4
//	w [3, 3, C, F]  ──G·Gᵀ──► u [36, C, F] ─────┘
//
// The backward pass is the transpose of each step. Transforms from an image run vertically first, and those to an image horizontally
// first. Products are chains as in [GemmNN]; that of du runs over the tiles of all samples in order. So the results are as independent of
// the processor, the threads and N as those of Conv, but their bits differ from them. Rounding errors, and values that are not finite,
// spread over a tile: an output whose window has only zeros need not be 0.
type Winograd struct {
	Conv
	N int
}

const (
	tileSide = 4  // outputs
	points   = 36 // of a tile
)

// SuitsWinograd reports whether [Winograd] supports the convolution and is faster. It decides the bits of a model, so it depends on the
// shape alone, and changes only with the numerics version.
func (g Conv) SuitsWinograd() bool {
	plain3x3 := g.KH == 3 && g.KW == 3 && g.SH == 1 && g.SW == 1 && g.DH <= 1 && g.DW <= 1 && g.Groups <= 1
	if !plain3x3 || g.C%16 != 0 || g.F%16 != 0 {
		return false
	}
	pixels, weights := g.OH*g.OW, g.C*g.F
	down, across := Winograd{Conv: g}.tiles()
	return weights >= 16*32 && // otherwise the transforms of the images take longer than the products
		weights <= min(1024*pixels, 1<<17) && // or those of the weights
		pixels >= 64 && 2*pixels >= down*across*tileSide*tileSide
}

// tiles returns the numbers of tiles of a sample.
func (g Winograd) tiles() (down, across int) {
	return (g.OH + tileSide - 1) / tileSide, (g.OW + tileSide - 1) / tileSide
}

// Tiles returns the number of tiles of a sample.
func (g Winograd) Tiles() int {
	down, across := g.tiles()
	return down * across
}

// blockTiles is about how many tiles are transformed and multiplied at a time: enough to pay for reading u, and few enough for the caches.
func (g Winograd) blockTiles() int { return min(max(g.C+g.F, 96)*3/8, 144) }

// Together returns how many samples a layer should pass to one call.
func (g Winograd) Together() int { return max(1, g.blockTiles()/g.Tiles()) }

// Cost is that of a sample: forwards, or for one of its gradients.
func (g Winograd) Cost() Cost {
	return ProductCost(points*g.Tiles(), g.C, g.F) + PassCost(points*g.Tiles()*(g.C+g.F))
}

// apart returns the distance between the 36 matrices of n elements: an odd number of cache lines, so that they don't evict each other.
func apart(n int) int { return (n+15)&^15 | 16 }

// FilterLen returns the length of u and du.
func (g Winograd) FilterLen() int { return points * apart(g.C*g.F) }

// Filter computes u for Forward from the weights.
func (g Winograd) Filter(s *Scratch, u, w []float32) { filterPass{g, u, w}.run(s, filterPass.forward) }

// TransposedFilter computes u for InputGrad: each of its matrices is [F, C].
func (g Winograd) TransposedFilter(s *Scratch, u, w []float32) {
	turned := grow(&s.parts, len(w))
	Share(s, s.Dynamic(PassCost(len(w))), 9, filterPass{g, turned, w}, func(g filterPass, _ *Scratch, lo, hi int) {
		for tap, n := lo, g.C*g.F; tap < hi; tap++ {
			packTransposed(g.u[tap*n:], g.w[tap*n:], g.F, g.C, g.F)
		}
	})
	g.Filter(s, u, turned)
}

// FilterGrad computes the gradient of the weights from du.
func (g Winograd) FilterGrad(s *Scratch, dw, du []float32) {
	filterPass{g, du, dw}.run(s, filterPass.backward)
}

// filterPass is a transform between w and u. Its methods compute n elements of each matrix, through between [6, 3, n].
type filterPass struct {
	Winograd
	u, w []float32
}

func (g filterPass) run(s *Scratch, do func(g filterPass, between []float32, at, n int)) {
	same("Winograd: weights", len(g.w), 9*g.C*g.F)
	same("Winograd: transformed weights", len(g.u), g.FilterLen())
	type loop struct {
		filterPass
		do func(filterPass, []float32, int, int)
	}
	ShareLines(s, s.Dynamic(PassCost(len(g.u))), g.C*g.F, loop{g, do}, func(l loop, s *Scratch, lo, hi int) {
		const some = 240 // which keeps between in the L1 cache
		for ; lo < hi; lo += some {
			l.do(l.filterPass, grow(&s.tiles.between, 18*some), lo, min(some, hi-lo))
		}
	})
}

func (g filterPass) forward(between []float32, at, n int) {
	tap, point := g.C*g.F, apart(g.C*g.F)
	transformAll(tapsKernel.run, strided{between, 3 * n, n}, strided{g.w[at:], 3 * tap, tap}, n, 3)
	transformAll(tapsKernel.run, strided{g.u[at:], point, 6 * point}, strided{between, n, 3 * n}, n, 6)
}

func (g filterPass) backward(between []float32, at, n int) {
	tap, point := g.C*g.F, apart(g.C*g.F)
	transformAll(tapsGradKernel.run, strided{between, n, 3 * n}, strided{g.u[at:], point, 6 * point}, n, 6)
	transformAll(tapsGradKernel.run, strided{g.w[at:], 3 * tap, tap}, strided{between, 3 * n, n}, n, 3)
}

// Forward computes y from u, with an optional bias and relu.
func (g Winograd) Forward(s *Scratch, x, u, bias []float32, relu bool, y []float32) {
	in, out := g.images("Winograd.Forward", x, y)
	out.end = epilogue{bias, relu}
	g.convolve(s, in, inputKernel.run, u, out, outputKernel.run)
}

// InputGrad computes the gradient at x, from the u of TransposedFilter.
func (g Winograd) InputGrad(s *Scratch, dy, u, dx []float32) {
	in, out := g.images("Winograd.InputGrad", dx, dy)
	g.convolve(s, out, outputGradKernel.run, u, in, inputGradKernel.run)
}

// convolve transforms the tiles of some images, multiplies them by u, and transforms the products to other images.
func (g Winograd) convolve(s *Scratch, from tiledImages, into transform, u []float32, to tiledImages, back transform) {
	same("Winograd: transformed weights", len(u), g.FilterLen())
	type products struct {
		v, m tileBlock
		u    []float32
	}
	g.eachBlock(s, from, to, func(v, m tileBlock) {
		v.fill(s, into)
		Share(s, s.Dynamic(v.productCost(m)), points, products{v, m, u}, func(p products, s *Scratch, lo, hi int) {
			for i := lo; i < hi; i++ {
				GemmNN(s, p.v.count(), p.m.c, p.v.c, p.v.point(i), p.u[i*apart(p.v.c*p.m.c):], p.m.point(i), false)
			}
		})
		m.drain(s, back)
	})
}

// WeightGrad computes du, or adds to it if accumulate.
func (g Winograd) WeightGrad(s *Scratch, x, dy, du []float32, accumulate bool) {
	same("Winograd: transformed weights", len(du), g.FilterLen())
	type products struct {
		v, m       tileBlock
		du         []float32
		accumulate bool
	}
	in, out := g.images("Winograd.WeightGrad", x, dy)
	g.eachBlock(s, in, out, func(v, m tileBlock) {
		v.fill(s, inputKernel.run)
		m.fill(s, outputGradKernel.run)
		Share(s, s.Dynamic(v.productCost(m)), points, products{v, m, du, accumulate || v.lo > 0}, func(p products, s *Scratch, lo, hi int) {
			for i := lo; i < hi; i++ {
				GemmTN(s, p.v.c, p.m.c, p.v.count(), p.v.point(i), p.m.point(i), p.du[i*apart(p.v.c*p.m.c):], p.accumulate)
			}
		})
	})
}

// images returns the inputs and the outputs of all samples.
func (g Winograd) images(what string, x, y []float32) (in, out tiledImages) {
	g.checked(what, len(x)/g.N, 9*g.C*g.F, len(y)/g.N)
	down, across := g.tiles()
	return tiledImages{x: x, h: g.H, w: g.W, c: g.C, top: g.Top, left: g.Left, side: tileSide + 2, down: down, across: across},
		tiledImages{x: y, h: g.OH, w: g.OW, c: g.F, side: tileSide, down: down, across: across}
}

// eachBlock calls do for some rows of tiles at a time, with memory for those of a and of b.
func (g Winograd) eachBlock(s *Scratch, a, b tiledImages, do func(a, b tileBlock)) {
	rows, threads := g.N*a.down, s.Threads(Cost(g.N)*g.Cost())
	some := even(rows, (threads*g.blockTiles()+a.across-1)/a.across, threads) // as many rows for each thread
	for lo := 0; lo < rows; lo += some {
		hi := min(lo+some, rows)
		do(a.block(&s.tiles.first, lo, hi), b.block(&s.tiles.second, lo, hi))
	}
}
