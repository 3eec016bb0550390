package run

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Inputs describes a copy of the data and the initial weights of a run, which another machine has sent. Similar jobs, such as the trials
// of a search, can train on them without the files that they name.
type Inputs struct {
	Dir rundir.Dir // has the data in its cache, and the initial state among its checkpoints
	Run [32]byte   // the run's fingerprint
	Job string     // the run's job, in canonical form

	Table string `json:",omitempty"` // as in dataset.Env.TableAt
}

// OtherInputs returns a field by which two jobs may have different samples or start from different trained weights. It returns "" if the
// Inputs of either job serve both.
func OtherInputs(a, b *job.Job) string {
	differs := func(field string, x, y any) string {
		if reflect.DeepEqual(x, y) {
			return ""
		}
		return field
	}
	base := func(j *job.Job) job.Pretrained {
		p := *cmp.Or(j.Pretrained, &job.Pretrained{})
		p.HeadL2 = 0
		return p
	}
	adapters := func(j *job.Job) []any {
		l := cmp.Or(j.Lora, &nn.Lora{})
		return []any{l.Rank, l.Layers, l.Trainable, l.TrainableTokenIndices}
	}
	field := cmp.Or(differs("data", a.Data, b.Data), differs("loss", a.Loss, b.Loss), differs("outputs", a.Outputs, b.Outputs),
		differs("pretrained", base(a), base(b)), differs("weights", a.Weights, b.Weights))
	if a.Pretrained == nil && a.Weights == nil { // each job draws its own weights
		return field
	}
	return cmp.Or(field, differs("model", a.Model, b.Model), differs("lora", adapters(a), adapters(b)), differs("seed", a.Seed, b.Seed),
		differs("trainable_from", a.TrainableFrom, b.TrainableFrom), differs("validation", a.Validation, b.Validation))
}

// Adopt replaces the sections of a job that name files by those of the run, which name none. See [OtherInputs] for the jobs that stay
// the same. It does nothing if in is nil.
func (in *Inputs) Adopt(j *job.Job) error {
	if in == nil {
		return nil
	}
	run, err := job.Restore([]byte(in.Job))
	if err != nil {
		return fmt.Errorf("the job of %s: %w", in.Dir, err)
	}
	if j.Pretrained != nil && run.Pretrained != nil {
		run.Pretrained.HeadL2, j.Model = j.Pretrained.HeadL2, run.Model
	}
	j.Data, j.Weights, j.Pretrained = run.Data, run.Weights, run.Pretrained
	return nil
}

// With returns a loader that reads only the inputs, for jobs that they have adopted. It returns l if in is nil.
func (l Loader) With(in *Inputs) Loader {
	if in != nil {
		l.inputs, l.copied = in, in.Dir.Cache()
		l.Env.TableAt = in.Table
	}
	return l
}

// start returns the initial weights, or nil if they are random.
func (in *Inputs) start() (*checkpoint.Snapshot, error) {
	store, err := checkpoint.Open(checkpoint.OS(), in.Dir.Checkpoints())
	if err != nil {
		return nil, err
	}
	start, err := ForkStart(store, in.Run)
	if start == nil {
		return nil, err
	}
	return weightsOf(start), nil // each job has its own optimizer
}
