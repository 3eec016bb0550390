package recipe

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// reranker scores a pair of texts, which a cross-encoder reads as one sequence. The score is a class or a number, so the trained model has
// one of these kinds.
type reranker struct{}

const crossEncoderTask = "cross-encoder"

// Hint returns the dataset.Hints.Input with which the model's data is detected.
func (b *Base) Hint() string {
	if b.Task == crossEncoderTask || b.Task == "" && b.scoresTexts() {
		return "pair"
	}
	return string(b.Input)
}

// scoresTexts reports whether the model is an encoder with one output, as a reranker is.
func (b *Base) scoresTexts() bool { return b.Input == Text && b.Outputs == 1 }

// isPair reports whether the samples of a dataset are pairs of texts.
func isPair(spec dataset.Spec) bool {
	table, ok := spec.(*dataset.CSV)
	return ok && len(table.Texts) == 2 && table.Pictures == nil && table.Targets == nil
}

func (reranker) adapt(spec dataset.Spec, b *Base) bool {
	if b.Input != Text || !isPair(spec) {
		return false
	}
	spec.(*dataset.CSV).TextOptions = new(b.textOptions())
	b.Embeds = false // only the classifier of the model's library reads pairs
	return true
}

func (reranker) suits(d Data, b *Base) bool { return b != nil && (isPair(d.Spec) || b.scoresTexts()) }

func (reranker) plan(d Data, b *Base) (Plan, error) {
	grades, graded := d.Info.ClassNames, b.scoresTexts() && hasGrades(d)
	if graded {
		d.Info.Classes, d.Info.ClassNames, d.Counts = 0, nil, nil
	}
	p, err := firstPlan([]planner{labels{}, classes{}, regression{}}, d, b)
	switch {
	case graded:
		p.Notes = []string{fmt.Sprintf("The model keeps its trained head, and learns the labels (%s) as scores", diag.List(grades))}
	case b.Pooling && b.Outputs == 0:
		p.Notes = []string{"The model is an embedding model, but the job reads each pair as one sequence, so the result is a cross-encoder, " +
			"which computes no embeddings. To train embeddings whose cosine is a numeric score, use --task similarity"}
	}
	if !isPair(d.Spec) {
		p.Notes = append(p.Notes, "The model gets single texts; a reranker needs a table with two text columns, such as query and passage")
	}
	return p, err
}

// hasGrades reports whether the classes of a table are numbers, such as a relevance from 0 to 3. Two classes are learned as a probability.
func hasGrades(d Data) bool {
	classes := d.Info.ClassNames
	if classes == nil || len(classes) == 2 || !dataset.Describe(d.Spec).Table {
		return false
	}
	return !slices.ContainsFunc(classes, func(class string) bool {
		_, isNumber := column.Parse([]byte(class))
		return !isNumber
	})
}
