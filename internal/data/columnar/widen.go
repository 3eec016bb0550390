package columnar

import (
	"math"
	"strconv"
)

// Widen replaces each of some float32 values by the float64 that has the same text: 0.10000000149011612 becomes 0.1.
//
// The text is the shortest decimal that rounds to the float32. Scale the value by the power of ten at which float32
// values are between 1 and 10 apart. Then at most one multiple of 10 rounds to the value. If one does, it has the
// digits of the text, and otherwise the nearest integer has them. Dividing by the power rounds as a parser does, since
// both operands are exact. Values near a tie are printed and parsed.
func Widen(values []float64) {
	const margin = 1e-6 // far more than the rounding error of a scaled value, which is below 2^28
	for i, v := range values {
		bits := math.Float32bits(float32(v))
		s := &decimalScales[uint8(bits>>23)]
		scaled := float64(v * s.power)
		nearest := [2]float64{nearestInteger(scaled), float64(10 * nearestInteger(float64(scaled*0.1)))}
		excess := math.Abs(nearest[1]-scaled) - s.reach
		isClear := math.Abs(excess) > margin && math.Abs(nearest[0]-scaled) < 0.5-margin
		if !isClear || bits<<9 == 0 { // below a power of two, the values are closer
			values[i] = widenByText(v)
			continue
		}
		values[i] = nearest[math.Float64bits(excess)>>63] / s.power // a branch would often be mispredicted
	}
}

// nearestInteger rounds a number whose magnitude is below 2^51.
func nearestInteger(x float64) float64 {
	const shift = 3 << 51
	return float64(x+shift) - shift
}

// A decimalScale serves the float32 values with one exponent. With the zero scale, each value is near a tie.
type decimalScale struct {
	power float64 // of ten
	reach float64 // half of the distance between two values, times power
}

// decimalScales has a scale for each biased exponent whose values have fractions, as far as the power is exact.
var decimalScales = func() (all [256]decimalScale) {
	const integers, maxExact = 150, 1e22 // at that exponent, the values are 1 apart
	for exponent, power := integers-1, 10.0; power <= maxExact; exponent-- {
		all[exponent] = decimalScale{power, math.Ldexp(power, exponent-integers-1)}
		if all[exponent].reach < 1 {
			power *= 10
		}
	}
	return all
}()

func widenByText(v float64) float64 {
	if math.IsNaN(v) || v == math.Trunc(v) && math.Abs(v) <= 1<<24 { // fast path
		return v
	}
	var text [24]byte
	wide, err := strconv.ParseFloat(string(strconv.AppendFloat(text[:0], v, 'e', -1, 32)), 64)
	if err != nil {
		panic("columnar: " + err.Error())
	}
	return wide
}
