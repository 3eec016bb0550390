package task

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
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
	task, err := New(j, data, nil)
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
		other, err := New(&j, task.Train, nil)
		if err != nil {
			t.Fatal(err)
		}
		notes := strings.Join(notesOf(t, other), "\n")
		if strings.Contains(notes, fmt.Sprintf("predicts %d classes, but the dataset has 2", units)) != want {
			t.Errorf("%d units: %s", units, notes)
		}
	}
}

func TestNotesDescribeTheDataset(t *testing.T) {
	sorted := slices.Concat(make([]float32, 60), slices.Repeat([]float32{1}, 3), slices.Repeat([]float32{2}, 21))
	want := []string{
		"data: letters, 63 training samples, 21 validation samples",
		"3 classes: a (60), b (3), c (0)",
		"warning: the training set has no samples of class c (is the dataset sorted by class and not shuffled?)",
		"warning: the validation set has no samples of class a, b (is the dataset sorted by class and not shuffled?)",
	}
	if got := notesOf(t, classTask(t, []string{"a", "b", "c"}, sorted)); !slices.Equal(got, want) {
		t.Errorf("notes are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	rare := slices.Concat([]float32{2, 2, 2}, slices.Repeat([]float32{0, 1}, 40))
	if got := notesOf(t, classTask(t, []string{"a", "b", "c"}, rare)); len(got) != 2 {
		t.Errorf("a rare class may be absent from the validation set by chance, but the notes are %q", got)
	}
	alone := notesOf(t, classTask(t, []string{"a", "b"}, slices.Concat([]float32{1, 1, 1}, make([]float32, 80))))
	if !strings.Contains(strings.Join(alone, "\n"), "validation set has no samples of class b") {
		t.Errorf("a validation set with a single class needs a warning, but the notes are %q", alone)
	}
	few := notesOf(t, classTask(t, []string{"a", "b"}, []float32{0, 1, 0, 1, 0, 1, 0, 0}))
	if want := "warning: the validation set has no samples of class b: it has only 2 samples"; !slices.Contains(few, want) {
		t.Errorf("notes are\n%s\nwant %s", strings.Join(few, "\n"), want)
	}
}

func TestNotesWarnOfImbalanceAndOfFewSteps(t *testing.T) {
	classes := make([]float32, 24)
	classes[0], classes[23] = 1, 1
	task := classTask(t, []string{"no", "yes"}, classes)
	got := strings.Join(notesOf(t, task), "\n")
	if strings.Contains(got, "warning") {
		t.Errorf("notes with 17 times as many samples of a class, in 9 small batches:\n%s", got)
	}
	task.Plan.Global = 18
	if got = strings.Join(notesOf(t, task), "\n"); !strings.Contains(got, "warning: few steps per epoch: 1,") {
		t.Errorf("notes with one large batch:\n%s", got)
	}
	classes = make([]float32, 80)
	classes[0], classes[79] = 1, 1
	got = strings.Join(notesOf(t, classTask(t, []string{"no", "yes"}, classes)), "\n")
	if !strings.Contains(got, "warning: class no has 59 times as many samples as yes") || strings.Contains(got, "few steps") {
		t.Errorf("notes with 59 times as many samples of a class, in 30 steps:\n%s", got)
	}
}

func TestAnUnusedInputGetsAWarning(t *testing.T) {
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
		{[]job.Section{one}, "warning: input far of the dataset is not used by any layer (set inputs: far in the layer that should read it)"},
		{[]job.Section{both, nn.NewDense(1, "linear")}, ""},
	} {
		j := job.Default()
		j.Loss, j.Batch, j.Model = "mean_squared_error", job.Batch{Global: 2, Microbatch: 2}, c.model
		task, err := New(j, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(notesOf(t, task), "\n"); !strings.Contains(got, c.want) || strings.Contains(got, "not used by any layer") != (c.want != "") {
			t.Errorf("notes\n%s\nwant %q", got, c.want)
		}
	}
}

// notesOf returns the notes of a task as the command prints them.
func notesOf(t *testing.T, task *Task) (all []string) {
	t.Helper()
	notes, err := task.Describe(nil, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range notes {
		if n.Warning {
			n.Text = "warning: " + n.Text
		}
		all = append(all, n.Text)
	}
	return all
}

func TestFewStepsSufficeForFineTuning(t *testing.T) {
	task := classTask(t, []string{"no", "yes"}, []float32{0, 1, 0, 1, 0, 1, 0, 1})
	task.Job.Weights = &job.Weights{From: "base.safetensors"}
	if got := strings.Join(notesOf(t, task), "\n"); strings.Contains(got, "few steps") {
		t.Errorf("notes of a job with pretrained weights:\n%s", got)
	}
}
