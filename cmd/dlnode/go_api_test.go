package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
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
	if about, err := runner.ReadAbout(rundir.Dir(dir)); err != nil || !slices.Contains(about.Given, "epochs") || slices.Contains(about.Given, "seed") {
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

// scores MODEL [--on=DATA] [--against=MODEL] checks that package infer computes the scores of dlnode eval --json.
func sameScoresInGo(ts *testscript.TestScript, args []string) {
	ts.Check(ts.Exec("dlnode", slices.Concat([]string{"eval", "--json"}, args)...))
	var printed struct {
		Scorecard scorecard.Card
		LeftOut   int `json:"left_out"`
	}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &printed))
	card := printed.Scorecard
	want := &infer.Scorecard{Split: card.Split, Records: card.Records, Of: card.Of, LeftOut: printed.LeftOut, Baseline: card.Baseline, Notes: card.Notes}
	for _, s := range card.Scores {
		score := infer.Score{Name: s.Name, Title: s.Title, Records: s.Records, Estimate: infer.Estimate(s.Tuned)}
		if s.Base != nil {
			score.Comparison = &infer.Comparison{Against: infer.Estimate(*s.Base), Difference: infer.Estimate(*s.Difference), Verdict: infer.Verdict(s.Conclusion)}
		}
		if s.Baseline != nil {
			score.Baseline = &s.Baseline.Value
		}
		want.Scores = append(want.Scores, score)
	}
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} { // the default cache of each system
		ts.Setenv(name, ts.MkAbs("home"))
	}
	ts.Check(ts.Exec("dlnode", slices.Concat([]string{scoreFlag}, args)...))
	got := &infer.Scorecard{}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), got))
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(infer.Scorecard{}, "Warnings", "Remarks")); diff != "" || len(got.Scores) == 0 {
		ts.Fatalf("%d scores; -eval +infer:\n%s", len(got.Scores), diff)
	}
}

// scoreFlag makes the test binary a Go program that scores a model, with the working directory and the cache of a script.
const scoreFlag = "--score-in-go"

func scoreInGo(args []string) error {
	var o infer.ScoreOptions
	flags := flag.NewFlagSet(scoreFlag, flag.ExitOnError)
	flags.StringVar(&o.Data, "on", "", "")
	flags.StringVar(&o.Against, "against", "", "")
	model, err := infer.Load(args[0])
	if err := errors.Join(err, flags.Parse(args[1:])); err != nil {
		return err
	}
	card, err := model.Score(context.Background(), o)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(card)
}
