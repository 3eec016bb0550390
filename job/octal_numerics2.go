package job

import (
	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// withOctal parses a file with leading zeros a second time, as numerics version 2 does: 010 is eight. It returns that job if
// the file asks for version 2. Otherwise it returns j, which records both interpretations for [Job.Resume].
func (r Registry) withOctal(j *Job, root *yaml.Node, exempt func(field string) bool) *Job {
	released, _, err := r.read(j.source.file, root, numerics.V2, exempt, true)
	if err != nil {
		return j // no version 2 run can have started from this file
	}
	if numerics.OctalNumbers.In(j.Numerics) {
		return released
	}
	decimal := j.Maths
	j.source.decimal, j.source.octal = &decimal, &released.Maths
	return j
}
