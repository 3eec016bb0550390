package train_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A logPart is a file of a growing log.
type logPart struct {
	name    string
	content []byte
}

// randomLog returns the parts of a log in the order in which they arrive. The day is a partition or a column, whose
// row groups then cut days. The first three parts have the days 1 to 3, and fill the first period.
func randomLog(t *testing.T, r *rand.Rand, partitioned bool) (all []logPart) {
	groupRows, first, day := 10+r.IntN(60), 0, 0
	for i := range 9 + r.IntN(4) {
		count := 1 + r.IntN(150)
		if i < 3 {
			count = 150
		}
		if i < 3 || r.IntN(3) > 0 {
			day++
		}
		rows, name := parquetfile.ClickLog(first, first+count), fmt.Sprintf("part-%02d.parquet", i)
		if first += count; partitioned {
			name = fmt.Sprintf("day=%d/%s", day, name)
		} else {
			rows[0] = append(rows[0], "day")
			for n := 1; n < len(rows); n++ {
				if i >= 3 && r.IntN(100) == 0 {
					day++
				}
				rows[n] = append(rows[n], strconv.Itoa(day))
			}
		}
		content, err := parquetfile.Encode(rows, groupRows)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, logPart{name, content})
	}
	return all
}

func (p logPart) writeTo(t *testing.T, dir string) {
	path := filepath.Join(dir, "log", p.name)
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = os.WriteFile(path, p.content, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// randomPeriodsJob returns a job with all that has to carry over to the next night: the state of two optimizers, a
// step counter, random numbers and moving averages.
func randomPeriodsJob(t *testing.T, r *rand.Rand, partitioned bool) *job.Job {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	text := fmt.Sprintf(`seed: %d
data:
  csv:
    {path: log, in_place: true, partitions: %v, target: y, ids: [user, color], id_bins: 256, ignore: [day, n],
     missing: median, test_split: 0, periods: {by: [day], rows: %d}}
model:
  - embedding: {input_dim: 256, output_dim: 2, sparse: true, inputs: ids}
  - flatten: {name: from_ids}
  - concat: {inputs: [from_ids, table]}
  - dense: {units: 4, activation: relu}
  - %s
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
metrics: [auc]
optimizer: {adamw: {learning_rate: %s}}
sparse_optimizer: {%s: {learning_rate: 0.1}}
batch: {global: %d, microbatch: 8}
shuffle: shards
`, r.IntN(1000), partitioned, 1+r.IntN(300), pick("dropout: {rate: 0.3}", "batch_normalization: {}"),
		pick("0.01", "{schedule: linear, initial: 0.01}"), pick("adagrad", "adam"), 8+8*r.IntN(6))
	j, err := job.Parse("log.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return j
}

// stopAtAnEpoch trains until the end of the first period is reported, which may be the end of the run.
func stopAtAnEpoch(t *testing.T, cfg train.Config) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cfg.Line = func(l train.Line) {
		if l.Epoch != nil {
			cancel()
		}
	}
	if _, err := train.Run(ctx, cfg); err != nil && ctx.Err() == nil {
		t.Fatal(err)
	}
}

func TestNightlyRunsEndWithTheModelAndTheScoresOfOneRun(t *testing.T) {
	longtest.OnlyOrRaced(t)
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			r, dir, partitioned := rand.New(rand.NewPCG(seed, 106)), t.TempDir(), seed%2 == 0
			cfg := train.Config{
				Job:  randomPeriodsJob(t, r, partitioned),
				Data: dataset.Env{Dir: dir, CacheDir: t.TempDir()}, Dir: t.TempDir(), Threads: 1,
			}
			for i, part := range randomLog(t, r, partitioned) {
				part.writeTo(t, dir)
				switch kind := r.IntN(4); {
				case i < 2, kind == 0: // a night is missed
				case kind == 1:
					stopAtAnEpoch(t, cfg)
				default:
					run(t, cfg)
				}
			}
			nightly := run(t, cfg)
			cfg.Dir, cfg.Threads = t.TempDir(), 2
			whole := run(t, cfg)
			if len(whole.Periods) < 3 || len(nightly.History) >= len(whole.History) {
				t.Fatalf("the last night has learned %d of %d periods", len(nightly.History), len(whole.Periods))
			}
			if nightly.ModelSHA256 != whole.ModelSHA256 {
				t.Errorf("the nights end with %s, and one run with %s", nightly.ModelSHA256, whole.ModelSHA256)
			}
			if got, want := fmt.Sprint(nightly.Periods), fmt.Sprint(whole.Periods); got != want {
				t.Errorf("the nights have the scores\n%s\nand one run has\n%s", got, want)
			}
		})
	}
}

func TestAWeightCountsInTheScoresOfAPeriodAsCopiesOfItsRowDo(t *testing.T) {
	t.Parallel()
	const text = `data:
  csv: {path: log, in_place: true, partitions: true, target: y, ignore: [day, n, price], sample_weight: w,
    test_split: 0, periods: {by: [day], rows: 100}}
model: [{dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
metrics: [accuracy, auc, precision]
optimizer: {sgd: {learning_rate: 0.5}}
batch: {global: 50, microbatch: 10}
shuffle: shards
`
	secondPeriod := func(version int, copies bool) report.Period {
		dir := t.TempDir()
		for day := range 2 {
			all := parquetfile.ClickLog(100*day, 100*day+100)
			rows := [][]string{append(all[0], "w")}
			for i, row := range all[1:] {
				if weight := 1 + 4*(i%2); copies && day == 1 {
					rows = append(rows, slices.Repeat([][]string{append(row, "1")}, weight)...)
				} else {
					rows = append(rows, append(row, strconv.Itoa(weight)))
				}
			}
			content, err := parquetfile.Encode(rows, 1000)
			if err != nil {
				t.Fatal(err)
			}
			logPart{fmt.Sprintf("day=%d/a.parquet", day), content}.writeTo(t, dir)
		}
		j, err := job.Parse("log.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		j.Resume(version)
		env := dataset.Env{Dir: dir, CacheDir: t.TempDir()}
		return run(t, train.Config{Job: j, Data: env, Dir: t.TempDir(), Threads: 2}).Periods[1]
	}
	isClose := func(a, b report.Number) bool { return math.Abs(float64(a-b)) < 1e-6 }
	got, want := secondPeriod(12, false), secondPeriod(12, true).Scores
	if !slices.EqualFunc(got.WeightedScores, want, isClose) || isClose(got.Scores[2], want[2]) {
		t.Errorf("the scores are %v, and %v with weights; want %v with weights", got.Scores, got.WeightedScores, want)
	}
	if old := secondPeriod(11, false); old.WeightedScores != nil {
		t.Errorf("the state of numerics 11 has the weighted scores %v", old.WeightedScores)
	}
}
