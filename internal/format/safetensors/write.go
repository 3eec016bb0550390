package safetensors

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Lazy is a tensor whose elements are computed when they are written.
type Lazy struct {
	Name  string
	Shape []int
	Data  func() ([]float32, error)
}

// Stream is a file for PyTorch that is written one tensor at a time, so it may be larger than memory.
type Stream struct {
	Tensors []Lazy
	DType   string // float32, bfloat16 or float16; values are rounded to the nearest, with ties to even
}

// WriteTo writes the file. It fails if a value overflows the dtype.
func (s Stream) WriteTo(w io.Writer) (n int64, err error) {
	code, size, round := "F32", 4, (func(float32) (uint16, bool))(nil)
	switch s.DType {
	case "float32":
	case "bfloat16":
		code, size, round = "BF16", 2, ndarray.RoundBFloat16
	case "float16":
		code, size, round = "F16", 2, ndarray.RoundFloat16
	default:
		return 0, fmt.Errorf("cannot write the dtype %q (want float32, bfloat16 or float16)", s.DType)
	}
	tensors := slices.SortedFunc(slices.Values(s.Tensors), func(a, b Lazy) int { return strings.Compare(a.Name, b.Name) })
	entries, end := map[string]any{MetadataKey: map[string]string{"format": "pt"}}, 0
	for _, t := range tensors {
		start := end
		end += size * ndarray.Size(t.Shape)
		entries[t.Name] = map[string]any{"dtype": code, "shape": append([]int{}, t.Shape...), "data_offsets": []int{start, end}}
	}
	header, _ := json.Marshal(entries) // can't fail for strings and integers
	header = append(header, "       "[:-len(header)&7]...)
	b := append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header...)
	flush := func() error {
		written, err := w.Write(b)
		n, b = n+int64(written), b[:0]
		return err
	}
	for _, t := range tensors {
		x, err := t.Data()
		if err != nil {
			return n, err
		}
		for chunk := range slices.Chunk(x, 1<<16) {
			for _, v := range chunk {
				if round == nil {
					b = binary.LittleEndian.AppendUint32(b, math.Float32bits(v))
				} else if bits, finite := round(v); finite {
					b = binary.LittleEndian.AppendUint16(b, bits)
				} else {
					return n, fmt.Errorf("tensor %s: %g is out of the range of %s", t.Name, v, s.DType)
				}
			}
			if err := flush(); err != nil {
				return n, err
			}
		}
	}
	err = flush()
	return n, err
}
