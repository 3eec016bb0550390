package task

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/nn"
)

// Positive names the positive class of some metrics of one output.
type Positive struct {
	Class   string   `json:"class,omitempty"` // empty if the metrics pool all classes or labels
	Metrics []string `json:"metrics"`
}

// Positives returns the positive class of each output that has metrics such as recall or auc.
func (t *Task) Positives() (all []Positive) {
	for _, o := range t.Objectives() {
		var p Positive
		for _, m := range t.Model.Metrics() {
			if m.Averaging == "" || !slices.ContainsFunc(o.Metrics, func(name string) bool { return o.Figure(name) == m.Name }) {
				continue
			}
			p.Metrics = append(p.Metrics, m.Name)
			if m.Averaging == nn.BinaryAverage {
				p.Class = cmp.Or(o.PositiveClass, dataset.Info{ClassNames: o.Label.ClassNames}.ClassName(1))
			}
		}
		if p.Metrics != nil {
			all = append(all, p)
		}
	}
	return all
}

// PositiveText formats Positives, as in "fraud (precision, recall)". It returns "" if there are none.
func (t *Task) PositiveText() string {
	var parts []string
	for _, p := range t.Positives() {
		parts = append(parts, fmt.Sprintf("%s (%s)", cmp.Or(p.Class, "each class in turn, micro-averaged"), strings.Join(p.Metrics, ", ")))
	}
	return strings.Join(parts, "; ")
}

// metricNotes names the positive classes, and warns if the default is the more frequent class. counts holds the number of training
// samples of each class, or is nil.
func (t *Task) metricNotes(counts []int) []dataset.Note {
	positives := t.Positives()
	if positives == nil {
		return nil
	}
	notes := []dataset.Note{{Topic: diag.Detail, Text: "positive class: " + t.PositiveText()}} // the result of the run names it
	if class := positives[0].Class; class != "" && t.Job.PositiveClass == "" && len(counts) == 2 && counts[1] >= majority*counts[0] {
		notes = append(notes, dataset.Note{Warning: true, Text: fmt.Sprintf("the positive class is %s by default, but it is the more frequent class (to measure the rare class, set %s)",
			class, advice.Set("positive_class", t.Train.Info().ClassName(0)))})
	}
	return notes
}

// majority is the size ratio of two classes from which the larger one is unlikely to be meant as the positive class.
const majority = 2
