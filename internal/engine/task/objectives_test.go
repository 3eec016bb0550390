package task

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// paymentsTask returns a task with 1 sample of the class fraud and 3 of the class ok. fields are added to its job file, from line 4 on.
func paymentsTask(t *testing.T, fields string) (*Task, error) {
	t.Helper()
	j, err := job.Parse("job.yaml", []byte("data: mnist\nmodel: [dense: {units: 2, activation: softmax}]\nloss: sparse_categorical_crossentropy\n"+fields))
	if err != nil {
		return nil, err
	}
	info := dataset.Info{Name: "payments", Input: []int{1}, Target: 1, Classes: 2, ClassNames: []string{"fraud", "ok"}}
	data, err := dataset.NewMemory(info, nil, make([]float32, 4), []float32{0, 1, 1, 1})
	if err != nil {
		t.Fatal(err)
	}
	return New(j, data, nil)
}

func TestThePositiveClassIsNamed(t *testing.T) {
	for fields, want := range map[string][]string{
		"metrics: [accuracy]":                       nil,
		"metrics: [f1, auc]\npositive_class: fraud": {"positive class: fraud (f1_score, auc)"},
		"metrics: [recall]\npositive_class: ok":     {"positive class: ok (recall)"},
		"metrics: [recall]\nnumerics: 3":            {"positive class: each class in turn, micro-averaged (recall)"},
		"metrics: [recall]": {
			"positive class: ok (recall)",
			`the positive class is ok by default, but it is the more frequent class (to measure the rare class, set positive_class: fraud)`,
		},
	} {
		task, err := paymentsTask(t, fields)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, n := range task.metricNotes([]int{1, 3}) {
			got = append(got, n.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}

func TestClassWeightsByName(t *testing.T) {
	task, err := paymentsTask(t, "class_weight: {fraud: 10}")
	if err != nil {
		t.Fatal(err)
	}
	var spec nn.Spec
	if err := task.fitObjectives(&spec); err != nil || !slices.Equal(spec.ClassWeights, []float64{10, 1}) {
		t.Errorf("got the weights %v and error %v, want [10 1]", spec.ClassWeights, err)
	}
	restored, err := job.Restore(task.Job.Canonical())
	if err != nil || restored.ClassWeightByName["fraud"] != 10 {
		t.Errorf("the canonical job %s is not restored: %v", task.Job.Canonical(), err)
	}
}

func TestInvalidClassNamesAndWeights(t *testing.T) {
	for fields, want := range map[string]string{
		"positive_class: Fraud":     `job.yaml:4: positive_class: "Fraud" is not allowed (want fraud or ok`,
		"class_weight: {frod: 2}":   `job.yaml:4: class_weight_by_name: the dataset has no class "frod" (want fraud or ok`,
		"class_weight: {fraud: -1}": `job.yaml:4: class_weight_by_name.fraud: -1 is not allowed (want a number of at least 0)`,
	} {
		if _, err := paymentsTask(t, fields); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
