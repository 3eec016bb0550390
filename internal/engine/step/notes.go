package step

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
)

// Notes summarizes the dataset and the pretrained weights, and warns of likely mistakes.
func (t *Task) Notes() ([]dataset.Note, error) {
	return t.NotesWithin(context.Background(), diagnose.Quick)
}

// NotesWithin is like [Task.Notes], with the given limit for [diagnose.Overlap].
func (t *Task) NotesWithin(ctx context.Context, limit int64) ([]dataset.Note, error) {
	if t.Feed.Training { // its stored samples are only an example, which says nothing about the data
		notes := []dataset.Note{{Topic: diag.OnSamples, Text: "data: the batches of a feed"}}
		return append(notes, diag.About(diag.OnWeights, t.startNotes...)...), nil
	}
	return t.trainer.notes(ctx, t, limit)
}

func (*layerTrainer) notes(ctx context.Context, t *Task, limit int64) ([]dataset.Note, error) {
	notes, err := t.Describe(t.startNotes, t.from != nil)
	if err != nil {
		return nil, err
	}
	overlap := diagnose.Overlap(ctx, t.Train, t.Validation, t.Test, limit)
	if d := dataset.Describe(t.Job.Data); overlap != nil && d.PathOptional && d.Path == "" { // the user cannot edit a built-in dataset
		overlap[0].Warning, overlap[0].Topic = false, diag.Detail
	}
	return slices.Concat(notes, diagnose.Causes(ctx, &t.Task), overlap), nil
}
