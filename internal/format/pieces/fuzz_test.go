package pieces

import (
	"bytes"
	"testing"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzRead takes any bytes for the file of a shared base. Each accepted tensor has the pieces that its shape requires.
func FuzzRead(f *testing.F) {
	for _, dtype := range []floats.Type{floats.F32, "BF16", "Q5_0", "Q4_K/256"} {
		entries := []safetensors.Entry{{Name: "a", Shape: []int{256, 2}, DType: dtype}, {Name: "b", DType: floats.F32}}
		prefix, size := safetensors.Prefix(entries, nil)
		file := append(prefix, bytes.Repeat([]byte{1}, int(size)-len(prefix))...)
		if _, err := Read(bytes.NewReader(file), size); err != nil {
			f.Fatal(err)
		}
		f.Add(file)
	}
	fuzz.Run(f, func(t *testing.T, file []byte) {
		index, _ := Read(bytes.NewReader(file), int64(len(file))) // nil for an invalid file
		for name, tensor := range index {
			n, err := safetensors.Elements(tensor.Shape, 4)
			if err != nil || len(tensor.Sums) != Count(n, tensor.DType) {
				t.Errorf("%q of the shape %v has %d pieces (%v)", name, tensor.Shape, len(tensor.Sums), err)
			}
		}
	})
}
