package job

import (
	"bytes"
	"fmt"
	"testing"
)

// Another number of epochs is another run if the learning rate falls until the last one.
func TestALearningRateThatFollowsTheRunFixesItsEnd(t *testing.T) {
	for rate, fixed := range map[string]bool{
		"0.1":                              false,
		"{schedule: cosine, initial: 0.1}": true,
		"{schedule: cosine, initial: 0.1, decay_epochs: 2}":     false,
		"{schedule: constant, initial: 0.1, warmup_ratio: 0.1}": true,
	} {
		of := func(epochs int) *Job {
			j, err := Parse("job.yaml", fmt.Appendf(nil, "data: mnist\nmodel: [dense: {units: 4}]\nloss: mse\nepochs: %d\noptimizer: {adamw: {learning_rate: %s}}\n", epochs, rate))
			if err != nil {
				t.Fatal(err)
			}
			return j
		}
		short, long := of(2), of(3)
		if got := DiffersInEnd(short.Canonical(), long.Canonical()); got == fixed {
			t.Errorf("%s: two runs of 2 and 3 epochs differ only in their end: %v", rate, got)
		}
		if as := long.EndingAs(short.Canonical()); (as.Epochs == 2) == fixed {
			t.Errorf("%s: a run of 3 epochs would end after %d", rate, as.Epochs)
		}
	}
}

func TestJobsThatDifferInTheirEnd(t *testing.T) {
	const text = `
data: {synthetic: {}}
model: [dense: {units: 4}]
loss: mean_squared_error
epochs: 10
validation: {}
early_stopping: {patience: 3}
`
	canonical := func(old, now string) *Job {
		t.Helper()
		j, err := Parse("job.yaml", bytes.Replace([]byte(text), []byte(old), []byte(now), 1))
		if err != nil {
			t.Fatal(err)
		}
		return j
	}
	was := canonical("", "")
	for _, c := range []struct {
		old, now string
		want     bool
	}{
		{"", "", false},
		{"epochs: 10", "epochs: 15", true},
		{"patience: 3", "patience: 7", true},
		{"patience: 3", "min_delta: 3", false},
		{"early_stopping: {patience: 3}", "", false},
		{"units: 4", "units: 5", false},
	} {
		is := canonical(c.old, c.now)
		if got := DiffersInEnd(was.Canonical(), is.Canonical()); got != c.want {
			t.Errorf("%q instead of %q: differs only in the end: %v", c.now, c.old, got)
		}
		as := is.EndingAs(was.Canonical())
		if equal := bytes.Equal(as.Canonical(), was.Canonical()); equal != (c.want || c.now == c.old) {
			t.Errorf("%q instead of %q: equal with the same end: %v", c.now, c.old, equal)
		}
	}
}
