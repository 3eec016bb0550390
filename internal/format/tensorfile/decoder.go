package tensorfile

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/dlnode/dlnode/internal/format/floats"
	format "github.com/dlnode/dlnode/internal/format/safetensors"
)

// Read reads a file of exactly size bytes and returns its tensors in file order. It may allocate a small multiple of size, so size
// must be the actual size of the file.
func Read(r io.Reader, size int64) ([]Tensor, error) { return Decoder{}.Read(r, size) }

// Decoder reads files with less memory than they have bytes. The zero value reads as [Read] does.
type Decoder struct {
	// Narrow stores a tensor with several axes in Half if bfloat16 or float16 represents all of its values exactly.
	Narrow bool
	// Known lists tensors that are in memory and are never modified. A tensor with the same name and values shares their memory.
	Known []Tensor
}

// Read is like the function [Read].
func (d Decoder) Read(r io.Reader, size int64) ([]Tensor, error) {
	entries, err := format.ReadHeader(r, size, true)
	if err != nil {
		return nil, err
	}
	tensors := make([]Tensor, len(entries))
	for i, e := range entries {
		v, err := d.values(r, e)
		if err != nil {
			return nil, fmt.Errorf("tensor %q: %w", e.Name, err)
		}
		tensors[i] = Tensor{Name: e.Name, Shape: e.Shape}.With(v)
	}
	return tensors, nil
}

// values reads the elements of a tensor in chunks. It moves them to new memory when a chunk differs from the known tensor, or needs a
// wider type.
func (d Decoder) values(r io.Reader, e format.Entry) (v floats.Values, err error) {
	n, narrow := int(e.Size/4), d.Narrow && len(e.Shape) > 1
	known := slices.IndexFunc(d.Known, func(t Tensor) bool { return t.Name == e.Name && t.Values().Len() == n })
	if known >= 0 {
		if v = d.Known[known].Values(); v.Quantized() {
			return d.quantized(r, e, v)
		}
	} else if !narrow {
		v = floats.Make(floats.F32, n)
		return v, v.Read(r)
	}
	buf, old := floats.Make(floats.F32, min(n, floats.ChunkLen)), floats.Make(floats.F32, min(n, floats.ChunkLen))
	for at := 0; at < n; at += floats.ChunkLen {
		chunk := buf.Slice(0, n-at)
		if err := chunk.Read(r); err != nil {
			return v, err
		}
		if v.Len() > 0 {
			place, old := v.Slice(at, at+chunk.Len()), old.Slice(0, n-at)
			equalsKnown := known >= 0 && place.CopyTo(old) && old.Equal(chunk)
			if equalsKnown || known < 0 && chunk.CopyTo(place) {
				continue
			}
		}
		done, to := v.Slice(0, at), floats.F32
		if narrow {
			to = floats.Narrowest(chunk, done)
		}
		v, known = floats.Make(to, n), -1
		done.CopyTo(v.Slice(0, at))
		chunk.CopyTo(v.Slice(at, at+chunk.Len()))
	}
	return v, nil
}

// quantized is like Decoder.values, for a tensor whose known values are quantized.
func (d Decoder) quantized(r io.Reader, e format.Entry, known floats.Values) (floats.Values, error) {
	var got []byte
	equal := 0 // the number of elements that match
	for want := range known.Chunks(floats.F32) {
		got = slices.Grow(got[:0], len(want))[:len(want)]
		if _, err := io.ReadFull(r, got); err != nil {
			return floats.Values{}, err
		}
		if !bytes.Equal(got, want) {
			before := bytes.NewReader(known.As(floats.F32).Slice(0, equal).Bytes())
			return Decoder{Narrow: d.Narrow}.values(io.MultiReader(before, bytes.NewReader(got), r), e)
		}
		equal += len(want) / 4
	}
	return known, nil
}
