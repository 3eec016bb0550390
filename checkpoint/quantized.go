package checkpoint

import (
	"fmt"
	"io"
	"slices"

	"github.com/dlnode/dlnode/internal/format/floats"
	format "github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

// Only a shared base stores quantized tensors as their blocks. modelFile has their float32 values, from which blocks
// can't be recovered, so a Store reads the blocks first and gives them to the decoder as known tensors. The decoder
// checks that the values match the blocks.

// decoderFor returns the decoder for a modelFile, and the quantized tensors of its shared base. These are the only
// quantized tensors that the decoder knows.
func (s *Store) decoderFor(model io.Reader) (d tensorfile.Decoder, quantized []Tensor, err error) {
	d = s.Decoder
	d.Known = slices.DeleteFunc(slices.Clone(d.Known), func(t Tensor) bool { return t.Values().Quantized() })
	a, ok := model.(*assembled)
	if !ok || a.base.Path == "" || !slices.ContainsFunc(a.files[0].tensors, func(t *storedTensor) bool { return t.DType.Quantized() }) {
		return d, nil, nil
	}
	if quantized, err = s.readQuantized(a.base); err != nil {
		return d, nil, unreadable(a.base.Path, baseFile, err)
	}
	d.Known = slices.Concat(quantized, d.Known)
	return d, quantized, nil
}

// readQuantized returns the quantized tensors of a base. A tensor shares its memory with an equal tensor that the
// store's decoder knows.
func (s *Store) readQuantized(base Entry) (all []Tensor, err error) {
	r, size, err := s.fs.Open(join(base.Path, baseFile))
	if err != nil {
		return nil, err
	}
	defer r.Close() // read-only
	entries, err := format.ReadHeader(r, size, false)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if !e.DType.Quantized() {
			if err := skip(r, e.Size); err != nil {
				return nil, err
			}
			continue
		}
		known, _ := Find(s.Decoder.Known, e.Name)
		v, err := floats.ReadOrShare(r, e.DType, e.DType.Len(e.Size), known.Values())
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", e.Name, err)
		}
		all = append(all, Tensor{Name: e.Name, Shape: e.Shape}.With(v))
	}
	return all, nil
}

// widenQuantized decodes the quantized tensors of a snapshot that has been verified, unless the store's decoder is Narrow or
// already knows them all.
func (s *Store) widenQuantized(snap *Snapshot) *Snapshot {
	unknown := func(t Tensor) bool {
		known, _ := Find(s.Decoder.Known, t.Name)
		return t.Values().Quantized() && !t.Values().Same(known.Values())
	}
	if s.Decoder.Narrow || !slices.ContainsFunc(snap.Model, unknown) {
		return snap
	}
	return snap.Widened()
}
