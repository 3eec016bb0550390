package job

import (
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Up to numerics version 8, a job built in Go was trained and fingerprinted as it was written. To resume such a run,
// the defaults that Complete has filled in are taken out again.

// uncheckedFields lists the fields of Maths that could be trained with although they were incomplete.
var uncheckedFields = []string{
	"Name", "Data", "Augment", "Outputs", "Batch", "Sync", "EarlyStopping", "ReduceOnPlateau", "OnNonfinite",
	"ClipNorm", "ClassWeight",
}

// A filledField is a field of Maths that Complete has changed.
type filledField struct {
	name              string
	written, complete any
}

// rememberDefaults records how a completed job differs from the one that was written.
func (j *Job) rememberDefaults(written *Maths) {
	noWorkers := written.Sync != nil && written.Sync.VirtualWorkers == 0
	if written.Batch.Global == 0 || written.Batch.Microbatch == 0 || noWorkers {
		return // no such run exists
	}
	for _, name := range uncheckedFields {
		f := filledField{name, written.field(name).Interface(), j.field(name).Interface()}
		if !reflect.DeepEqual(f.written, f.complete) {
			j.source.filled = append(slices.Clip(j.source.filled), f)
		}
	}
	j.applyDefaults()
}

// applyDefaults gives the filled fields the values of the job's numerics version, unless they were edited since.
func (j *Job) applyDefaults() {
	for _, f := range j.source.filled {
		from, to := f.written, f.complete
		if numerics.IncompleteLiterals.In(j.Numerics) {
			from, to = to, from
		}
		if v := j.field(f.name); reflect.DeepEqual(v.Interface(), from) {
			v.Set(reflect.ValueOf(to))
		}
	}
}

func (m *Maths) field(name string) reflect.Value { return reflect.ValueOf(m).Elem().FieldByName(name) }
