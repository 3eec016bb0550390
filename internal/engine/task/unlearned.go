package task

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/family"
)

// unlearned warns of the classes, labels or types of entities that a published base knows, and that the training set
// lacks. It is silent if the base knows few of the data's labels, since the data is then for another task. counts is
// from countClasses.
func (t *Task) unlearned(counts []int) ([]dataset.Note, error) {
	if t.Job.Pretrained == nil || dataset.Remote(t.AllData) {
		return nil, nil
	}
	origin, err := family.OriginOf(&t.Job.Maths)
	if err != nil || origin.Labels == nil {
		return nil, err
	}
	present, err := t.presentLabels(counts)
	if err != nil {
		return nil, err
	}
	known := t.meanings(origin.Labels)
	lacking := slices.DeleteFunc(slices.Clone(known), func(name string) bool {
		return slices.ContainsFunc(present, func(own string) bool { return column.Fold(own) == column.Fold(name) })
	})
	if shared := len(known) - len(lacking); len(lacking) == 0 || shared == 0 || 2*shared < len(present) {
		return nil, nil
	}
	return []dataset.Note{{Warning: true, Text: fmt.Sprintf("the base knows %s, of which the training data has none, so the model will unlearn "+
		"them (to keep them, add examples)", diag.List(lacking))}}, nil
}

// meanings maps entity tags to their types, such as B-LOC to LOC, and returns other labels unchanged.
func (t *Task) meanings(labels []string) []string {
	if !t.Train.Info().Tagged() {
		return labels
	}
	var types []string
	for _, tag := range labels {
		if kind := tagged.TypeOf(tag); kind != "" && !slices.Contains(types, kind) {
			types = append(types, kind)
		}
	}
	return types
}

// presentLabels returns the meanings of the labels that occur in the training set. It reads the training set until it
// has seen every label.
func (t *Task) presentLabels(counts []int) ([]string, error) {
	info := t.Train.Info()
	names, multiLabel := info.ClassNames, info.Preprocess.MultiLabel()
	if multiLabel {
		names = info.Preprocess.TargetNames()
	}
	var seen []string
	see := func(class int) {
		if class >= 0 && class < len(names) && !slices.Contains(seen, names[class]) {
			seen = append(seen, names[class])
		}
	}
	for class, n := range counts {
		if n > 0 {
			see(class)
		}
	}
	if !multiLabel && !info.Tagged() {
		return seen, nil
	}
	x, y, all := make([]float32, info.InputLen()), make([]float32, info.Target), len(t.meanings(names))
	for i := 0; i < t.Train.Len() && len(t.meanings(seen)) < all; i++ {
		if _, err := t.Train.Read(i, x, y); err != nil {
			return nil, fmt.Errorf("sample %d: %w", i, err)
		}
		for at, label := range y {
			if !multiLabel {
				see(int(label))
			} else if label == 1 {
				see(at)
			}
		}
	}
	return t.meanings(seen), nil
}
