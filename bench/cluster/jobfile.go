package cluster

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// jobFile holds the top-level fields of a job file. Its Set, as a flag.Value, adds the fields of a text.
type jobFile map[string]yaml.Node

func (f jobFile) Set(text string) error {
	var fields jobFile
	if err := yaml.Unmarshal([]byte(text), &fields); err != nil {
		return err
	}
	maps.Copy(f, fields)
	return nil
}

func (f jobFile) String() string { return "" }

// setFlag defines the flag -set, and returns its fields.
func setFlag(flags *flag.FlagSet) jobFile {
	changes := jobFile{}
	flags.Var(changes, "set", "top-level `fields` that replace those of the job, such as 'sync: {virtual_workers: 8}'; may be repeated")
	return changes
}

// readJob reads a job file, and replaces some of its fields.
func readJob(path string, changes jobFile) (jobFile, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f := jobFile{}
	if err := f.Set(string(text)); err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	maps.Copy(f, changes)
	return f, nil
}

// with returns a copy in which a field has an integer value.
func (f jobFile) with(field string, value int) jobFile {
	f = maps.Clone(f)
	f[field] = yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(value)}
	return f
}

// without returns a copy without a field.
func (f jobFile) without(field string) jobFile {
	f = maps.Clone(f)
	delete(f, field)
	return f
}

// endless returns a copy that trains until it is stopped, with an evaluation after every so many steps.
func (f jobFile) endless(epochSteps int) jobFile {
	return f.without("early_stopping").with("steps_per_epoch", epochSteps).with("epochs", 100_000)
}

// hasValidationArrays reports whether the job has validation samples of its own, as those of Keras programs do.
func (f jobFile) hasValidationArrays() bool {
	var data struct{ Arrays struct{ Validation string } }
	node := f["data"]
	return node.Decode(&data) == nil && data.Arrays.Validation != "" // other kinds of data may have another form
}

func (f jobFile) write(path string) error {
	text, err := yaml.Marshal(f)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o644)
}

func (f jobFile) parse() (*job.Job, error) {
	text, err := yaml.Marshal(f)
	if err != nil {
		return nil, err
	}
	return job.Parse("the job", text)
}

// task opens the job's data, so the nodes find them downloaded and decoded.
func (f jobFile) task(ctx context.Context) (*step.Task, error) {
	j, err := f.parse()
	if err != nil {
		return nil, err
	}
	return harness.Task(ctx, j)
}

// updateSteps returns the number of steps in a run's first updates, and in those of full length.
func updateSteps(j *job.Job) (first, full int) {
	pooled, local := max(1, j.Batch.Pooled), 1
	if j.Sync != nil {
		local = j.Sync.LocalSteps
	}
	return pooled * min(local, shortRound), pooled * local
}

// describeUpdate says how a job forms its updates.
func describeUpdate(j *job.Job) string {
	text := fmt.Sprintf("global batch %d, microbatch %d", j.Batch.Global, j.Batch.Microbatch)
	if j.Batch.Pooled > 0 {
		text = fmt.Sprintf("global batch %d, of which an update pools %d", j.Batch.Global, j.Batch.Pooled)
	}
	if j.Sync == nil {
		return text + ", no sync"
	}
	const format = "%s, sync: {virtual_workers: %d, local_steps: %d, bits: %d}"
	return fmt.Sprintf(format, text, j.Sync.VirtualWorkers, j.Sync.LocalSteps, j.Sync.Precision())
}
