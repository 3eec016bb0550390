package step

import (
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
)

// Only its own run can use the checkpoints of a program, and that always has its initial state. So the frozen variables
// are only in that, as its shared base. Each later checkpoint has their digest in their place: its model's SHA-256
// follows them, and saving, verifying or handing it over costs nothing for them.

// frozenDigestName names the tensor that has an element for each byte of that digest.
const frozenDigestName = "frozen/digest"

// omitFrozenVariables replaces the frozen variables in the snapshot of a later state by their digest.
func (t *Task) omitFrozenVariables(snap *checkpoint.Snapshot) {
	digest := checkpoint.Tensor{Name: frozenDigestName, Shape: []int{len(t.baseDigest)}}
	for _, b := range t.baseDigest {
		digest.Data = append(digest.Data, float32(b))
	}
	snap.Model = slices.DeleteFunc(snap.Model, func(x checkpoint.Tensor) bool { return snap.Frozen[x.Name] })
	snap.Model = append(snap.Model, digest)
	snap.Frozen, snap.SharedBase, snap.BaseIndex = nil, false, nil
}
