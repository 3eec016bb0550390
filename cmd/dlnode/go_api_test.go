package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
	"github.com/dlnode/dlnode/tune/search"
)

// commandOutput runs the command in a process of its own. TestMain has put it on the PATH.
func commandOutput(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "dlnode", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("dlnode %s: %v\n%s", args, err, out)
	}
	return string(out)
}

func TestPackageTrainResumesARunOfTheCommand(t *testing.T) {
	t.Parallel()
	file, dir := filepath.Join(t.TempDir(), "job.yaml"), t.TempDir()
	command := func(epochs, dir string) string {
		text := "data: {synthetic: {samples: 64, features: 4, classes: 2}}\nmodel: [dense: {units: 2, activation: softmax}]\n" +
			"loss: sparse_categorical_crossentropy\nepochs: " + epochs
		check(t, os.WriteFile(file, []byte(text), 0o644))
		return commandOutput(t, "run", "--dir", dir, file)
	}
	command("2", dir)
	want := command("5", t.TempDir())
	j, err := job.Load(file)
	check(t, err)
	got, err := train.Run(t.Context(), train.Config{Job: j, Dir: dir})
	if err != nil || !got.Finished || !strings.Contains(want, "model_sha256="+got.ModelSHA256) {
		t.Errorf("model %s (%v), but the command prints\n%s", got.ModelSHA256, err, want)
	}
	if about, err := readAbout(dir); err != nil || !slices.Contains(about.Given, "epochs") || slices.Contains(about.Given, "seed") {
		t.Errorf("the page gets %q as the fields of the job file (%v)", about.Given, err)
	}
}

func TestPackageSearchGivesTheResultsOfTheCommand(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const file = "../../tune/search/testdata/search.yaml"
	got, err := search.Run(t.Context(), file, search.Config{Dir: t.TempDir()})
	check(t, err)
	for _, state := range []tune.State{tune.Finished, tune.Stopped, tune.Failed} {
		if !slices.ContainsFunc(got.Trials, func(r tune.Result) bool { return r.State == state }) {
			t.Errorf("no trial is %v", state)
		}
	}
	if want := commandOutput(t, "tune", "--dir", t.TempDir(), file); !strings.Contains(want, tune.Digest(got.Trials)) {
		t.Errorf("trials %+v, but the command prints\n%s", got.Trials, want)
	}
}
