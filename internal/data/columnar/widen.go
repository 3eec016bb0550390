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
// both operands are exact. Values near a tie are printed and parsed, and so are powers of two, whose lower neighbors
// are closer.
func Widen(values []float64) {
	for i, v := range values {
		bits := math.Float64bits(v)
		exponent, fraction := int(bits>>52&0x7ff)-1023, bits>>29&(1<<23-1)
		if k := uint(maxExponent - exponent); k < uint(len(decimalScales)) && fraction != 0 {
			if digits, isClear := shortestDigits(1<<23|fraction, decimalScales[k].spacing); isClear {
				values[i] = math.Copysign(float64(digits)/decimalScales[k].power, v)
				continue
			}
		}
		values[i] = widenByText(v)
	}
}

const (
	maxExponent = 22      // of a float32 that may have a fraction
	one         = 1 << 36 // in fixed point; ten times a significand then fits in a uint64
	margin      = 1 << 25 // exceeds the error of a significand times a rounded spacing
)

// shortestDigits returns the digits of a scaled value, and whether it is far from a tie.
func shortestDigits(significand, spacing uint64) (digits int64, isClear bool) {
	scaled := significand * spacing
	above := scaled + spacing/2 // the greatest number that rounds to the value
	tens, nearest := above/(10*one)*10, (scaled+one/2)/one
	distance := above - tens*one
	if distance < spacing {
		nearest = tens
	}
	isClear = (above+margin)%one > 2*margin && distance-spacing+margin > 2*margin
	return int64(nearest), isClear && (scaled+one/2+margin)%one > 2*margin
}

// A decimalScale serves the float32 values with one exponent.
type decimalScale struct {
	power   float64 // of ten
	spacing uint64  // the distance between two values times power, in fixed point
}

// decimalScales has the scales from maxExponent down, as far as their powers are exact.
var decimalScales = func() (all []decimalScale) {
	const maxExact = 1e22
	for power := 10.0; power <= maxExact; {
		spacing := math.Ldexp(power, -1-len(all))
		all = append(all, decimalScale{power, uint64(int64(spacing * one))})
		if spacing < 2 {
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
