package dataset

import (
	"crypto/sha256"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/data/pack"
)

// This file has the encoding inArrays.

// arraysPayload is [packMeta.payload] for that encoding.
func (m *packMeta) arraysPayload() (int, error) {
	inputs := m.Info.Inputs
	if len(inputs) == 0 || len(m.ByteScales) != len(inputs) || m.Compact || m.Text != nil {
		return 0, fmt.Errorf("encoding is %s, but the samples are not rows of arrays", m.Encoding)
	}
	size := 4 * m.Info.Target
	for k, in := range inputs {
		switch n := in.Len(); {
		case n < 1 || n > m.Info.InputLen():
			return 0, fmt.Errorf("input %q of shape %v is too large", in.Name, in.Shape)
		case m.ByteScales[k] == 0:
			size += 4 * n
		default:
			size += n
		}
	}
	return size, nil
}

// getInputs fills x from the part of a record that follows y.
func (m *packMeta) getInputs(x []float32, stored []byte) {
	for k, in := range m.Info.Inputs {
		n := in.Len()
		if scale := m.ByteScales[k]; scale == 0 {
			getFloats(x[:n], stored)
			stored = stored[4*n:]
		} else {
			arrays.ScaleBytes(x[:n], stored, scale)
			stored = stored[n:]
		}
		x = x[n:]
	}
}

// fingerprintOfBlocks derives the fingerprint from the checksums of a pack, which can be computed in parallel. The
// default size of a block is therefore part of the fingerprint.
func (m *packMeta) fingerprintOfBlocks(index *pack.Index) [sha256.Size]byte {
	f := newFingerprinter(string(m.Encoding), m.Info, index.Records)
	for k, in := range m.Info.Inputs {
		fmt.Fprintln(f, "input", in.Shape, math.Float64bits(m.ByteScales[k]))
	}
	for _, l := range m.Info.Labels {
		fmt.Fprintln(f, "label", l.Len, l.Classes)
	}
	for _, sum := range index.Blocks {
		f.raw(sum[:])
	}
	if index.Weights != nil {
		f.raw(index.Weights[:])
	}
	return f.sum()
}
