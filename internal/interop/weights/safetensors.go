package weights

import (
	"fmt"
	"io"

	"github.com/dlnode/dlnode/internal/format/safetensors"
)

// listSafetensors returns the tensors that the header describes.
func listSafetensors(r io.ReaderAt, size int64) (all []Tensor, err error) {
	entries, err := safetensors.ReadHeader(io.NewSectionReader(r, 0, size), size, false)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if _, err := checkShape(e.Shape); err != nil {
			return nil, fmt.Errorf("tensor %q: %w", e.Name, err)
		}
		all = append(all, Tensor{Name: e.Name, Shape: e.Shape, Type: e.Type.Name, data: data{source: section{r, e.Offset}, kind: e.Type}})
	}
	return all, nil
}
