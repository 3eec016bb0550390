package draft

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/recipe"
)

// WithoutData returns the text of a job that fine-tunes the published model, with a placeholder for the data. summary says what becomes
// of the model.
func (r Request) WithoutData(ctx context.Context) (text, summary string, err error) {
	base, err := openBase(ctx, r.From, r.Env)
	if err != nil {
		return "", "", err
	}
	d := r.subject(base.placeholder())
	d.Notes = []string{base.headNote()}
	p, err := base.plan(ctx, d.Data)
	if err != nil {
		return "", "", err
	}
	return fineTuning(d, base.name(), p).String(), fmt.Sprintf("fine-tunes a model of type %s. %s.", base.Type, d.Notes[0]), nil
}

// placeholder describes data that suits the model and its head.
func (b *baseModel) placeholder() recipe.Data {
	d := recipe.Data{Info: dataset.Info{Target: 1, Classes: 2}}
	switch head := recipe.OfLoss(b.Loss); {
	case b.input() == recipe.Language && b.Preprocessing.Preprocess.Windows.Model.Template != "":
		d.Spec = &dataset.Chats{Path: "chats.jsonl"}
	case b.input() == recipe.Language:
		d.Spec = &dataset.Corpus{Path: "text.txt"}
	case b.input() == recipe.Image:
		d.Spec = &dataset.ImageFolder{Folder: dataset.Folder{Path: "photos"}}
	case b.Outputs == 0 || head == recipe.Classes:
		d.Spec = &dataset.TextFolder{Folder: dataset.Folder{Path: "texts"}}
	default: // scores, or several labels
		table := &dataset.TextCSV{Table: dataset.Table{Path: "texts.csv", Header: true, Delimiter: "auto"}, Text: "text", Label: "label"}
		if head == recipe.Labels {
			table.MultiLabel = ";"
		}
		d.Spec = table
		d.Info.Classes = 0
	}
	recipe.Adapt(d.Spec, b.describe()) // sets the lengths
	return d
}

// headNote says what a run does with the model's head.
func (b *baseModel) headNote() string {
	switch {
	case b.Head == family.Language:
		return "The model keeps its language modeling head"
	case b.Outputs == 0:
		return "The model has no classifier for whole samples, so a new one is trained and any other head is dropped"
	case b.Outputs == 1:
		return "The model keeps its trained head, which predicts a score"
	case b.Labels == nil:
		return fmt.Sprintf("The model's trained head has no names for its %d classes, so it is replaced", b.Outputs)
	}
	return fmt.Sprintf("The model keeps its trained head if the data has only its classes (%s), and gets a new head otherwise", diag.List(b.Labels))
}
