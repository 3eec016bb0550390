package main

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// isPair reports whether the samples of a dataset are pairs of texts.
func isPair(spec dataset.Spec) bool {
	table, ok := spec.(*dataset.CSV)
	return ok && len(table.Texts) == 2
}

// scoresTexts reports whether the model is an encoder with one output, as a reranker is.
func (b baseModel) scoresTexts() bool { return b.input() == textInput && b.Outputs == 1 }

// fitHead decides how the labels of some data are read for the model's head. It returns notes on what becomes of the model.
func (b baseModel) fitHead(d *draft.Data) (notes []string) {
	note := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	classes := d.Info.ClassNames
	isName := func(class string) bool { _, number := column.Parse([]byte(class)); return !number }
	_, folders := d.Spec.(*dataset.TextFolder)
	switch labels := d.Info.Preprocess.TargetNames(); {
	case b.Pooling && b.Outputs == 0 && isPair(d.Spec):
		note("The model is an embedding model, but the job reads each pair as one sequence, so the result is a cross-encoder, which computes no " +
			"embeddings. To train embeddings on pairs, use sentence-transformers")
	case b.Outputs == 0 || b.Labels == nil && b.input() == imageInput:
	case b.Outputs == 1 && len(classes) == 2:
		note("The model keeps its trained head, whose score becomes the probability of the class %s", classes[1])
	case b.scoresTexts() && classes != nil && !folders && !slices.ContainsFunc(classes, isName):
		d.Info.Classes, d.Info.ClassNames, d.Counts = 0, nil, nil
		note("The model keeps its trained head, and learns the labels (%s) as scores", diag.List(classes))
	case b.Outputs == 1 && classes == nil && d.Info.Target == 1:
		note("The model keeps its trained head, which predicts a score")
	case b.KnowsNames(classes) || labels != nil && slices.Equal(labels, b.Labels):
		note("The model keeps its trained head, which has the labels of the data")
	case b.KnowsIDs(classes) || b.KnowsIDs(labels):
		note("The model keeps its trained head, and the labels of the data are taken for the IDs of its outputs (%s)", b.DescribeHead())
	default:
		note("The model's trained head (%s) does not have the labels of the data, so a new one is trained", b.DescribeHead())
	}
	if b.scoresTexts() && !isPair(d.Spec) {
		note("The model gets single texts; a reranker needs a table with two text columns, such as query and passage")
	}
	return notes
}
