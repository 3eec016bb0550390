package task

import "errors"

// checkMaskedLoss returns an error if a masked loss needs all samples of a batch, and a node cannot simply read them.
func (t *Task) checkMaskedLoss() error {
	if t.Model.WeighedOutputs() == 0 || t.Plan.Shards == nil && t.Supply.Groups == 0 && !t.HasPeriods() {
		return nil
	}
	return t.Job.Blame("definitions", errors.New("a masked loss of Keras is not supported with shuffle: shards, "+
		"periods, or a table that is read in place (remove one of them, or set mask_zero: false)"))
}
