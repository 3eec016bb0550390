package kernel

var squareLanesKernel = define("squareLanes", squareLanesGeneric)

// SumSquares returns the sum of the squares of x, which are exact in float64: the square of element i is added to lane i%8, in
// order, from +0, and adjacent lanes are added as a tree.
//
//	var l [8]float64
//	for i := range x { l[i%8] += float64(x[i])*float64(x[i]) }
//	return ((l[0] + l[1]) + (l[2] + l[3])) + ((l[4] + l[5]) + (l[6] + l[7]))
func SumSquares(x []float32) float64 {
	var l [8]float64
	whole := len(x) &^ 7
	for lo, hi := piece(0, whole); lo < hi; lo, hi = piece(hi, whole) {
		l = squareLanesKernel.run(l, x[lo:hi])
	}
	for j, e := range x[whole:] {
		l[j] += float64(float64(e) * float64(e))
	}
	return quiet64(((l[0] + l[1]) + (l[2] + l[3])) + ((l[4] + l[5]) + (l[6] + l[7])))
}

// squareLanesGeneric adds the squares of x, whole eights, to the lanes.
func squareLanesGeneric(l [8]float64, x []float32) [8]float64 {
	for ; len(x) >= 8; x = x[8:] {
		for j, e := range (*[8]float32)(x) {
			l[j] += float64(float64(e) * float64(e))
		}
	}
	return l
}
