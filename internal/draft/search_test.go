package draft

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

const loraJob = `pretrained: a/b
data: {chats: {path: chats.jsonl}}
lora: {rank: 8}
loss: sparse_categorical_crossentropy
optimizer: {adamw: {learning_rate: {schedule: linear, initial: 0.0012, warmup_ratio: 0.1}}}
batch: {global: 8, microbatch: 2} # enough microbatches for 4 nodes
validation: {split: 0.1}
`

func parsedSearch(t *testing.T, jobText string) *tune.Search {
	t.Helper()
	text, err := searchAround(jobText, "a.yaml")
	check(t, err)
	s, err := tune.Parse("a.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return s
}

func TestTheFirstTrialOfASearchIsItsJob(t *testing.T) {
	t.Parallel()
	jobs := []string{loraJob, loraJob + "sync: {local_steps: 1}\n", loraJob + "sync: {virtual_workers: 4, local_steps: 8}\n"}
	for _, e := range examples.All() {
		jobs = append(jobs, string(e.Text))
	}
	for _, text := range jobs {
		want, err := job.Parse("job.yaml", []byte(text))
		check(t, err)
		s := parsedSearch(t, text)
		got, err := s.Job(s.Suggest(0, nil))
		check(t, err)
		if want.Validation == nil {
			got.Validation = nil
		}
		if diff := job.Diff(got.Canonical(), want.Canonical()); len(diff) > 0 {
			t.Errorf("%s: %q", want.Name, diff)
		}
	}
}

func TestFineTuningTriesFiveSettings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		loraJob:                           "0.0006 8, 0.0012 4, 0.0012 8, 0.002 4, 0.002 8",
		loraJob + "steps_per_epoch: 50\n": "0.0003, 0.0006, 0.0012, 0.002, 0.0036",
	} {
		s, tried := parsedSearch(t, text), map[string]bool{}
		for trial := range s.Trials {
			var values []string
			for _, p := range s.Params {
				values = append(values, p.Text(s.Suggest(trial, nil)[p.Name]))
			}
			tried[strings.Join(values, " ")] = true
		}
		if got := strings.Join(slices.Sorted(maps.Keys(tried)), ", "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestASearchAroundAJobWithPeriodsHoldsOutNoRows(t *testing.T) {
	t.Parallel()
	const text = `data: {csv: {path: log, in_place: true, target: y, periods: {by: [dt], rows: 100}}}
model:
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
optimizer: {adamw: {learning_rate: 0.003}}
shuffle: shards
`
	s := parsedSearch(t, text)
	j, err := s.Job(s.Suggest(0, nil))
	check(t, err)
	if j.Validation != nil || s.Objective.Name != "val_loss" {
		t.Errorf("validation %v, objective %s", j.Validation, s.Objective.Name)
	}
}
