package step

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// classTask returns a task on samples of the given classes, in this order, of which the last quarter is for validation.
func classTask(t *testing.T, names []string, classes []float32) *Task {
	t.Helper()
	info := dataset.Info{Name: "letters", Input: []int{1}, Target: 1, Classes: len(names), ClassNames: names}
	data, err := dataset.NewMemory(info, nil, make([]float32, len(classes)), classes)
	if err != nil {
		t.Fatal(err)
	}
	j := job.Default()
	j.Loss, j.Batch = "sparse_categorical_crossentropy", job.Batch{Global: 2, Microbatch: 2}
	j.Model = []job.Section{nn.NewDense(len(names), "softmax")}
	j.Validation = &job.Validation{Split: 0.25}
	task, err := NewTask(j, data, nil)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func TestOutputsWithoutAClassGetAWarning(t *testing.T) {
	task := classTask(t, []string{"no", "yes"}, []float32{0, 1, 0, 1, 0, 1, 0, 1})
	for units, want := range map[int]bool{2: false, 5: true} {
		j := *task.Job
		j.Model = []job.Section{nn.NewDense(units, "softmax")}
		other, err := NewTask(&j, task.Train, nil)
		if err != nil {
			t.Fatal(err)
		}
		notes := strings.Join(texts(must(other.Notes())(t)), "\n")
		if strings.Contains(notes, fmt.Sprintf("an output for %d classes, and the data have 2", units)) != want {
			t.Errorf("%d units: %s", units, notes)
		}
	}
}

func TestNotesSayWhatTheDataHold(t *testing.T) {
	sorted := slices.Concat(make([]float32, 60), slices.Repeat([]float32{1}, 3), slices.Repeat([]float32{2}, 21))
	notes, err := classTask(t, []string{"a", "b", "c"}, sorted).Notes()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"data: letters, 63 samples to train on, 21 for validation",
		"3 classes: a (60), b (3), c (0)",
		"warning: no training sample is of class c (are the samples sorted by class, and kept in their order?)",
		"warning: no validation sample is of class a, b (are the samples sorted by class, and kept in their order?)",
	}
	if got := texts(notes); !slices.Equal(got, want) {
		t.Errorf("notes are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	few := texts(must(classTask(t, []string{"a", "b"}, []float32{0, 1, 0, 1, 0, 1, 0, 0}).Notes())(t))
	if want := "warning: no validation sample is of class b: there are only 2 validation samples"; !slices.Contains(few, want) {
		t.Errorf("notes are\n%s\nwant %s", strings.Join(few, "\n"), want)
	}
}

func TestNotesWarnOfImbalanceAndOfFewSteps(t *testing.T) {
	classes := make([]float32, 24)
	classes[0], classes[23] = 1, 1
	got := strings.Join(texts(must(classTask(t, []string{"no", "yes"}, classes).Notes())(t)), "\n")
	for _, want := range []string{"class no has 17 times", "few steps"} {
		if strings.Contains(got, want) != (want == "few steps") {
			t.Errorf("notes with 17 times as many samples of a class, in 9 steps:\n%s", got)
		}
	}
	classes = make([]float32, 80)
	classes[0], classes[79] = 1, 1
	got = strings.Join(texts(must(classTask(t, []string{"no", "yes"}, classes).Notes())(t)), "\n")
	if !strings.Contains(got, "warning: class no has 59 times as many samples as yes") || strings.Contains(got, "few steps") {
		t.Errorf("notes with 59 times as many samples of a class, in 30 steps:\n%s", got)
	}
}

func must[T any](notes T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return notes
	}
}

func texts(notes []dataset.Note) (all []string) {
	for _, n := range notes {
		text := n.Text
		if n.Warning {
			text = "warning: " + text
		}
		all = append(all, text)
	}
	return all
}

func TestBalancedClassesTrainAsTheirWeightsDo(t *testing.T) {
	classes := []float32{0, 1, 1, 1, 2, 2, 0, 1} // the last two are for validation
	task := classTask(t, []string{"a", "b", "c"}, classes)
	train := func(change func(*job.Job)) string {
		j := *task.Job
		change(&j)
		other, err := NewTask(&j, task.AllData, nil)
		if err != nil {
			t.Fatal(err)
		}
		done, err := Fit(t.Context(), other, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(done.Params)
	}
	plain := train(func(*job.Job) {})
	balanced := train(func(j *job.Job) { j.BalanceClasses = true })
	if same := train(func(j *job.Job) { j.ClassWeight = []float64{2, 2. / 3, 1} }); balanced != same || balanced == plain {
		t.Errorf("balanced %s\nweighted %s\nplain    %s", balanced, same, plain)
	}
}

func TestNotesWarnOfEpochsWithoutLearningRate(t *testing.T) {
	task := classTask(t, []string{"a", "b"}, []float32{0, 1, 0, 1, 0, 1, 0, 1})
	for _, c := range []struct {
		epochs int
		alpha  float64
		want   bool
	}{{4, 0, false}, {5, 0, true}, {9, 0, true}, {9, 0.1, false}} {
		j := *task.Job
		j.Epochs = c.epochs
		j.Optimizer = &optim.SGD{LearningRate: optim.Schedule{Name: "cosine", Initial: 0.1, DecayEpochs: 4, Alpha: c.alpha}}
		longer, err := NewTask(&j, task.AllData, nil)
		if err != nil {
			t.Fatal(err)
		}
		notes := strings.Join(texts(must(longer.Notes())(t)), "\n")
		if got := strings.Contains(notes, "the learning rate is 0 after epoch 4 of "); got != c.want {
			t.Errorf("%d epochs, a cosine of 4 down to %g: warned %v, want %v\n%s", c.epochs, c.alpha, got, c.want, notes)
		}
	}
}

// A folder may bring validation samples of its own, so package job can't know whether there are any.
func TestAMonitorNeedsValidationSamples(t *testing.T) {
	task := classTask(t, []string{"a", "b"}, []float32{0, 1, 0, 1, 0, 1, 0, 1})
	j := *task.Job
	j.EarlyStopping = &job.EarlyStopping{Monitor: "val_loss", Mode: "auto"}
	if _, err := NewTask(&j, task.AllData, nil); err != nil {
		t.Errorf("with validation samples: %v", err)
	}
	j.Validation = nil
	if _, err := NewTask(&j, task.AllData, nil); err == nil || !strings.Contains(err.Error(), "early_stopping.monitor: val_loss needs validation samples") {
		t.Errorf("without: %v", err)
	}
}

func TestTextsWithMoreWordsThanTheModelReadsAreRefused(t *testing.T) {
	words := text.NewCounter(text.Default())
	words.Add("three different words")
	tokens, err := words.Tokenizer()
	if err != nil {
		t.Fatal(err)
	}
	info := dataset.Info{Name: "texts", Input: []int{3}, Target: 1, Classes: 2, Preprocess: &dataset.Preprocess{Text: tokens}}
	data, err := dataset.NewMemory(info, nil, make([]float32, 12), []float32{0, 1, 0, 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		rows, numerics int
		want           string
	}{{4, 0, ""}, {3, 0, "word ids go up to 3 (want input_dim: 4"}, {3, numerics.Released, ""}} {
		j := job.Default()
		j.Loss, j.Numerics = "sparse_categorical_crossentropy", c.numerics
		j.Model = []job.Section{nn.NewEmbedding(c.rows, 1), &nn.Flatten{}, nn.NewDense(2, "softmax")}
		if _, err := NewTask(j, data, nil); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("input_dim %d, numerics %d: got %v, want %q", c.rows, c.numerics, err, c.want)
		}
	}
}

func TestAnInputThatNoLayerTakesGetsAWarning(t *testing.T) {
	info := dataset.Info{Name: "homes", Input: []int{3}, Target: 1, Inputs: []dataset.Part{{Name: "near", Shape: []int{1}}, {Name: "far", Shape: []int{2}}}}
	data, err := dataset.NewMemory(info, nil, make([]float32, 3*40), make([]float32, 40))
	if err != nil {
		t.Fatal(err)
	}
	one, both := nn.NewDense(1, "linear"), &nn.Concat{Place: nn.Place{Inputs: "near, far"}}
	one.Inputs = "near"
	for _, c := range []struct {
		model []job.Section
		want  string
	}{
		{[]job.Section{one}, "warning: no layer takes the input far of the data (inputs: far in the layer that is for it)"},
		{[]job.Section{both, nn.NewDense(1, "linear")}, ""},
	} {
		j := job.Default()
		j.Loss, j.Batch, j.Model = "mean_squared_error", job.Batch{Global: 2, Microbatch: 2}, c.model
		task, err := NewTask(j, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(texts(must(task.Notes())(t)), "\n"); !strings.Contains(got, c.want) || strings.Contains(got, "no layer takes") != (c.want != "") {
			t.Errorf("notes\n%s\nwant %q", got, c.want)
		}
	}
}
