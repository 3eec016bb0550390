package kernel

// tileBuffers is the memory of [Winograd] in a Scratch.
type tileBuffers struct {
	first, second []float32 // of the two tileBlocks
	between       []float32 // a row of tiles between its vertical and its horizontal transform
	edge          []float32 // the rows of an image under a row of tiles that extends beyond it
}

// tiledImages is images [h, w, c] under a grid of tiles, which begin every tileSide pixels.
type tiledImages struct {
	x            []float32
	h, w, c      int
	top, left    int // pixels of the first tile before the image
	side         int // of a tile
	down, across int // numbers of tiles

	end epilogue // of the values that are written
}

// tileBlock is rows lo to hi of the tiles of all images, transformed: [36, tiles, c].
type tileBlock struct {
	tiledImages
	lo, hi int
	points []float32
}

func (t tiledImages) block(buffer *[]float32, lo, hi int) tileBlock {
	return tileBlock{t, lo, hi, grow(buffer, points*apart((hi-lo)*t.across*t.c))}
}

// count returns the number of tiles.
func (b *tileBlock) count() int { return (b.hi - b.lo) * b.across }

// point returns matrix i and what follows it.
func (b *tileBlock) point(i int) []float32 { return b.points[i*len(b.points)/points:] }

func (b *tileBlock) productCost(other tileBlock) Cost {
	return ProductCost(points*b.count(), b.c, other.c)
}

// tileRow is one row of tiles of a block.
type tileRow struct {
	tileBlock
	image   []float32
	y       int       // the row of the image where it begins, which may be negative
	points  []float32 // from its first tile on
	between []float32 // [6, width]
	width   int       // elements of a row of pixels under the tiles
}

func (b *tileBlock) row(s *Scratch, i int) tileRow {
	size, width := b.h*b.w*b.c, (tileSide*(b.across-1)+b.side)*b.c
	return tileRow{
		*b, b.x[i/b.down*size:][:size], i%b.down*tileSide - b.top, b.points[(i-b.lo)*b.across*b.c:],
		grow(&s.tiles.between, 6*apart(width)), width,
	}
}

// pixels returns the rows of the image from lo to hi, counted from the top of the tiles, as far as they exist, and the first of them.
func (r *tileRow) pixels(lo, hi int) (x []float32, first int) {
	top := min(max(r.y+lo, 0), r.h)
	return r.image[top*r.w*r.c : min(max(r.y+hi, top), r.h)*r.w*r.c], min(max(top-r.y, 0), r.side)
}

// vertical returns the side of the vertical transform that is in between.
func (r *tileRow) vertical() strided { return strided{r.between[r.left*r.c:], apart(r.width), 0} }

// horizontal returns both sides of the horizontal transform of row i of between.
func (r *tileRow) horizontal(i int) (pixels, transformed strided) {
	point := len(r.tileBlock.points) / points
	return strided{r.between[i*apart(r.width):][:r.width], r.c, tileSide * r.c}, strided{r.points[6*i*point:], point, r.c}
}

// blockPass is a transform of all rows of a block.
type blockPass struct {
	tileBlock
	f transform
}

// fill computes the block from its images.
func (b tileBlock) fill(s *Scratch, f transform) {
	Share(s, s.Dynamic(PassCost(len(b.points))), b.hi-b.lo, blockPass{b, f}, func(p blockPass, s *Scratch, lo, hi int) {
		for i := lo; i < hi; i++ {
			r := p.row(s, p.lo+i)
			r.fill(s, p.f)
		}
	})
}

func (r *tileRow) fill(s *Scratch, f transform) {
	line := r.w * r.c
	x, first := r.pixels(0, r.side)
	if len(x) < r.side*line {
		edge := grow(&s.tiles.edge, r.side*line)
		clear(edge[:first*line])
		clear(edge[first*line+copy(edge[first*line:], x):])
		x = edge
	}
	transformAll(f, r.vertical(), strided{x, line, 0}, line, 1)
	for i := range 6 {
		pixels, transformed := r.horizontal(i)
		clear(pixels.x[:r.left*r.c])
		clear(pixels.x[r.left*r.c+line:])
		transformAll(f, transformed, pixels, r.c, r.across)
	}
}

// drain computes the images from the block. Where tiles overlap, f adds to the previous tile, so their rows are computed in order.
func (b tileBlock) drain(s *Scratch, f transform) {
	d := s.Dynamic(PassCost(len(b.points)))
	if b.side > tileSide {
		d = Division{}
	}
	Share(s, d, b.hi-b.lo, blockPass{b, f}, func(p blockPass, s *Scratch, lo, hi int) {
		for i := lo; i < hi; i++ {
			r := p.row(s, p.lo+i)
			r.drain(s, p.f)
		}
	})
}

func (r *tileRow) drain(s *Scratch, f transform) {
	line, overlap := r.w*r.c, r.side-tileSide
	for i := range 6 {
		pixels, transformed := r.horizontal(i)
		clear(pixels.x[:overlap*r.c])
		transformAll(f, pixels, transformed, r.c, r.across)
	}
	x, first := r.pixels(0, r.side)
	shared, _ := r.pixels(0, overlap)
	if r.y == -r.top {
		clear(shared)
	}
	if len(x) == r.side*line {
		transformAll(f, strided{x, line, 0}, r.vertical(), line, 1)
	} else {
		edge := grow(&s.tiles.edge, r.side*line)
		copy(edge[first*line:], shared)
		transformAll(f, strided{edge, line, 0}, r.vertical(), line, 1)
		copy(x, edge[first*line:])
	}
	r.end.apply(x, r.c)
}
