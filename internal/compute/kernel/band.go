package kernel

// Bands calls do for bands of rows of y, each within the given number of elements unless a single row is larger: part computes
// y[y0:y1] from x[x0:x1]. The next operation can then process a band while it is in the cache. A 1×1 convolution over a single row
// is split within that row.
func (g Conv) Bands(most int, do func(part Conv, x0, x1, y0, y1 int)) {
	if g.OH == 1 && g.H == 1 && g.KW == 1 && g.SW == 1 && g.Left == 0 && g.OW == g.W {
		some := max(1, most/g.F)
		for i := 0; i < g.OW; i += some {
			part := g
			part.W = min(some, g.OW-i)
			part.OW = part.W
			do(part, i*g.C, (i+part.W)*g.C, i*g.F, (i+part.W)*g.F)
		}
		return
	}
	row := g.OW * g.F
	some := g.axis().band(most / row)
	for i := 0; i < g.OH; i += some {
		end := min(i+some, g.OH)
		part, x0, x1 := g.Rows(i, end)
		do(part, x0, x1, i*row, end*row)
	}
}

// Rows returns the convolution that computes rows first to end of y, from x[x0:x1].
func (g Conv) Rows(first, end int) (part Conv, x0, x1 int) {
	row := g.W * g.C
	x0, g.H, g.Top = g.axis().part(first, end)
	g.OH = end - first
	return g, x0 * row, (x0 + g.H) * row
}

// Bands is [Conv.Bands] for a depthwise convolution.
func (g Depthwise) Bands(most int, do func(part Depthwise, x0, x1, y0, y1 int)) {
	in, row := g.W*g.C, g.OW*g.C*g.M
	rows, _ := g.axes()
	some := rows.band(most / row)
	for i := 0; i < g.OH; i += some {
		part, end := g, min(i+some, g.OH)
		at := 0
		at, part.H, part.Top = rows.part(i, end)
		part.OH = end - i
		do(part, at*in, (at+part.H)*in, i*row, end*row)
	}
}

func (g Conv) axis() axis { return axis{g.H, g.OH, g.KH, g.SH, max(g.DH, 1), g.Top} }

// band returns the number of outputs per band, given a maximum. It returns all outputs if some windows start beyond the last
// input, which a part cannot represent.
func (a axis) band(most int) int {
	if (a.outputs-1)*a.stride-a.before >= a.inputs {
		return a.outputs
	}
	return max(1, most)
}

// part returns the inputs that outputs first to end depend on: where they begin, and how many
// they are, at least one. before is how far the first window extends beyond them.
func (a axis) part(first, end int) (at, n, before int) {
	if first == 0 && end == a.outputs {
		return 0, a.inputs, a.before
	}
	at = first*a.stride - a.before
	after := at + (end-first-1)*a.stride + (a.taps-1)*a.dilation + 1
	before, at = max(0, -at), max(0, at)
	return at, max(1, min(after, a.inputs)-at), before
}
