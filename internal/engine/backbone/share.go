package backbone

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// Nodes send each other the features that they have computed, so that each sample passes the backbone about once in the whole
// cluster. A list of them is a sequence of entries of equal length:
//
//	split (1 byte)   index of the sample (4)   id (8)   label   features        numbers are little-endian
//
// One of each list is computed again, and spot checks use none that is kept: a processor that computes wrongly would otherwise
// spoil the model of all nodes. If one is found, all nodes forget what is kept.

// ErrWrongFeatures is the error of features that this process computes otherwise.
var ErrWrongFeatures = errors.New("wrong features")

// place names a sample.
type place struct {
	split Split
	index int
}

// entryHead is the length of an entry without the label and the features.
const entryHead = 1 + 4 + 8

// Export returns the features that this process has computed, from number n on, in at most so many bytes. The result is empty
// if there are no more. f may be nil.
func (f *Backbone) Export(n int64, most int) (b []byte) {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	own := f.own[min(max(n, 0), int64(len(f.own))):]
	f.mu.Unlock()
	for _, p := range own {
		sample := f.kept[p.split][p.index].Load()
		if sample == nil { // forgotten meanwhile
			break
		}
		if len(b)+entryHead+4*(len(sample.x)+len(sample.y)) > most {
			break
		}
		b = append(b, byte(p.split))
		b = binary.LittleEndian.AppendUint32(b, uint32(p.index))
		b = binary.LittleEndian.AppendUint64(b, sample.id)
		b = append(append(b, tensors.Bytes(sample.y)...), tensors.Bytes(sample.x)...)
	}
	return b
}

// Import keeps features that another process has computed, and returns how many there are in b. After an error none of
// them is kept.
func (f *Backbone) Import(ctx context.Context, b []byte) (n int, err error) {
	if f == nil {
		return 0, errors.New("this model computes all layers in each step")
	}
	labels := f.data[Training].Info().Target
	size := entryHead + 4*(f.Model.OutputLen()+labels)
	if len(b)%size != 0 {
		return 0, fmt.Errorf("%w: %d bytes, which have %d for each sample", ErrWrongFeatures, len(b), size)
	}
	places, samples := make([]place, len(b)/size), make([]*features, len(b)/size)
	for i := range places {
		if places[i], samples[i], err = f.parse(b[i*size:(i+1)*size], labels); err != nil {
			return 0, err
		}
	}
	if len(places) == 0 {
		return 0, nil
	}
	i := int(samples[0].id % uint64(len(places))) // any will do
	if err := f.recompute(ctx, places[i], samples[i]); err != nil {
		return 0, err
	}
	for i, p := range places {
		if at := &f.kept[p.split][p.index]; at.Load() == nil {
			f.keep(at, samples[i])
		}
	}
	return len(places), nil
}

// parse reads an entry.
func (f *Backbone) parse(b []byte, labels int) (p place, s *features, err error) {
	p = place{Split(b[0]), int(binary.LittleEndian.Uint32(b[1:]))}
	if p.index >= len(f.kept[p.split]) {
		return p, nil, fmt.Errorf("%w of sample %d, and there are %d", ErrWrongFeatures, p.index, len(f.kept[p.split]))
	}
	numbers := make([]float32, (len(b)-entryHead)/4)
	copy(tensors.Bytes(numbers), b[entryHead:])
	return p, &features{binary.LittleEndian.Uint64(b[5:]), numbers[labels:], numbers[:labels]}, nil
}

// recompute computes the features of a sample, and returns ErrWrongFeatures if they are others than s.
func (f *Backbone) recompute(ctx context.Context, p place, s *features) error {
	r := f.NewReader(1)
	r.NoCache = true
	x, y := make([]float32, len(s.x)), make([]float32, len(s.y))
	id, err := r.Read(ctx, p.split, f.data[p.split], p.index, x, y)
	if err != nil {
		return err
	}
	if id != s.id || !bytes.Equal(tensors.Bytes(x), tensors.Bytes(s.x)) || !bytes.Equal(tensors.Bytes(y), tensors.Bytes(s.y)) {
		return fmt.Errorf("%w of sample %d", ErrWrongFeatures, p.index)
	}
	return nil
}
