package job

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/optim"
)

// Two fields only determine when a run ends: the number of epochs and the early stopping patience. Two runs that differ in
// nothing else go through the same states until the shorter one ends. The exception is a learning rate schedule that
// depends on the number of epochs.

// ending holds these fields of a canonical form.
type ending struct {
	Epochs        int
	EarlyStopping *struct{ Patience int } `json:"early_stopping"`

	Optimizer       optimizerFields
	SparseOptimizer optimizerFields `json:"sparse_optimizer"`
	Program         map[string]json.RawMessage
}

// optimizerFields holds the fields of an optimizer, under its kind.
type optimizerFields map[string]map[string]json.RawMessage

// fixed reports whether the number of epochs affects earlier states, because the learning rate schedule depends on it.
func (e ending) fixed() bool {
	return e.Optimizer.followsRun() || e.SparseOptimizer.followsRun() || hasScheduleOfRun(e.Program)
}

// followsRun reports whether the optimizer has a schedule that depends on the length of the run.
func (o optimizerFields) followsRun() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(o)), hasScheduleOfRun)
}

// hasScheduleOfRun reports whether one of some fields is such a schedule.
func hasScheduleOfRun(fields map[string]json.RawMessage) bool {
	for _, value := range fields {
		var rate optim.Schedule
		if json.Unmarshal(value, &rate) == nil && rate.FollowsRun() {
			return true
		}
	}
	return false
}

// EndingAs returns m with the number of epochs and the early stopping patience of another job, given in canonical form. The
// number of epochs is left unchanged if that job's learning rate schedule depends on it.
func (m Maths) EndingAs(canonical []byte) Maths {
	var end ending
	if json.Unmarshal(canonical, &end) != nil {
		return m
	}
	if !end.fixed() {
		m.Epochs = end.Epochs
	}
	if m.EarlyStopping != nil && end.EarlyStopping != nil {
		stopping := *m.EarlyStopping
		stopping.Patience = end.EarlyStopping.Patience
		m.EarlyStopping = &stopping
	}
	return m
}

// DiffersInEnd reports whether two canonical forms differ, and only in when the run ends.
func DiffersInEnd(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return false
	}
	x, errA := endless(a)
	y, errB := endless(b)
	return errA == nil && errB == nil && same(x, y)
}

// endless decodes a canonical form without the fields that only determine when a run ends.
func endless(canonical []byte) (any, error) {
	var end ending
	if err := json.Unmarshal(canonical, &end); err != nil {
		return nil, err
	}
	v, err := tree(canonical)
	if fields, ok := v.(map[string]any); ok {
		if !end.fixed() {
			delete(fields, "epochs")
		}
		if stopping, ok := fields["early_stopping"].(map[string]any); ok {
			delete(stopping, "patience")
		}
	}
	return v, err
}
