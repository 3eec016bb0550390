package nn

import (
	"reflect"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// helpersOnly is a team that gives every part of a loop to another thread than the caller's.
type helpersOnly struct{}

func (helpersOnly) Threads(kernel.Cost) int { return 2 }

func (helpersOnly) Run(_ *kernel.Scratch, _, parts int, do func(*kernel.Scratch, int)) {
	for i := range parts {
		do(new(kernel.Scratch), i)
	}
}

func TestThreadsDecodeAQuantizedTableInTheirOwnMemory(t *testing.T) {
	const vocabulary, steps = 4, 8
	format := kernel.BlockFormats[0]
	spec := Spec{Layers: []LayerSpec{NewEmbedding(vocabulary, format.Len), NewActivation("softmax")}, Loss: sparseCE, Frozen: true, HoldFrozen: true}
	m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: format.Len, Sequence: true})
	m.Hold(0, HeldValues{Blocks: kernel.Blocks{Format: format, Data: make([]byte, vocabulary*format.Bytes)}})
	w := m.NewPredictionWorkspace(1)
	w.ShareWith(helpersOnly{})
	w.Forward(nil, &Batch{N: 1, X: make([]float32, steps)}, Key{}, false)
	w.ShareWith(nil)
	if !m.HeldValues(0).Narrow() {
		t.Error("the table was widened")
	}
	for field, value := range reflect.ValueOf(w.scratch).Fields() {
		if field.Name != "loops" && !value.IsZero() { // the caller itself keeps the arguments of its loops there
			t.Errorf("another thread has written to %s in the scratch memory of the workspace", field.Name)
		}
	}
}
