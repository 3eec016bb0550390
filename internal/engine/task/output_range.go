package task

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// checkOutputRanges returns an error if the activation of an output cannot produce standardized targets. After relu,
// for example, every prediction would be at least the mean.
func (t *Task) checkOutputRanges() error {
	const usualLowest = -2 // standard deviations
	if t.evaluates || !trait.Of(t.Job.Data).StandardizesTargets || numerics.ClippedTargets.In(t.Job.Numerics) {
		return nil
	}
	for i, o := range t.Outputs() {
		activation, lowest, _ := t.Model.OutputRange(i)
		baseline, columns := o.Kind.Baseline(o), o.Columns()
		isAmount := baseline != nil && baseline.Numeric && len(columns) > 0 && columns[0].Center != 0
		if isAmount && lowest > usualLowest {
			const text = "the output activation %s gives no value below %g, but the target %s is normalized to mean 0 " +
				"(remove the activation from the last layer, or set normalize_target: minmax in the job's data)"
			return t.Job.Blame("model", fmt.Errorf(text, activation, lowest, columns[0].Name))
		}
	}
	return nil
}
