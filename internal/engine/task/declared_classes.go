package task

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// checkDeclaredClasses looks for the cause of a model that cannot be built. Some kinds of data take their number of
// classes from the job's field classes, which has a default. The error blames that field if the labels have fewer
// classes, and the model fits those.
func (t *Task) checkDeclaredClasses(spec nn.Spec) error {
	var kind string
	switch data := t.Job.Data.(type) {
	case *dataset.NPZ:
		kind = data.Kind()
	case *dataset.Files:
		kind = data.Kind()
	}
	declared := t.target()
	if kind == "" || declared.Len > 1 && !declared.Sequence || dataset.Remote(t.Train) {
		return nil
	}
	largest, err := largestLabel(t.Train, t.Validation, t.Test)
	if err != nil {
		return err
	}
	present := declared
	if present.Classes = max(2, largest+1); present.Classes >= declared.Classes {
		return nil
	}
	if _, err := nn.Build(spec, t.Train.Info().Input, present); err != nil {
		return nil // the model has another fault, which the caller reports
	}
	const text = "the model does not fit %d classes, and no label is above %d (set classes: %d)"
	return t.Job.Blame("data."+kind+".classes", fmt.Errorf(text, declared.Classes, largest, present.Classes))
}

// largestLabel returns the largest class ID in some splits, which may be nil.
func largestLabel(splits ...dataset.Dataset) (largest int, err error) {
	for _, d := range splits {
		if d == nil {
			continue
		}
		x, y := make([]float32, d.Info().InputLen()), make([]float32, d.Info().Target)
		for i := range d.Len() {
			if _, err := d.Read(i, x, y); err != nil {
				return 0, fmt.Errorf("dataset %s: sample %d: %w", d.Info().Name, i, err)
			}
			largest = max(largest, int(slices.Max(y)))
		}
	}
	return largest, nil
}
