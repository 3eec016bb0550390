package runner

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

func TestAJobThatCannotUseItsMachinesNamesTheFlag(t *testing.T) {
	t.Parallel()
	const text = `data: synthetic
model: [{dense: {units: 2000}}, {dense: {units: 2000}}, {dense: {units: 10, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: adam
batch: {global: 32, microbatch: 8}
epochs: 1000`
	for machines, want := range map[int]string{
		1: `^$`,
		4: `no gain from 4 fast machines .* the network.*--machines 4`,
		5: `work for only 4 machines.*--machines 5`,
	} {
		j, err := job.Parse("job.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		train, test, err := task.OpenData(t.Context(), j, dataset.Env{})
		if err != nil {
			t.Fatal(err)
		}
		work, err := task.New(j, train, test)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		var r Request
		r.Job, r.Expect = j, machines
		r.WarnOfMisfit(t.Context(), work, slog.New(slog.NewTextHandler(&log, nil)))
		if !regexp.MustCompile(want).MatchString(log.String()) {
			t.Errorf("%d machines: got %q, want a match of %q", machines, &log, want)
		}
	}
}
