package job

import (
	"bytes"
	"encoding/json"

	"github.com/dlnode/dlnode/optim"
)

// The fields that only decide when a run ends are the number of epochs and the patience of early
// stopping. Until the first of two runs ends that differ in nothing else, they go through the same
// states. That is not so for epochs if the learning rate follows the length of the run.

// ending has these fields of a canonical form.
type ending struct {
	Epochs        int
	EarlyStopping *struct{ Patience int } `json:"early_stopping"`
	Optimizer     map[string]map[string]json.RawMessage
}

// fixed reports whether the number of epochs changes the states before the end: the optimizer has a learning rate that follows
// the run.
func (e ending) fixed() bool {
	for _, fields := range e.Optimizer {
		for _, value := range fields {
			var rate optim.Schedule
			if json.Unmarshal(value, &rate) == nil && rate.FollowsRun() {
				return true
			}
		}
	}
	return false
}

// EndingAs returns the job with the end of another one, whose canonical form is given.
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

// DiffersInEnd reports whether two canonical forms differ, but only in when a run ends.
func DiffersInEnd(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return false
	}
	x, errA := endless(a)
	y, errB := endless(b)
	return errA == nil && errB == nil && same(x, y)
}

// endless decodes a canonical form without the fields that only decide when a run ends.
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
