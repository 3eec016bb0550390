package step

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"math/bits"
	"slices"
)

// The sums of the metrics are the end of a header. The dense form has 8 bytes for each sum. The sparse form lists only the nonzero
// sums, each as two uvarints: the number of zeros before it, and its bits in reverse order, which are few for a count. A step adds
// to few of the bins of an AUC or of the counts per class. The sparse form is used only if it is shorter, so the length identifies
// the form.

// fewSums is the number of sums up to which they are always dense.
const fewSums = 64

// appendSums appends the sums, in the sparse form if that is allowed and shorter.
func appendSums(b []byte, sums []float64, sparse bool) []byte {
	if sparse {
		out, next := b, 0
		for i, x := range sums {
			if x != 0 {
				out = binary.AppendUvarint(binary.AppendUvarint(out, uint64(i-next)), bits.Reverse64(math.Float64bits(x)))
				next = i + 1
			}
		}
		if len(out)-len(b) < 8*len(sums) {
			return out
		}
	}
	for _, x := range sums {
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(x))
	}
	return b
}

// parseSums decodes n sums. The result yields them with their indices, and may omit zeros.
func parseSums(b []byte, n int) (iter.Seq2[int, float64], error) {
	if len(b) == 8*n {
		sums := make([]float64, n)
		for i := range sums {
			sums[i] = math.Float64frombits(binary.LittleEndian.Uint64(b[8*i:]))
		}
		return slices.All(sums), nil
	}
	if n <= fewSums {
		return nil, errInvalidSums
	}
	var indices []int
	var sums []float64
	for next := 0; len(b) > 0; {
		zeros, i := binary.Uvarint(b)
		reversed, j := binary.Uvarint(b[max(i, 0):])
		if i <= 0 || j <= 0 || zeros >= uint64(n-next) {
			return nil, errInvalidSums
		}
		next, b = next+int(zeros)+1, b[i+j:]
		indices = append(indices, next-1)
		sums = append(sums, math.Float64frombits(bits.Reverse64(reversed)))
	}
	return func(yield func(int, float64) bool) {
		for k := 0; k < len(sums) && yield(indices[k], sums[k]); k++ {
		}
	}, nil
}

var errInvalidSums = errors.New("invalid step header: the sums of the metrics are corrupt")
