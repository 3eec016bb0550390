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
	if !m.HeldValues(0).Narrow() || !reflect.ValueOf(w.scratch).IsZero() {
		t.Error("the table was widened, or another thread has written to the scratch memory of the workspace")
	}
}
