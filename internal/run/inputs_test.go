package run

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/job"
)

func TestJobsShareInputsUnlessTheirSamplesOrTrainedWeightsDiffer(t *testing.T) {
	const (
		common  = "seed: 1\nloss: sparse_categorical_crossentropy\noptimizer: adam\nbatch: 8\n"
		scratch = common + "data: {csv: {path: a.csv, target: y}}\nmodel: [{dense: {units: 4}}, {dense: {units: 2, activation: softmax}}]"
		tuning  = common + "data: {chats: {path: a.jsonl}}\npretrained: a/b\nlora: {rank: 4, alpha: 2}"
	)
	parse := func(text string) *job.Job {
		j, err := job.Parse("job.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return j
	}
	for _, c := range []struct{ text, old, new, want string }{
		{scratch, "units: 4", "units: 5", ""},
		{scratch, "seed: 1", "seed: 2", ""},
		{scratch, "a.csv", "b.csv", "data"},
		{tuning, "adam\nbatch: 8", "sgd\nbatch: 4", ""},
		{tuning, "alpha: 2", "alpha: 3", ""},
		{tuning, "rank: 4", "rank: 5", "lora"},
		{tuning, "seed: 1", "seed: 2", "seed"},
		{tuning, "a/b", "a/c", "pretrained"},
	} {
		if got := OtherInputs(parse(c.text), parse(strings.Replace(c.text, c.old, c.new, 1))); got != c.want {
			t.Errorf("with %q: got %q, want %q", c.new, got, c.want)
		}
	}
}
