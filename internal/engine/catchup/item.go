// Package catchup encodes, verifies and applies what a joining node receives from the members: a copy of the state, and the log entries
// of the state changes since that copy.
package catchup

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/net/packing"
)

// Item is what a learner receives from a donor: a state, or the log entry of a later state change. An item has the same bytes on all
// members, so a learner may request its pieces from any of them, in any order.
type Item struct {
	Head []byte      // an ItemHead as JSON
	Body [][]float32 // the vectors of the state, or the mean gradient
}

// ItemHead describes an item. Exactly one field is set.
type ItemHead struct {
	State *StateHead `json:"state,omitempty"`
	Entry *LogEntry  `json:"record,omitempty"`
}

// StateHead describes a state. The body of its item is step.Vectors of that state.
type StateHead struct {
	Meta         step.Meta `json:"meta"`
	Watch, Audit uint64    // its Checksums
}

// NewItem returns an item with an encoded head.
func NewItem(h ItemHead, body [][]float32) *Item {
	b, err := json.Marshal(h)
	if err != nil {
		panic(fmt.Sprintf("catchup: the head of an item cannot be encoded: %v", err))
	}
	return &Item{b, body}
}

// Bytes returns the size of the item in bytes.
func (it *Item) Bytes() int { return len(it.Head) + 4*Elements(it.Body) }

// Elements returns the total length of the vectors.
func Elements(body [][]float32) (n int) {
	for _, v := range body {
		n += len(v)
	}
	return n
}

// Window returns elements [lo, hi) of the concatenated vectors. ok is false unless they all lie in one vector.
func Window(body [][]float32, lo, hi uint64) (part []float32, ok bool) {
	for _, v := range body {
		n := uint64(len(v))
		if lo < n {
			return v[lo:min(hi, n)], lo < hi && hi <= n
		}
		lo, hi = lo-n, hi-min(n, hi)
	}
	return nil, false
}

// AppendElements appends v to b as bytes. If pack is set it compresses them, unless that saves nothing.
func AppendElements(b []byte, v []float32, pack bool) (all []byte, packed bool) {
	if pack {
		if all = packing.AppendFloats(slices.Grow(b, packing.MaxFloats(len(v))+64), v); len(all) < len(b)+4*len(v) {
			return all, true
		}
	}
	return append(b, tensors.Bytes(v)...), false
}

// ReadElements decodes the output of AppendElements into v.
func ReadElements(v []float32, b []byte, packed bool) error {
	if packed {
		return packing.DecodeFloats(v, b)
	}
	if len(b) != 4*len(v) {
		return fmt.Errorf("size mismatch: got %d bytes for %d float32 elements", len(b), len(v))
	}
	copy(tensors.Bytes(v), b)
	return nil
}

// NewState allocates the state that h describes. Its vectors are zero.
func (h *StateHead) NewState(t *step.Task) *step.State {
	return step.StateFor(t, h.Meta.Clone())
}

var errWrongCopy = errors.New("the copied state does not match the donor's checksum")

// Check returns an error if the copied state s is not the one that h describes.
func (h *StateHead) Check(t *step.Task, s *step.State, parallel step.ParallelFor) error {
	lengths := func(s step.Meta) [4]int {
		return [...]int{len(s.GradExps), len(s.Running), len(s.TrainExps), len(s.EvalExps)}
	}
	if got, want := lengths(s.Meta), lengths(t.StartMeta()); got != want {
		return fmt.Errorf("length mismatch in the copied state: the exponent and sum vectors have lengths %v, expected %v", got, want)
	}
	if step.ChecksumsOf(s, parallel) != (step.Checksums{Watch: h.Watch, Audit: h.Audit}) {
		return errWrongCopy
	}
	return nil
}
