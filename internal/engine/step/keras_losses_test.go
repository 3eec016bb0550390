package step

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// lossCase is a call of Keras' fit, recorded by testdata/keras_losses.py. The second half of the samples validates.
type lossCase struct {
	Name, Job     string
	Input         []int
	Labels        []dataset.Label
	X, Y, Weights []float32
	Start, End    []float32 // the parameters
	History       map[string][]float64
}

const lossCaseFields = `
name: losses
data: none
definitions: keras
numerics: 11
shuffle: none
optimizer: {sgd: {learning_rate: 0.1}}
epochs: 2
validation: {split: 0.5}
batch: {global: 5, microbatch: %d}
`

func readLossCases(t *testing.T) (all []lossCase) {
	if err := json.Unmarshal(must(os.ReadFile("testdata/keras_losses.json"))(t), &all); err != nil {
		t.Fatal(err)
	}
	return all
}

// lossCaseData adds sample weights, which may be nil, to a dataset.
type lossCaseData struct {
	dataset.Dataset
	weights []float32
}

func (d lossCaseData) Weights() bool        { return d.weights != nil }
func (d lossCaseData) Weight(i int) float32 { return d.weights[i] }

func (c lossCase) data(t *testing.T) dataset.Dataset {
	info := dataset.Info{Name: c.Name, Input: c.Input}
	for _, l := range c.Labels {
		l.Sequence = l.Classes > 0 && l.Len > 1
		info.Target += l.Len
		info.Labels = append(info.Labels, l)
	}
	if l := info.Labels[0]; len(info.Labels) == 1 {
		info.Classes, info.Sequence, info.Labels = l.Classes, l.Sequence, nil
	}
	return lossCaseData{must(dataset.NewMemory(info, nil, c.X, c.Y))(t), c.Weights}
}

func (c lossCase) job(t *testing.T, microbatch int) *job.Job {
	return must(job.Parse(c.Name, fmt.Appendf([]byte(c.Job), lossCaseFields, microbatch)))(t)
}

func (c lossCase) task(t *testing.T, microbatch int) *Task {
	task := must(NewTask(c.job(t, microbatch), c.data(t), nil))(t)
	rest := c.Start
	_, frozen := task.Trained.Held() // those of the first layer
	for _, values := range frozen {
		rest = rest[copy(values, rest):]
	}
	copy(task.start.params, rest)
	return task
}

func TestLossesAndMetricsEqualKeras(t *testing.T) {
	t.Parallel()
	for _, c := range readLossCases(t) {
		for _, microbatch := range []int{1, 3, 5} {
			t.Run(fmt.Sprint(c.Name, " in microbatches of ", microbatch), func(t *testing.T) {
				task := c.task(t, microbatch)
				var history []report.Epoch
				var params []float32
				must(FitStates(t.Context(), task, 2, func(e EpochState) {
					history, params = append(history, e.Epoch), slices.Clone(e.model.params)
				}))(t)
				_, frozen := task.Trained.Held()
				c.compare(t, task.Scalars(), history, append(slices.Concat(frozen...), params...))
			})
		}
	}
}

func (c lossCase) compare(t *testing.T, scalars []string, history []report.Epoch, params []float32) {
	if len(history) != 2 || 2*len(scalars) != len(c.History) || len(params) != len(c.End) {
		t.Fatalf("got %d epochs, %d parameters and the scalars %v", len(history), len(params), scalars)
	}
	check := func(what string, i int, got, want float64) {
		if !(math.Abs(got-want) <= 1e-5*max(1, math.Abs(want))) {
			t.Errorf("%s[%d] is %v, want %v", what, i, got, want)
		}
	}
	for epoch, e := range history {
		for i, name := range scalars {
			check(name, epoch, float64(e.Train[i]), c.History[name][epoch])
			check("val_"+name, epoch, float64(e.Validation[i]), c.History["val_"+name][epoch])
		}
	}
	for i, want := range c.End {
		check("params", i, float64(params[i]), float64(want))
	}
}

// The synthetic data of the test jobs has no label for each timestep or pixel.
func TestKerasLossesEndInTheRecordedBits(t *testing.T) {
	const want = "d9022b25c3e97c4b5eda7c53cf77077c1ec036dce3af8e9ff5f7590ec9f375d8"
	var states []byte
	for _, c := range readLossCases(t) {
		states = append(states, everywhere(t, c.task(t, 2), true)...)
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(states)); got != want {
		t.Errorf("the digest of the final states is %s, recorded is %s", got, want)
	}
}

func TestKerasLossesDoNotDependOnTheRanks(t *testing.T) {
	t.Parallel()
	for _, c := range readLossCases(t) {
		task := c.task(t, 2)
		evaluation := &Attempt{Kind: Evaluate, ScalarExps: task.startExponents(Evaluate)}
		for _, a := range []*Attempt{NextAttempt(task, task.Start()), evaluation} {
			_, one := judged(t, task, a, 1)
			if _, three := judged(t, task, a, 3); !slices.Equal(one.scalars, three.scalars) {
				t.Errorf("%s, %s: 1 rank has the sums %v, and 3 have %v", c.Name, a.Kind, one.scalars, three.scalars)
			}
		}
	}
}

func TestMaskedLossOfKerasRejectsShards(t *testing.T) {
	all := readLossCases(t)
	c := all[slices.IndexFunc(all, func(c lossCase) bool { return c.Name == "masked tagger" })]
	j := c.job(t, 1)
	j.Shuffle = job.ShuffleShards
	if _, err := NewTask(j, c.data(t), nil); err == nil || !strings.Contains(err.Error(), "a masked loss of Keras") {
		t.Errorf("got the error %v", err)
	}
}
