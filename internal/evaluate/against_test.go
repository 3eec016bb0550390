package evaluate

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// untrained returns the randomly initialized model of a job. fitted is as in dataset.Env.
func untrained(t *testing.T, text string, fitted *dataset.Preprocessing) *run.Run {
	j, err := job.Parse("job.yaml", []byte(text))
	must(t, err)
	task, err := run.Loader{Env: dataset.Env{CacheDir: t.TempDir(), Fitted: fitted}}.Task(t.Context(), j, nil)
	must(t, err)
	defer dataset.Close(task.Train, task.Test)
	return &run.Run{Name: "other", Snapshot: step.Snapshot(task, task.Start())}
}

func written(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(content), 0o644))
	return path
}

// The model tags each word on its own, so its answers don't depend on its windows.
func TestAModelEqualsItselfUnderOtherWindowsAndBatches(t *testing.T) {
	t.Parallel()
	const seed, texts = 5, 25
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	words, tags := strings.Fields("the good bad film films soup soups"), strings.Fields("O O B-X I-X B-Y")
	var conll strings.Builder
	for range texts {
		for range 1 + random.IntN(70) {
			fmt.Fprintln(&conll, words[random.IntN(len(words))], tags[random.IntN(len(tags))])
		}
		conll.WriteString("\n")
	}
	path := written(t, "a.conll", conll.String())
	subwords, err := tokenizer.Open(filepath.Join("..", "family", "testdata", "bert"))
	must(t, err)
	tagger := func(window, batch int) *run.Run {
		steps := &dataset.Preprocess{Text: &text.Tokenizer{Options: text.Default()}}
		steps.Text.Subwords = subwords
		return untrained(t, fmt.Sprintf("data: {tagged: {path: '%s', maxlen: %d}}\nbatch: %d\nloss: sparse_categorical_crossentropy\n"+
			"model: [embedding: {input_dim: %d, output_dim: 8}, dense: {units: 5, activation: softmax}]", path, window, batch, subwords.Size()),
			&dataset.Preprocessing{Preprocess: steps})
	}
	for round := range 4 {
		a, b, limit := 8+random.IntN(16), 24+random.IntN(100), []int{texts, 7}[round%2]
		r, err := Run(t.Context(), Request{
			Model: tagger(a, 1+random.IntN(8)), Against: tagger(b, 1+random.IntN(8)), Data: Data{Path: path}, Scores: AllScores, Records: limit, Answers: true,
			Loader: run.Loader{Env: dataset.Env{CacheDir: t.TempDir()}},
		})
		must(t, err)
		if r.Card.Records != limit || r.Card.Of != texts || r.Scores["entity_f1"] == 0 || len(r.measures) != 1 {
			t.Errorf("windows of %d and %d: got %+v, and the columns %v", a, b, r.Card, r.measures)
		}
		for _, s := range r.Card.Scores {
			if s.Difference.Value != 0 || s.Conclusion != scorecard.Same {
				t.Errorf("windows of %d and %d: %s differs by %v, which is %q", a, b, s.Name, s.Difference.Value, s.Conclusion)
			}
		}
	}
}

func TestAComparisonNeedsTheSameLabelsAndCountsWhatIsLeftOut(t *testing.T) {
	t.Parallel()
	classifier := func(target, rows string) *run.Run {
		return untrained(t, fmt.Sprintf("data: {csv: {path: '%s', target: %s, numeric: [x]}}\nmodel: [dense: {units: 3, activation: softmax}]\n"+
			"loss: sparse_categorical_crossentropy", written(t, "t.csv", "x,y,z\n"+rows), target), nil)
	}
	const rows = "1,a,a\n2,b,b\n"
	req := Request{
		Model: classifier("y", rows+"3,c,c\n"), Against: classifier("y", rows+"4,d,d\n"), Data: Data{Path: written(t, "on.csv", "x,y,z\n"+rows+"3,c,c\n4,d,d\n5,d,d\n")},
		Scores: AllScores, Loader: run.Loader{Env: dataset.Env{CacheDir: t.TempDir()}},
	}
	if _, err := Run(t.Context(), req); err == nil || !strings.Contains(err.Error(), "not trained on: d (2)") {
		t.Errorf("got %v, want an error that lists the class which the model lacks", err)
	}
	req.Data.Where = "y=a,b,c"
	r, err := Run(t.Context(), req)
	must(t, err)
	if want := (scorecard.Excluded{BaseUnreadable: 1}); r.Card.Excluded != want || r.Card.Records != 2 {
		t.Errorf("got %+v, want 2 records and %+v", r.Card, want)
	}
	req.Against = classifier("z", rows+"3,c,c\n")
	if _, err := Run(t.Context(), req); err == nil || !strings.Contains(err.Error(), "different targets") {
		t.Errorf("got %v", err)
	}
}

func TestTheBaselineOfAForecastFollowsEachSeries(t *testing.T) {
	t.Parallel()
	rows := "day,store,item,sales\n"
	for day := range 30 {
		for series := range 4 {
			rows += fmt.Sprintf("%d,s%d,i%d,%d\n", day, series/2, series%2, 1000*series+2*day)
		}
	}
	path := written(t, "t.csv", rows)
	model := untrained(t, "data: {csv: {path: '"+path+"', target: sales, split_by_time: day}}\nmodel: [dense: {units: 1}]\nloss: mean_squared_error", nil)
	r, err := Run(t.Context(), Request{Model: model, Data: Data{Path: path}, Scores: AllScores, Baseline: true, Loader: run.Loader{Env: dataset.Env{CacheDir: t.TempDir()}}})
	must(t, err)
	const rule = "last value of the same series"
	c, b := r.Assessment.Comparisons[0], r.Card.Scores[0].Baseline
	if got := fmt.Sprintf("%.2f %.2f", c.Baseline, b.Value); got != "2.00 2.00" || c.Rule != rule || r.Card.Baseline != rule || b.Verdict != scorecard.Worse {
		t.Errorf("got %v, and %+v for %s", c, b, r.Card.Baseline)
	}
}
