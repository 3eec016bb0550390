package draft

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	preprocessing "github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// bestFigure trains a task for some epochs, and returns the highest validation value of its last metric.
func bestFigure(t *testing.T, task *train.Task, epochs int) (best float64) {
	t.Helper()
	task.Job.Epochs = epochs
	fitted, err := train.Fit(t.Context(), task, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, epoch := range fitted.History {
		best = max(best, float64(epoch.Validation[len(epoch.Validation)-1]))
	}
	return best
}

// The ad decides the click, and its ID is an arbitrary number. The true rates have an AUC of about 0.8.
func TestTheJobForClicksLearnsTheRateOfEachAd(t *testing.T) {
	t.Parallel()
	const seed = 1
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	ads := random.Perm(9000)[:40]
	table := rows("user_id,ad_id,price,click", 3000, func(int) string {
		ad := random.IntN(len(ads))
		click := int([]float64{0.05, 0.6}[ad%2] + random.Float64())
		return fmt.Sprintf("%d,%d,%.2f,%d", random.IntN(500), ads[ad], 99*random.Float64(), click)
	})
	text, task := draftFor(t, map[string]string{"log.csv": table}, "click")
	hasOnlyAd := strings.Contains(text, "ids: [ad_id]") && strings.Contains(text, "ignore: [user_id]")
	if !hasOnlyAd || strings.Contains(text, "numeric: [") {
		t.Errorf("want only the ad as an ID, and neither as a number, in\n%s", text)
	}
	if auc := bestFigure(t, task, 3); auc < 0.75 {
		t.Errorf("the validation AUC is %v, want about 0.8", auc)
	}
}

// Eight of 60 items decide the click. The true rates have an AUC of about 0.93.
func TestTheJobForListsLearnsEachItemWithAnyNumberOfThreads(t *testing.T) {
	t.Parallel()
	const seed = 3
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	table := rows("seen,tags,click", 2500, func(i int) string {
		seen, rate := random.Perm(60)[:random.IntN(12)], 0.05
		if slices.ContainsFunc(seen, func(item int) bool { return item%8 == 0 }) {
			rate = 0.9
		}
		return fmt.Sprintf("%v,['t%d'],%d", seen, i%7, int(rate+random.Float64()))
	})
	text, task := draftFor(t, map[string]string{"log.csv": table}, "click")
	const lists = "id_lists: [{column: seen, maxlen: 16, bins: 4096}, {column: tags, maxlen: 8, bins: 4096}]"
	if !strings.Contains(text, lists) {
		t.Errorf("want %s in\n%s", lists, text)
	}
	if auc := bestFigure(t, task, 2); auc < 0.85 {
		t.Errorf("the validation AUC is %v, want about 0.9", auc)
	}
	var params [][]float32
	for _, threads := range []int{1, 3} {
		fitted, err := train.Fit(t.Context(), task, threads, nil)
		if err != nil {
			t.Fatal(err)
		}
		params = append(params, fitted.Params)
	}
	if !slices.Equal(params[0], params[1]) {
		t.Error("the weights depend on the number of threads")
	}
}

func TestTheJobForRatingsLearnsUsersAndMovies(t *testing.T) {
	t.Parallel()
	const seed = 2
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	effects := random.Perm(140)
	table := rows("userId,movieId,rating,timestamp", 1500, func(int) string {
		user, movie := random.IntN(60), 60+random.IntN(80)
		return fmt.Sprintf("%d,%d,%.2f,%d", user, movie, float64(effects[user]+effects[movie])/56, random.IntN(1e9))
	})
	_, task := draftFor(t, map[string]string{"ratings.csv": table}, "")
	if r2 := bestFigure(t, task, 3); r2 < 0.9 {
		t.Errorf("the validation R² is %v, want about 1", r2)
	}
}

func TestIDsCombineWithTextsAndSeveralTargets(t *testing.T) {
	t.Parallel()
	table := rows("user_id,item_id,review,stars,kept", 240, func(i int) string {
		return fmt.Sprintf("%d,%d,%s,%d.5,%d", i%23, i%29, sentence(i), i%23+i%29, i%7%2)
	})
	text, _ := draftFor(t, map[string]string{"table.csv": table}, "stars,kept")
	if !strings.Contains(text, "concat: {inputs: [from_review, from_ids]}") || !strings.Contains(text, "sparse_optimizer") {
		t.Errorf("want the text and the IDs in\n%s", text)
	}
}

// logOf describes a table with so many samples, and with 26 ID columns if hasIDs is set.
func logOf(samples int, hasIDs bool) subject {
	spec, _ := dataset.NewSpec("csv")
	table := spec.(*dataset.CSV)
	table.Path, table.Target = "log.csv", "clicked"
	info := dataset.Info{Input: []int{26}, Target: 1, Classes: 2}
	if hasIDs {
		columns := &dataset.Columns{IDs: make([]preprocessing.IDColumn, 26), IDBins: 1 << 20}
		info.Inputs, info.Preprocess = []dataset.Part{{Name: "ids", Shape: info.Input}}, &dataset.Preprocess{Table: columns}
	}
	return subject{Name: "log", Data: recipe.Data{Spec: spec, Info: info, Samples: samples}}
}

func TestAForecastCountsOnlyTheRowsOfAStep(t *testing.T) {
	t.Parallel()
	table := rows("user_id,item_id,y", 3000, func(i int) string { return fmt.Sprintf("%d,%d,%d", i%23, i%29, i%2) })
	text, _ := draftFor(t, map[string]string{"table.csv": table}, "y")
	w := workOf(t, text)
	if !w.IsTable {
		t.Error("the work is not that of a table")
	}
	const width, batch, bins = 16, 128, 4096
	if rows := w.RowParams * batch / width; rows < 20 || rows > 23+29 || w.Params > bins*width/2 {
		t.Errorf("a step exchanges %.0f rows and %d other parameters", rows, w.Params)
	}
	j, err := job.Parse("job.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	w.Samples = 1e8
	for _, l := range (Request{Machines: 8}).candidates(j, w) {
		if l.localSteps > 1 {
			t.Fatalf("a sparse embedding gets rounds: %+v", l)
		}
	}
}

// workOf returns the work of a job.
func workOf(t *testing.T, text string) Work {
	t.Helper()
	j, err := job.Parse("job.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	data, test, err := task.OpenData(t.Context(), j, dataset.Env{CacheDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer dataset.Close(data, test)
	built, err := task.New(j, data, test)
	if err != nil {
		t.Fatal(err)
	}
	w, err := measureWork(t.Context(), built, j.Batch.Microbatch)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestALargeTableGetsWiderVectors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ columns, samples, want int }{
		{10, 1e4, 16}, {11, 1e4, 8}, {22, 4e6, 4}, {22, 4e7, 8}, {20, 4e7, 16}, {41, 1e9, 4},
	} {
		if got := embeddingWidth(c.columns, c.samples); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
