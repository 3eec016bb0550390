package evaluate

import (
	"cmp"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// WeightColumn returns the column of a job's table that has the sample weights, or "".
func WeightColumn(m *job.Maths) string {
	switch table := m.Data.(type) {
	case *dataset.CSV:
		return table.SampleWeight
	case *dataset.TextCSV:
		return table.SampleWeight
	}
	return ""
}

// withWeightsOf returns the data with the sample weights of a model's job, unless it names its own. A comparison thus
// uses weights if either job does, whichever is named first.
func (d Data) withWeightsOf(model *run.Run) (Data, error) {
	if model.Checkpoints == nil {
		return d, nil
	}
	maths, err := model.Maths()
	if err != nil {
		return d, err
	}
	switch table := d.Spec.(type) {
	case *dataset.CSV:
		weighted := *table
		weighted.SampleWeight, d.Spec = cmp.Or(table.SampleWeight, WeightColumn(maths)), &weighted
	case *dataset.TextCSV:
		weighted := *table
		weighted.SampleWeight, d.Spec = cmp.Or(table.SampleWeight, WeightColumn(maths)), &weighted
	}
	return d, nil
}
