package replica

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
)

func TestWhatARunMayChangeIsNoReasonToRejectIt(t *testing.T) {
	t.Parallel()
	cosine, err := job.Parse("job.yaml", []byte("data: mnist\nmodel: [{dense: {units: 1}}]\nloss: mse\noptimizer: {adam: {learning_rate: {schedule: cosine, initial: 0.1}}}\n"))
	if err != nil {
		t.Fatal(err)
	}
	task := simTask(t)
	for name, c := range map[string]struct {
		change func(there *job.Job)
		want   string
	}{
		"other data":              {func(*job.Job) {}, "the data has changed, or the run was started with --fork, which must be passed again"},
		"other data and numerics": {func(there *job.Job) { there.Numerics = numerics.Newest }, "the data has changed, or the run was started with --fork, which must be passed again"},
		"another seed":            {func(there *job.Job) { there.Seed = 8 }, "seed: 7 here, 8 there"},
		"a rate that follows the run": {func(there *job.Job) { there.Optimizer = cosine.Optimizer },
			"epochs: 14 here, 15 there (the learning rate schedule depends on the length of the run)\noptimizer.adam.learning_rate: 0.001 here, "},
	} {
		there, stopping := *task.Job, *task.Job.EarlyStopping
		there.Epochs++
		stopping.Patience++
		there.EarlyStopping = &stopping
		c.change(&there)
		got := strings.Join(differences(task, checkpoint.Run{Job: there.Canonical()}), "\n")
		if whole := !strings.HasSuffix(c.want, "here, "); whole && got != c.want || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: the differences are\n%s\nwant\n%s", name, got, c.want)
		}
	}
}
