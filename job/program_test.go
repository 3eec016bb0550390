package job

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestOnlyAProgramTakesValuesThatAreNotFinite(t *testing.T) {
	const data = "data: {arrays: {path: a, inputs: [{name: x}], targets: [{name: y}], allow_nonfinite: true}}\n"
	program := data + "program: {steps: H4sI}\nweights: {from: start.safetensors}\noptimizer: sgd\n"
	program += "definitions: keras\n"
	if _, err := Parse("job.yaml", []byte(program)); err != nil {
		t.Error(err)
	}
	layers := data + "model: [{dense: {units: 1}}]\nloss: mse\n"
	const want = "job.yaml:1: data.arrays.allow_nonfinite: true is not allowed (want false, since only a program"
	if _, err := Parse("job.yaml", []byte(layers)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

const tracedJob = "data: {arrays: {path: a, inputs: [{name: x}]}}\nweights: {from: start.safetensors}\n"

func TestAJobWithAProgramNeedsNoOptimizerRateTargetOrDefinitions(t *testing.T) {
	const fed = "feed: {training: true, largest_batch: 128}\n"
	for more, want := range map[string]string{
		"program: {steps: H4sI}":                      `"program":{"steps":"H4sI","validation_batch":0}`,
		fed + "program: {steps: H4sI}":                `"program":{"steps":"H4sI","validation_batch":0}`,
		"program: {steps: H4sI, learning_rate: 0.5}":  `"program":{"learning_rate":0.5,`,
		"program: {steps: H4sI}\nlearning_rate: 0.25": `"program":{"learning_rate":0.25,`,
	} {
		j, err := Parse("job.yaml", []byte(tracedJob+more))
		if err != nil {
			t.Fatal(err)
		}
		canonical := string(j.Canonical())
		if !strings.Contains(canonical, want) || strings.Contains(canonical, "optimizer") {
			t.Errorf("%s: got %s, want %s and no optimizer", more, canonical, want)
		}
		var shown bytes.Buffer
		if err := j.Show(&shown); err != nil {
			t.Fatal(err)
		}
		parsed, parseErr := Parse("shown.yaml", shown.Bytes())
		restored, restoreErr := Restore(j.Canonical())
		complete, _, completeErr := j.Complete()
		if err := errors.Join(parseErr, restoreErr, completeErr); err != nil {
			t.Fatalf("%s: %v", more, err)
		}
		for _, again := range []*Maths{&parsed.Maths, restored, &complete.Maths} {
			if got := string(again.Canonical()); got != canonical {
				t.Errorf("%s: got %s, want %s", more, got, canonical)
			}
		}
	}
}

func TestOnlyAProgramMayLackAnOptimizerOrTargets(t *testing.T) {
	for more, want := range map[string]string{
		"program: {steps: H4sI}\noptimizer: adam":                  "optimizer: the job's program has its own",
		"program: {steps: H4sI, learning_rate: 1}\noptimizer: sgd": "optimizer: the job's program has its own",
		"program: {steps: H4sI, learning_rate: -1}":                "program.learning_rate: -1 is not allowed",
		"program: {steps: H4sI}\nreduce_on_plateau: true":          "program.learning_rate: missing",
		"model: [{dense: {units: 1}}]\nloss: mse":                  "data.arrays.targets: missing",
	} {
		if _, err := Parse("job.yaml", []byte(tracedJob+more)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", more, err, want)
		}
	}
}

func TestTheScheduleOfAProgramMayFixItsEpochs(t *testing.T) {
	for rate, want := range map[string]bool{"0.1": true, "{schedule: cosine, initial: 0.1}": false} {
		j, err := Parse("job.yaml", []byte(tracedJob+"program: {steps: H4sI, learning_rate: "+rate+"}"))
		if err != nil {
			t.Fatal(err)
		}
		longer := *j
		longer.Epochs++
		if got := DiffersInEnd(j.Canonical(), longer.Canonical()); got != want {
			t.Errorf("with the rate %s, more epochs only change the end: got %v, want %v", rate, got, want)
		}
	}
}
