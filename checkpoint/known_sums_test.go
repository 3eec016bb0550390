package checkpoint_test

import (
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
)

func TestKnownSumsReplaceOnlyTheHashingOfTheirFiles(t *testing.T) {
	tensors := []checkpoint.Tensor{
		{Name: "a", Shape: []int{1}, Data: []float32{1}},
		{Name: "b", Shape: []int{1}, Data: []float32{2}},
	}
	plain := checkpoint.Snapshot{Meta: []byte("{}"), Job: []byte("{}"), Model: tensors, State: tensors}
	known := plain
	known.Sums = checkpoint.Describe(&plain).TensorSums()
	if checkpoint.Digest(&known) != checkpoint.Digest(&plain) {
		t.Error("the sums change the digest")
	}
	known.Sums[0].SHA256 = checkpoint.Hash{1}
	if checkpoint.ModelDigest(&known) != [32]byte{1} {
		t.Error("the model is hashed again")
	}
	known.Model, plain.Model = tensors[:1], tensors[:1]
	if checkpoint.Digest(&known) != checkpoint.Digest(&plain) {
		t.Error("the sum of a file with another size is used")
	}
}
