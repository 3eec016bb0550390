package run

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// preparedIn opens the run of a small job, which has 4 steps in an epoch.
func preparedIn(t *testing.T, dir rundir.Dir, fields string) *Prepared {
	t.Helper()
	j, err := job.Parse("job.yaml", []byte("data: {synthetic: {samples: 32, features: 2, classes: 2}}\nbatch: 8\n"+
		"model: [dense: {units: 2, activation: softmax}]\nloss: sparse_categorical_crossentropy\n"+fields))
	if err != nil {
		t.Fatal(err)
	}
	origin, err := Loader{}.FindOrigin(t.Context(), j, dir.Checkpoints(), "")
	if err != nil {
		t.Fatal(err)
	}
	p, err := Loader{}.Prepare(t.Context(), j, origin)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func TestOnlyARunThatCanBeContinuedIsNamed(t *testing.T) {
	t.Parallel()
	saveStep6 := func(p *Prepared, _ rundir.Dir) error {
		_, err := p.store.Save(&checkpoint.Snapshot{
			Trajectory: p.Task.Trajectory, Transition: 6, Step: 6, Meta: []byte("{}"), Job: p.Task.Job.Canonical(),
		})
		return err
	}
	dispatch := func(p *Prepared, dir rundir.Dir) error {
		invitation := map[string]any{"Run": p.Task.Trajectory, "Job": string(p.Task.Job.Canonical())}
		return errors.Join(os.MkdirAll(string(dir), 0o777),
			files.WriteJSON(dir.Machines(), map[string]any{"Invitation": invitation}))
	}
	otherData := func(p *Prepared, dir rundir.Dir) error {
		other := *p.Task
		other.Trajectory[0]++
		return saveStep6(&Prepared{Existing: p.Existing, Task: &other}, dir)
	}
	for about, c := range map[string]struct {
		before, now string
		leave       func(*Prepared, rundir.Dir) error
		want        string
	}{
		"more epochs":        {"epochs: 2", "epochs: 3", saveStep6, "warning: this job has already"},
		"an earlier release": {"epochs: 2\nnumerics: 8", "epochs: 2", saveStep6, "reached step 6"},
		"on other machines":  {"epochs: 2", "epochs: 2", dispatch, "warning: this job also has a run"},
		"past the end":       {"epochs: 2", "epochs: 1", saveStep6, ""},
		"another seed":       {"epochs: 2\nseed: 7", "epochs: 2", saveStep6, ""},
		"other data":         {"epochs: 2", "epochs: 2", otherData, ""},
	} {
		runs := rundir.Dir(filepath.Join(t.TempDir(), rundir.Parent))
		if err := c.leave(preparedIn(t, runs.Node("first"), c.before), runs.Node("first")); err != nil {
			t.Fatal(err)
		}
		var named string
		for _, note := range preparedIn(t, runs.Node("second").Node("host"), c.now).Notes {
			if strings.Contains(note.Text, string(runs.Node("first"))) {
				named += NoteText(note)
			}
		}
		if (named == "") != (c.want == "") || !strings.Contains(named, c.want) {
			t.Errorf("%s: the notes say %q, want %q", about, named, c.want)
		}
	}
}
