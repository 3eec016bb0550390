package job

import (
	"bytes"
	"strings"
	"testing"
)

func TestMistakesInSync(t *testing.T) {
	for text, want := range map[string]string{
		"sync: {local_steps: 25}":                                    "sync.virtual_workers: missing",
		"sync: {virtual_workers: -1}":                                "sync.virtual_workers: -1 is not allowed",
		"sync: {virtual_workers: 4, local_steps: 0}":                 "sync.local_steps: 0 is not allowed",
		"sync: {virtual_workers: 4, local_steps: 1001}":              "sync.local_steps: 1001 is not allowed",
		"sync: {virtual_workers: 4, local_steps: 2}\noptimizer: sgd": "want 1 with the optimizer sgd; more local steps need adam or adamw",
		"sync: {virtual_workers: 3}":                                 "a divisor of 4, the number of microbatches of a step; or batch: {global: 132, microbatch: 22}",
		"sync: {virtual_workers: 8}\nbatch: {microbatch: 32}":        "or batch: {global: 128, microbatch: 16}",
		"sync: {bits: 3}":                                            "sync.bits: 3 is not allowed",
		"sync: {bits: 9}":                                            "sync.bits: 9 is not allowed",
		"sync: {virtual_workers: 4, local_step: 2}":                  "did you mean local_steps?",
	} {
		if _, err := Parse("job.yaml", []byte(pretrained+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestTheDefaultMicrobatchSuitsTheVirtualWorkers(t *testing.T) {
	for text, want := range map[string]int{
		"sync: {virtual_workers: 2, bits: 8}":              32,
		"sync: {virtual_workers: 2}":                       32,
		"sync: {virtual_workers: 8}":                       16,
		"sync: {virtual_workers: 2}\nbatch: {global: 100}": 25,
	} {
		j, err := Parse("job.yaml", []byte(pretrained+text))
		if err != nil {
			t.Fatal(err)
		}
		if j.Batch.Microbatch != want || j.Sync.LocalSteps != 1 {
			t.Errorf("%s: microbatches of %d and %d local steps, want %d and 1", text, j.Batch.Microbatch, j.Sync.LocalSteps, want)
		}
		if m, err := Restore(j.Canonical()); err != nil || !bytes.Equal(m.Canonical(), j.Canonical()) || *m.Sync != *j.Sync {
			t.Errorf("%s is restored as another job (%v)", text, err)
		}
	}
}

func TestOnlyMoreBitsThanTheDefaultMakeAnotherJob(t *testing.T) {
	t.Parallel()
	canonical := func(bits string) []byte {
		j, err := Parse("job.yaml", []byte(pretrained+"sync: {local_steps: 1"+bits+"}"))
		if err != nil {
			t.Fatal(err)
		}
		return j.Canonical()
	}
	usual := canonical("")
	if bytes.Contains(usual, []byte("bits")) || !bytes.Equal(canonical(", bits: 4"), usual) {
		t.Errorf("the default has changed the canonical form: %s", usual)
	}
	if bytes.Equal(canonical(", bits: 8"), usual) {
		t.Error("a job with 8 bits has the canonical form of one with 4")
	}
}
