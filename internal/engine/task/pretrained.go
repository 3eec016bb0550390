package task

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// OpenData opens the dataset of a job, downloading it if necessary. For the loss categorical_crossentropy it converts class ids to
// one-hot vectors. test is nil if there is no test set. A job that names a published model is expanded in place, unless it has been
// expanded from a checkpoint. The error is a *job.Error.
func OpenData(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	expandedFromFiles := j.Pretrained != nil && j.Weights != nil && j.Weights.From != ""
	if j.NeedsExpansion() || expandedFromFiles && env.Fitted == nil {
		return openPretrained(ctx, j, env)
	}
	return openData(ctx, j, env)
}

// openPretrained is OpenData for a job that starts from a published model. It expands the job, and reads the data with the model's
// preprocessing. If the model's classifier has all classes of the data, they get its class IDs, so the data may be opened twice.
func openPretrained(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	if table, ok := j.Data.(*dataset.CSV); ok && table.NormalizeTarget == "log" {
		return nil, nil, j.Blame("data.csv.normalize_target", errors.New("log cannot be exported with a published model (store the logarithm in the table instead)"))
	}
	files, err := locate.Model(ctx, j.Pretrained.From, DataEnv(j, env))
	if err != nil {
		return nil, nil, j.Blame("pretrained", err)
	}
	m, err := family.ExpandFrom(ctx, j, files)
	if err != nil {
		return nil, nil, j.Blame("pretrained", err)
	}
	if env.Fitted != nil { // that of a checkpoint
		return openData(ctx, j, env)
	}
	published := m.Preprocessing
	if table, ok := j.Data.(*dataset.CSV); ok && published.Preprocess.Text != nil {
		if published, err = published.OfColumns(table.Texts, cmp.Or(table.TextOptions, &text.Options{}).MaxLen); err != nil {
			return nil, nil, j.Blame("data.csv.texts", err)
		}
	}
	env.Fitted = published.WithoutLabels()
	if train, test, err = openData(ctx, j, env); err != nil {
		return nil, nil, err
	}
	info := train.Info()
	if !sameInput(published.Preprocess, info.Preprocess) {
		err := fmt.Errorf("the data does not fit %s, which takes %s (use that kind of data, without preprocessing of its own)", j.Pretrained.From, inputKind(m))
		return nil, nil, errors.Join(j.Blame("data", err), dataset.Close(train, test))
	}
	unknown := func(class string) bool { return !slices.Contains(published.ClassNames, class) }
	known := info.ClassNames != nil && !slices.ContainsFunc(info.ClassNames, unknown)
	if !numerics.ExactClassNames.In(j.Numerics) {
		known = published.ClassNames != nil && m.KnowsNames(info.ClassNames)
	}
	oneUnit := nn.LossOf(j.Named().Loss).Labels == nn.BinaryLabels
	if !known || oneUnit || slices.Equal(info.ClassNames, published.ClassNames) {
		return train, test, nil
	}
	if err := dataset.Close(train, test); err != nil {
		return nil, nil, err
	}
	env.Fitted = published
	return openData(ctx, j, env)
}

// sameInput reports whether data has the tokenizer or the image processor of a model. Data without preprocessing, such as arrays of token
// IDs, fits any model.
func sameInput(model, data *dataset.Preprocess) bool {
	if data != nil && data.Image != nil && model.Image != nil {
		steps := *data.Image
		steps.Levels = model.Image.Levels             // it depends on the files
		steps.Transparency = model.Image.Transparency // the job may choose it
		return steps == *model.Image
	}
	a, b := family.TokenizerOf(model), family.TokenizerOf(data)
	if data.TakesNumbers() || a == b {
		return true
	}
	if a == nil || b == nil || (model.Windows == nil) != (data.Windows == nil) {
		return false
	}
	if model.Windows != nil || data.Embeds() { // the data may have its own chat template or prompts
		return sameJSON(a, b)
	}
	own := *data.Tokenizer() // with its prompt, its template for pairs, and the side on which it truncates
	own.MaxLen = model.Tokenizer().MaxLen
	return sameJSON(&own, model.Tokenizer())
}

func sameJSON(a, b any) bool {
	x, errA := json.Marshal(a)
	y, errB := json.Marshal(b)
	return errA == nil && errB == nil && bytes.Equal(x, y)
}

func inputKind(m *family.Model) string {
	switch {
	case m.Head == family.Language:
		return "chats or a corpus"
	case m.Length > 0:
		return "labeled texts"
	}
	return "images"
}

// readPretrained is ReadWeights for a job that starts from a published model.
func (t *Task) readPretrained(path string) (_ []checkpoint.Tensor, notes []dataset.Note, err error) {
	origin, err := family.OriginOf(&t.Job.Maths)
	if err != nil {
		return nil, nil, err
	}
	data := dataset.PreprocessingOf(t.Train.Info())
	if !numerics.ExactClassNames.In(t.Job.Numerics) {
		origin.AdoptIDs(t.Model, data)
	}
	plan, err := origin.Plan(t.Model, data)
	if err != nil {
		return nil, nil, err
	}
	narrow := map[string]bool{}
	for _, x := range t.Trained.HeldTensors() {
		narrow[x.Name] = true
	}
	loaded, err := plan.Load(path, narrow)
	return append(loaded, t.randomTensors(plan.Filled)...), plan.Notes, err
}
