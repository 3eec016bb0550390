package record

import (
	"encoding/binary"
	"math"
)

// AppendNumber is [AppendField] for the text of a finite number, or for an empty field if v is NaN.
func AppendNumber(dst []byte, v float64) []byte {
	if math.IsNaN(v) {
		return append(dst, 0)
	}
	return binary.LittleEndian.AppendUint32(append(dst, 1), math.Float32bits(float32(v)))
}
