package step

import (
	"encoding/hex"
	"encoding/json"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// DataUse says which data a run uses. It is constant, and stored beside the Meta of every checkpoint. A node that gets the initial state
// from the run directory or from another node thus validates on the same samples, without knowing the runs before it.
type DataUse struct {
	// Fingerprint identifies the training and validation sets, including the samples that are left out. It is empty in older runs.
	Fingerprint string `json:"data,omitempty"`
	// LeftOut has bit i set if validation sample i is not used, because the initial weights were trained on it.
	LeftOut []byte `json:"left_out,omitempty"`
	// Parts is the binding of the data, if it has one: see supply.Layout.
	Parts json.RawMessage `json:"parts,omitempty"`
	// Night places a run among those of its job, if that has periods.
	Night supply.Night `json:"night,omitzero"`
}

// storedMeta is the content of meta.json.
type storedMeta struct {
	Meta
	DataUse
}

// DataUseOf returns what a checkpoint says about its data: nothing, if its metadata is missing or invalid.
func DataUseOf(snap *checkpoint.Snapshot) (use DataUse) {
	if snap == nil || json.Unmarshal(snap.Meta, &use) != nil {
		return DataUse{}
	}
	return use
}

// DataUse returns what the checkpoints of the task say about its data.
func (t *Task) DataUse() DataUse {
	if numerics.UntrackedData.In(t.Job.Numerics) {
		return DataUse{}
	}
	return DataUse{hex.EncodeToString(t.dataFingerprint[:]), t.leftOut, t.Supply.Binding, t.Night()}
}

// Night returns the place of a task with periods among the runs of its job, and otherwise the zero value.
func (t *Task) Night() supply.Night {
	if t.Supply.Periods == nil {
		return supply.Night{}
	}
	return t.Supply.Periods.Night
}

// adoptLeftOut leaves out the validation samples that the initial state names, if it has the same data.
func (t *Task) adoptLeftOut() error {
	use := DataUseOf(t.from)
	if use.LeftOut == nil || use.Fingerprint != t.DataUse().Fingerprint || t.Validation == nil {
		return nil
	}
	t.leftOut = use.LeftOut
	return t.LeaveOut(func(i int) bool { return i/8 < len(use.LeftOut) && use.LeftOut[i/8]>>(i%8)&1 == 1 })
}

// Without returns a fork that also leaves out the validation samples with the given indices in [task.Task.HeldOut]. It has another run
// fingerprint.
func (t *Task) Without(samples []int) (*Task, error) {
	if len(samples) == 0 {
		return t, nil
	}
	marked := *t
	marked.leftOut = make([]byte, (t.HeldOut().Len()+7)/8)
	copy(marked.leftOut, t.leftOut)
	for _, i := range samples {
		marked.leftOut[i/8] |= 1 << (i % 8)
	}
	fewer, err := t.WithStart(marked.ForkStart())
	if err != nil {
		return nil, err
	}
	fewer.startNotes = t.startNotes
	return fewer, nil
}
