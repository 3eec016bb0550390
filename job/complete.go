package job

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/dataset/augment"
)

// Complete does for a job built in Go what [Parse] does for a file. It fills in defaults, validates the job, and checks
// that a checkpoint would restore it unchanged. Package train calls it for every job, so a program needs it only to see
// the errors earlier. It doesn't modify j, and returns j itself if nothing is missing. Data may be nil, and is
// validated when it is opened.
//
// Go cannot tell an omitted field from a zero, so these rules apply to a layer, an optimizer or another section:
//
//   - If it is valid as it is, its zeros are kept. A warning names those of a layer or an optimizer that differ from
//     the defaults, such as the Trainable of a frozen layer.
//   - Otherwise it is incomplete, and its zero fields get their defaults: &optim.Adam{} is the default Adam.
//   - An incomplete layer is rejected if a field is false whose default is true, since either could be meant. Use
//     its constructor, such as nn.NewDense.
//
// A Seed of 0 is kept. The warnings also name each part of a custom layer or optimizer that a checkpoint cannot
// restore, and each invalid value that does not prevent training, such as a Name with spaces. The error is an [Errors].
func (j *Job) Complete() (complete *Job, warnings []string, err error) {
	if j == nil {
		return nil, nil, Errors{{Problem: "the job is nil (start from job.Default)"}}
	}
	c := &completer{source: j.source}
	c.reg = Standard()
	c.skip = func(string) bool { return false }
	written := c.reg.named(j)
	complete = new(*written)
	c.fillSettings(complete)
	c.fillSections(complete)
	if c.errs == nil {
		c.validate(complete)
	}
	if c.errs == nil {
		c.readBack(complete.Maths)
	}
	if c.errs != nil {
		return nil, nil, c.errs
	}
	complete.rememberDefaults(&written.Maths)
	if reflect.DeepEqual(complete, j) {
		complete = j
	}
	return complete, c.warnings, nil
}

// completer is a call of Complete.
type completer struct {
	checker
	source   source
	custom   []placed // the custom layers and the custom optimizer
	warnings []string
}

// placed is a section with its path, such as "model[1].dense".
type placed struct {
	path string
	Section
}

func (c *completer) warn(path, format string, args ...any) {
	c.warnings = append(c.warnings, path+": "+fmt.Sprintf(format, args...))
}

// fillSettings fills in all but the dataset, the layers and the optimizer. It copies what it changes.
func (c *completer) fillSettings(j *Job) {
	usual := c.reg.Default()
	j.Name = cmp.Or(j.Name, usual.Name)
	j.Epochs = cmp.Or(j.Epochs, usual.Epochs)
	j.OnNonfinite = cmp.Or(j.OnNonfinite, usual.OnNonfinite)
	j.MinNodes = cmp.Or(j.MinNodes, usual.MinNodes)
	if j.Checkpoint == (Checkpoint{}) { // the default for Keep would delete checkpoints that such a run has kept
		c.warn("checkpoint", "every_steps is 0, so a run saves only when it ends; "+
			"for the defaults, start from job.Default")
	}
	j.Checkpoint.Dir = cmp.Or(j.Checkpoint.Dir, usual.Checkpoint.Dir)
	j.Checkpoint.Replicas = cmp.Or(j.Checkpoint.Replicas, usual.Checkpoint.Replicas)
	if j.Optimizer == nil && j.Program == nil {
		j.Optimizer = usual.Optimizer
	}

	// No field of these sections has both a default and a valid zero.
	j.Validation = withDefaults(j.Validation, (*Validation).setDefaults)
	j.EarlyStopping = withDefaults(j.EarlyStopping, (*EarlyStopping).setDefaults)
	j.Sync = withDefaults(j.Sync, (*Sync).setDefaults)
	j.Outputs = slices.Clone(j.Outputs)
	for i := range j.Outputs {
		j.Outputs[i] = *withDefaults(&j.Outputs[i], (*Output).setDefaults)
	}

	if r := j.ReduceOnPlateau; r != nil && r.isIncomplete() {
		j.ReduceOnPlateau = withDefaults(r, (*ReduceOnPlateau).setDefaults)
	}
	if j.Augment != nil && j.Augment.Validate() != nil {
		j.Augment = withDefaults(j.Augment, func(s *augment.Spec) { *s = augment.Default() })
	}

	j.Batch.Global = cmp.Or(j.Batch.Global, usual.Batch.Global)
	if j.Batch.Global > 0 {
		j.Batch.Microbatch = min(j.Batch.Microbatch, j.Batch.Global)
	}
	j.deriveSizes(j.Batch.Microbatch != 0, j.Sync != nil && j.Sync.VirtualWorkers != 0)
}

func (r *ReduceOnPlateau) isIncomplete() bool {
	return r.Monitor == "" || r.Mode == "" || r.Factor == 0 || r.Patience == 0
}

// withDefaults returns a copy of a section whose zero fields have their defaults, or nil if the section is nil.
func withDefaults[T any](section *T, setDefaults func(*T)) *T {
	if section == nil {
		return nil
	}
	usual := new(T)
	setDefaults(usual)
	own := new(*section)
	for _, z := range zerosOf(reflect.ValueOf(own).Elem(), reflect.ValueOf(usual).Elem()) {
		z.value.Set(z.usual)
	}
	return own
}

// A zeroField is a field that is zero although its default is not.
type zeroField struct {
	entry
	usual reflect.Value
}

// zerosOf compares a struct with its defaults.
func zerosOf(v, defaults reflect.Value) (zeros []zeroField) {
	usual := fieldsOf(defaults)
	for i, f := range fieldsOf(v) {
		equivalent := f.unchanged && usual[i].unchanged
		switch {
		case equivalent || !f.value.CanSet() || usual[i].value.IsZero():
		case f.value.IsZero():
			zeros = append(zeros, zeroField{f, usual[i].value})
		case f.value.Type() == scheduleType && f.value.FieldByName("Name").IsZero():
			name := entry{name: f.name + ".schedule", value: f.value.FieldByName("Name")}
			zeros = append(zeros, zeroField{name, usual[i].value.FieldByName("Name")})
		}
	}
	return zeros
}
