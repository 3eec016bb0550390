package kernel

var (
	blendKernel = define("blend", blendGeneric)
	scaleKernel = define("scale", scaleGeneric)

	lessKernel   = define("less", lessGeneric)
	divideKernel = define("divide", divideGeneric)
)

// Scale sets dst[i] to x[i]*factor. dst may be x.
func Scale(dst, x []float32, factor float32) {
	same("Scale", len(x), len(dst))
	for lo, hi := piece(0, len(dst)); lo < hi; lo, hi = piece(hi, len(dst)) {
		scaleKernel.run(dst[lo:hi], x[lo:hi], factor)
	}
}

// Softmax treats x as len(top) rows, and sets each row of y to e^(x[i]-max x) / Σ e^(x[j]-max x), where Σ is that of [Sum]. top
// and sum receive the maximum and the sum of each row. y may be x.
func Softmax(y, x, top, sum []float32) {
	width := len(x) / max(1, len(top))
	same("Softmax: x", len(x), len(top)*width)
	same("Softmax: y", len(y), len(x))
	same("Softmax: sum", len(sum), len(top))
	// The exponentials of short rows are computed together, because a single row is latency-bound.
	const together = 2048
	for first, some := 0, max(1, together/max(1, width)); first < len(top); first += some {
		end := min(first+some, len(top))
		for i := first; i < end; i++ {
			from, to := x[i*width:][:width], y[i*width:][:width]
			top[i] = Max(from)
			for lo, hi := piece(0, width); lo < hi; lo, hi = piece(hi, width) {
				lessKernel.run(to[lo:hi], from[lo:hi], top[i])
			}
		}
		apply(expKernel, y[first*width:end*width], y[first*width:end*width])
		for i := first; i < end; i++ {
			row := y[i*width:][:width]
			sum[i] = Sum(row)
			for lo, hi := piece(0, width); lo < hi; lo, hi = piece(hi, width) {
				divideKernel.run(row[lo:hi], row[lo:hi], sum[i])
			}
		}
	}
}

// Blend sets dst[i] to x[i]*p + y[i]*q, with three roundings. dst may be x or y.
func Blend(dst, x, y []float32, p, q float32) {
	same("Blend: x", len(x), len(dst))
	same("Blend: y", len(y), len(dst))
	for lo, hi := piece(0, len(dst)); lo < hi; lo, hi = piece(hi, len(dst)) {
		blendKernel.run(dst[lo:hi], x[lo:hi], y[lo:hi], p, q)
	}
}

func blendGeneric(dst, x, y []float32, p, q float32) {
	for i, e := range x {
		dst[i] = quiet32(float32(e*p) + float32(y[i]*q))
	}
}

func scaleGeneric(dst, x []float32, factor float32) {
	for i, e := range x {
		dst[i] = quiet32(e * factor)
	}
}

func lessGeneric(dst, x []float32, by float32) {
	for i, e := range x {
		dst[i] = quiet32(e - by)
	}
}

func divideGeneric(dst, x []float32, by float32) {
	for i, e := range x {
		dst[i] = quiet32(e / by)
	}
}
