package main

import (
	"context"
	"fmt"
	"maps"
	"os"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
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
	samples, test, err := train.OpenData(ctx, j, dataset.Env{CacheDir: os.Getenv("DLNODE_DATA")})
	if err != nil {
		return nil, err
	}
	return step.NewTask(j, samples, test)
}

// localSteps returns the number of steps in an update of full length.
func localSteps(j *job.Job) int {
	if j.Sync == nil {
		return 1
	}
	return j.Sync.LocalSteps
}

func syncText(j *job.Job) string {
	if j.Sync == nil {
		return "no sync"
	}
	return fmt.Sprintf("sync: {virtual_workers: %d, local_steps: %d}", j.Sync.VirtualWorkers, j.Sync.LocalSteps)
}
