package draft

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

func TestTheRunFollowsFromTheSizeOfTheTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		samples              int
		hasIDs               bool
		settings             Settings
		batch, epochs, steps int
	}{
		"a tiny table":     {200, false, nil, 16, 100, 0},
		"a small table":    {16_000, false, nil, 512, 55, 0},
		"ten passes":       {500_000, false, nil, 2048, 30, 74},
		"four passes":      {4e6, false, nil, 8192, 24, 81},
		"two with IDs":     {400_000, true, nil, 1024, 16, 44},
		"one pass":         {4e6, true, nil, 4096, 8, 121},
		"the largest step": {1e8, true, nil, 32768, 8, 382},
		"another batch":    {4e6, true, Settings{BatchSize: "1024"}, 1024, 8, 482},
		"given passes":     {4e6, true, Settings{Epochs: "2"}, 8192, 2, 0},
	} {
		d := logOf(c.samples, c.hasIDs)
		d.Settings = c.settings
		_, j, err := Request{Settings: c.settings}.withSettings(fromScratch(d).String())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if j.Batch.Global != c.batch || j.Epochs != c.epochs || j.StepsPerEpoch != c.steps {
			t.Errorf("%s: batch %d and %d epochs of %d steps, want %+v", name, j.Batch.Global, j.Epochs, j.StepsPerEpoch, c)
		}
		if held := j.Validation.Split * float64(c.samples); held > 1.1*enoughToValidate {
			t.Errorf("%s: %.0f validation samples", name, held)
		}
		if j.Batch.Global >= 2048 && j.Batch.Microbatches() < 16 {
			t.Errorf("%s: a step has only %d microbatches", name, j.Batch.Microbatches())
		}
	}
}

func TestAFewMoreRowsChangeThePlanLittle(t *testing.T) {
	t.Parallel()
	before := planTable(logOf(100, false))
	for rows := 101; rows < 1e9; rows += rows / 100 {
		p := planTable(logOf(rows, false))
		changes := func(a, b int) float64 { return math.Abs(math.Log2(float64(a) / float64(b))) }
		isSmooth := changes(p.passes, before.passes) <= 1 && changes(p.batch.Global, before.batch.Global) <= 1
		if !isSmooth || p.units < before.units || p.units > before.units+32 || p.passes > before.passes {
			t.Fatalf("%d rows get %+v, after %+v", rows, p, before)
		}
		before = p
	}
}

func TestTheJobForATableOfAnySizeIsTheStartOfASearch(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	for rows := 100; rows < 1e8; rows *= 3 {
		for _, hasIDs := range []bool{false, true} {
			text, err := searchAround(fromScratch(logOf(rows, hasIDs)).String(), "search.yaml")
			if err == nil {
				_, err = tune.Parse("search.yaml", []byte(text))
			}
			if err != nil {
				t.Errorf("%d rows: %v", rows, err)
			}
		}
	}
}

func TestASinglePassGetsOneLayerThatGrowsWithTheData(t *testing.T) {
	t.Parallel()
	for samples, want := range map[int]string{2e6: "units: 32,", 4e6: "units: 32,", 1e8: "units: 256,"} {
		layers := planTable(logOf(samples, true)).hiddenLayers()
		if len(layers) != 1 || !strings.Contains(layers[0], want) {
			t.Errorf("%d samples get %q, want one layer with %s", samples, layers, want)
		}
	}
}

// A later command changes the file that an earlier one has written, possibly of an earlier release.
func TestLaterSettingsKeepThePasses(t *testing.T) {
	t.Parallel()
	text := fromScratch(logOf(4e6, true)).String()
	const remark = "# a pass over the data is 8 epochs, for frequent validation"
	old := strings.NewReplacer(plannedFor, "# ", remark, "# an epoch is an eighth of a pass over the data").Replace(text)
	for name, c := range map[string]struct {
		text         string
		halved, more int // the steps of an epoch with half the batch, and then with --epochs
	}{
		"as written":          {text, 242, 0},
		"without the remark":  {strings.Replace(text, remark, "", 1), 242, 0},
		"an earlier release":  {old, 242, 0},
		"edited by the owner": {set(text, stepsPerEpoch, "50"), 50, 50},
	} {
		var got []int
		for _, s := range []Settings{{BatchSize: "2048"}, {Epochs: "3"}} {
			var j *job.Job
			var err error
			if c.text, j, err = (Request{Settings: s}).withSettings(c.text); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			got = append(got, j.StepsPerEpoch)
		}
		if got[0] != c.halved || got[1] != c.more {
			t.Errorf("%s: got the steps %v, want %d and %d", name, got, c.halved, c.more)
		}
	}
}

// The target has six periods in one column, and another column has wild outliers.
func TestTheJobForATableLearnsASteepCurveBesideOutliers(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	const seed = 4
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	table := rows("x,kind,flag,wild,y", 3000, func(i int) string {
		x, wild := random.Float64(), random.Float64()
		y := math.Sin(12*math.Pi*x) + 2*wild
		if i%300 == 0 {
			wild = 1e9
		}
		return fmt.Sprintf("%.4f,%c,%d,%.4f,%.4f", x, 'a'+i%3, i%2, wild, y)
	})
	text, task := draftFor(t, map[string]string{"table.csv": table}, "y")
	for _, tensor := range task.Model.Tensors() {
		if tensor.Name == "from_input/frequency" && tensor.Shape[0] != 2 {
			t.Errorf("%d features are embedded, want x and wild", tensor.Shape[0])
		}
	}
	if r2 := bestFigure(t, task, 40); r2 < 0.95 || strings.Contains(text, "non_negative") {
		t.Errorf("the validation R² is %v, want about 1, and a target that may be negative in\n%s", r2, text)
	}
}
