package pixel

// Precision is the number of fractional bits of a weight, so that the sum of weights times
// bytes fits into 32 bits.
const Precision = 32 - 8 - 2

// half is added to round a sum to nearest.
const half = 1 << (Precision - 1)

// Weights is a one-dimensional resampling filter: each output element is a weighted sum of consecutive input elements.
type Weights struct {
	Each  int     // taps per output element
	First []int32 // by output element, the index of its first input element
	All   []int32 // the weights, Each per output element
	fours []int32 // each weight four times, if the assembly can use them
}

// NewWeights returns the filter for input rows of m elements. Output element i applies weights[i] to the input starting at
// first[i]. Shorter weight lists are padded with zeros.
func NewWeights(m int, first []int, weights [][]int32) *Weights {
	w := &Weights{First: make([]int32, len(first))}
	for _, of := range weights {
		w.Each = max(w.Each, len(of))
	}
	w.Each = min(m, (w.Each+3)&^3)
	w.All = make([]int32, len(first)*w.Each)
	for i, of := range weights {
		begin := min(first[i], m-w.Each)
		w.First[i] = int32(begin)
		copy(w.All[i*w.Each+first[i]-begin:], of)
	}
	if accelerated && w.Each%4 == 0 {
		w.fours = make([]int32, 0, 4*len(w.All))
		for _, v := range w.All {
			w.fours = append(w.fours, v, v, v, v)
		}
	}
	return w
}

// Len returns the number of output elements.
func (w *Weights) Len() int { return len(w.First) }

// Of returns the first input index and the weights of output element i.
func (w *Weights) Of(i int) (first int, weights []int32) {
	return int(w.First[i]), w.All[i*w.Each:][:w.Each]
}

// Gray resizes a row with one byte per pixel.
func (w *Weights) Gray(dst, src []byte) {
	for i := range w.First {
		first, weights := w.Of(i)
		sum := int32(half)
		pix := src[first:][:len(weights)]
		for j, v := range weights {
			sum += v * int32(pix[j])
		}
		dst[i] = clip(sum >> Precision)
	}
}

// Spare is the number of extra bytes after a row that [Weights.RGB] can use.
const Spare = 4

// RGB resizes a row with three bytes per pixel. It is faster if dst and src have Spare extra bytes; those of dst may be
// overwritten.
func (w *Weights) RGB(dst, src []byte) {
	done := 0
	if w.fours != nil {
		// The assembly reads four pixels plus 4 bytes at a time, and writes four bytes per pixel.
		for done = min(w.Len(), (len(dst)-1)/3); done > 0 && 3*(int(w.First[done-1])+w.Each)+4 > len(src); done-- {
		}
		if done > 0 {
			resizeRGB(&dst[0], &src[0], &w.First[0], &w.fours[0], w.Each/4, done)
		}
	}
	for i := done; i < w.Len(); i++ {
		first, weights := w.Of(i)
		r, g, b := int32(half), int32(half), int32(half)
		pix := src[3*first:][:3*len(weights)]
		for _, v := range weights {
			r, g, b = r+v*int32(pix[0]), g+v*int32(pix[1]), b+v*int32(pix[2])
			pix = pix[3:]
		}
		dst[3*i] = clip(r >> Precision)
		dst[3*i+1] = clip(g >> Precision)
		dst[3*i+2] = clip(b >> Precision)
	}
}

// Rows resizes vertically: it returns the weighted sums of the rows of src, which have n bytes each.
func (w *Weights) Rows(src []byte, n int) []byte {
	out := make([]byte, w.Len()*n)
	var sums []int32
	for i := range w.First {
		first, weights := w.Of(i)
		rows, dst := src[first*n:][:len(weights)*n], out[i*n:][:n]
		if accelerated && n >= 32 {
			addRows(&dst[0], &rows[0], &weights[0], len(weights), n)
			continue
		}
		if sums == nil {
			sums = make([]int32, n)
		}
		for k := range sums {
			sums[k] = half
		}
		for j, v := range weights {
			for k, b := range rows[j*n:][:n] {
				sums[k] += v * int32(b)
			}
		}
		for k, s := range sums {
			dst[k] = clip(s >> Precision)
		}
	}
	return out
}
