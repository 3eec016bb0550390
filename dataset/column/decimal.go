package column

import (
	"math"
	"strconv"
)

// Rounded rounds v to six significant digits, the precision that survives normalization and storage as float32.
func Rounded(v float64) float64 {
	rounded, err := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 6, 64), 64)
	if err != nil {
		return v // only values near the float64 maximum overflow
	}
	return rounded
}

// Decimal formats the [Rounded] value, without an exponent unless it is very large or small: 210500, not 2.105e+05.
func Decimal(v float64) string {
	v = Rounded(v)
	if size := math.Abs(v); size >= 1e15 || size > 0 && size < 1e-4 {
		return strconv.FormatFloat(v, 'g', -1, 64)
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}
