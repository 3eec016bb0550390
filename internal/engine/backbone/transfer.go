package backbone

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// Nodes send each other the features that they have computed, so that the whole cluster runs each sample through the backbone about
// once. A message is a sequence of entries of equal length:
//
//	split (1 byte)   sample index (4)   id (8)   label   features        all little-endian
//
// A faulty processor could corrupt the model of all nodes this way. So the receiver recomputes one entry of each message, spot checks
// bypass the cache, and all nodes empty their caches when a fault is found.

// ErrWrongFeatures is returned by Import for features that are malformed or differ from those that this process computes.
var ErrWrongFeatures = errors.New("invalid features")

// sampleRef identifies a sample.
type sampleRef struct {
	split Split
	index int
}

// entryHead is the length of an entry without the label and the features.
const entryHead = 1 + 4 + 8

// Export encodes the features that this process has computed, skipping the first n, in at most maxBytes. The result is empty if there
// are no more. f may be nil.
func (f *Backbone) Export(n int64, maxBytes int) (b []byte) {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	own := f.own[min(max(n, 0), int64(len(f.own))):]
	f.mu.Unlock()
	for _, p := range own {
		sample := f.cache[p.split][p.index].Load()
		if sample == nil || len(b)+entryHead+4*(len(sample.x)+len(sample.y)) > maxBytes { // nil after a concurrent Forget
			break
		}
		b = append(b, byte(p.split))
		b = binary.LittleEndian.AppendUint32(b, uint32(p.index))
		b = binary.LittleEndian.AppendUint64(b, sample.id)
		b = append(append(b, tensors.Bytes(sample.y)...), tensors.Bytes(sample.x)...)
	}
	return b
}

// Import caches the features that another process has exported, and returns their number. On error it caches none. f may be nil.
func (f *Backbone) Import(ctx context.Context, b []byte) (n int, err error) {
	if f == nil {
		return 0, errors.New("the model has no frozen backbone")
	}
	labels := f.data[Training].Info().Target
	size := entryHead + 4*(f.Model.OutputLen()+labels)
	if len(b)%size != 0 {
		return 0, fmt.Errorf("%w: %d bytes is not a multiple of the entry size, %d", ErrWrongFeatures, len(b), size)
	}
	refs, samples := make([]sampleRef, len(b)/size), make([]*features, len(b)/size)
	for i := range refs {
		if refs[i], samples[i], err = f.parse(b[i*size:(i+1)*size], labels); err != nil {
			return 0, err
		}
	}
	if len(refs) == 0 {
		return 0, nil
	}
	i := int(samples[0].id % uint64(len(refs))) // any will do
	if err := f.recompute(ctx, refs[i], samples[i]); err != nil {
		return 0, err
	}
	for i, p := range refs {
		if at := &f.cache[p.split][p.index]; at.Load() == nil {
			f.store(at, samples[i])
		}
	}
	return len(refs), nil
}

// parse reads an entry.
func (f *Backbone) parse(b []byte, labels int) (p sampleRef, s *features, err error) {
	p = sampleRef{Split(b[0]), int(binary.LittleEndian.Uint32(b[1:]))}
	if p.index >= len(f.cache[p.split]) {
		return p, nil, fmt.Errorf("%w: sample index %d is out of range for %d samples", ErrWrongFeatures, p.index, len(f.cache[p.split]))
	}
	values := make([]float32, (len(b)-entryHead)/4)
	copy(tensors.Bytes(values), b[entryHead:])
	return p, &features{binary.LittleEndian.Uint64(b[5:]), values[labels:], values[:labels]}, nil
}

// recompute computes the features of a sample, and returns ErrWrongFeatures if they differ from s.
func (f *Backbone) recompute(ctx context.Context, p sampleRef, s *features) error {
	r := f.NewReader(1)
	r.NoCache = true
	x, y := make([]float32, len(s.x)), make([]float32, len(s.y))
	id, err := r.Read(ctx, p.split, f.data[p.split], p.index, x, y)
	if err != nil {
		return err
	}
	if id != s.id || !bytes.Equal(tensors.Bytes(x), tensors.Bytes(s.x)) || !bytes.Equal(tensors.Bytes(y), tensors.Bytes(s.y)) {
		return fmt.Errorf("%w: sample %d differs from the locally computed result", ErrWrongFeatures, p.index)
	}
	return nil
}
