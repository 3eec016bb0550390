package kernel

var (
	rowSumsKernel        = define("rowSums", rowSumsGeneric)
	rowApplyKernel       = define("rowApply", rowApplyGeneric)
	rowGradSumsKernel    = define("rowGradSums", rowGradSumsGeneric)
	rowGradColumnsKernel = define("rowGradColumns", rowGradColumnsGeneric)
	rowGradKernel        = define("rowGrad", rowGradGeneric)
)

// The parts of normalizations over the rows of a matrix, for one row, in float64. A sum over a
// row has 16 lanes, like [Sum], for each piece of 8192 elements; the sums of the pieces are
// added in order.

// RowSums adds up a row and its squares, both as differences from at:
//
//	for i := range x {
//		d := float64(x[i]) - at
//		lane i%16 of sum, of square: + d, + d*d
//	}
func RowSums(x []float32, at float64) (sum, square float64) {
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		a, b := rowSumsKernel.run(x[lo:hi], at)
		sum, square = sum+a, square+b
	}
	return quiet64(sum), quiet64(square)
}

// RowApply normalizes, scales and shifts a row:
//
//	y[i] = float32(((float64(x[i])-mean)*inv)*scale[i] + shift[i])
//
// y may be x.
func RowApply(y, x []float32, scale, shift []float64, mean, inv float64) {
	same("RowApply: y", len(y), len(x))
	sameColumns("RowApply", len(x), scale, shift)
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		rowApplyKernel.run(y[lo:hi], x[lo:hi], scale[lo:hi], shift[lo:hi], mean, inv)
	}
}

// RowGradSums adds a row's gradient to the sums over rows, and returns the sums over the row:
//
//	for i := range x {
//		d, g := (float64(x[i])-mean)*inv, float64(dy[i])
//		plain[i] = plain[i] + g
//		along[i] = along[i] + g*d
//		lane i%16 of sum, of dot: + g*scale[i], + (g*scale[i])*d
//	}
//
// A NaN in plain or along may have any bits, since more rows may follow. The caller replaces it
// when it rounds them to float32.
func RowGradSums(plain, along []float64, dy, x []float32, scale []float64, mean, inv float64) (sum, dot float64) {
	same("RowGradSums: dy", len(dy), len(x))
	sameColumns("RowGradSums", len(x), plain, along)
	sameColumns("RowGradSums", len(x), scale)
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		a, b := rowGradSumsKernel.run(plain[lo:hi], along[lo:hi], dy[lo:hi], x[lo:hi], scale[lo:hi], mean, inv)
		sum, dot = sum+a, dot+b
	}
	return quiet64(sum), quiet64(dot)
}

// RowGradColumns adds to plain and along what [RowGradSums] does, for all rows of dy and x. mean and inv have an element for each row.
// Threads share the columns.
func RowGradColumns(s *Scratch, plain, along []float64, dy, x []float32, mean, inv []float64) {
	type sums struct {
		plain, along, mean, inv []float64
		dy, x                   []float32
	}
	same("RowGradColumns: dy", len(dy), len(mean)*len(plain))
	same("RowGradColumns: x", len(x), len(dy))
	same("RowGradColumns: along", len(along), len(plain))
	same("RowGradColumns: inv", len(inv), len(mean))
	ShareLines(s, Static(s.Threads(2*PassCost(len(x)))), len(plain), sums{plain, along, mean, inv, dy, x}, func(c sums, _ *Scratch, first, end int) {
		n, some := len(c.plain), rowsOfCall(end-first)
		for i := 0; i < len(c.mean); i += some {
			rows := min(some, len(c.mean)-i)
			for lo, hi := piece(first, end); lo < hi; lo, hi = piece(hi, end) {
				rowGradColumnsKernel.run(c.plain[lo:hi], c.along[lo:hi], c.dy[i*n+lo:], c.x[i*n+lo:], c.mean[i:], c.inv[i:], rows, n)
			}
		}
	})
}

// RowGrad computes the gradient of a row of the input:
//
//	dx[i] = float32(inv * ((float64(dy[i])*scale[i] - p) - ((float64(x[i])-mean)*inv)*q))
//
// dx may be dy.
func RowGrad(dx, dy, x []float32, scale []float64, mean, inv, p, q float64) {
	same("RowGrad: dx", len(dx), len(x))
	same("RowGrad: dy", len(dy), len(x))
	sameColumns("RowGrad", len(x), scale)
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		rowGradKernel.run(dx[lo:hi], dy[lo:hi], x[lo:hi], scale[lo:hi], mean, inv, p, q)
	}
}

func rowSumsGeneric(x []float32, at float64) (sum, square float64) {
	var a, b [lanes]float64
	for i, v := range x {
		d := float64(v) - at
		a[i%lanes] += d
		b[i%lanes] += float64(d * d)
	}
	return tree(&a), tree(&b)
}

func rowApplyGeneric(y, x []float32, scale, shift []float64, mean, inv float64) {
	for i, v := range x {
		d := float64((float64(v) - mean) * inv)
		y[i] = quiet32(float32(float64(d*scale[i]) + shift[i]))
	}
}

func rowGradSumsGeneric(plain, along []float64, dy, x []float32, scale []float64, mean, inv float64) (sum, dot float64) {
	var a, b [lanes]float64
	for i, v := range x {
		d, g := float64((float64(v)-mean)*inv), float64(dy[i])
		plain[i] += g
		along[i] += float64(g * d)
		g = float64(g * scale[i])
		a[i%lanes] += g
		b[i%lanes] += float64(g * d)
	}
	return tree(&a), tree(&b)
}

func rowGradColumnsGeneric(sum, along []float64, dy, x []float32, mean, inv []float64, rows, stride int) {
	for i := range rows {
		for j, v := range x[i*stride:][:len(sum)] {
			d, g := float64((float64(v)-mean[i])*inv[i]), float64(dy[i*stride+j])
			sum[j] += g
			along[j] += float64(g * d)
		}
	}
}

func rowGradGeneric(dx, dy, x []float32, scale []float64, mean, inv, p, q float64) {
	for i, v := range x {
		d := float64((float64(v) - mean) * inv)
		g := (float64(float64(dy[i])*scale[i]) - p) - float64(d*q)
		dx[i] = quiet32(float32(float64(inv * g)))
	}
}
