package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
)

// The numbers of tokens in a first job, unless the model accepts fewer.
const (
	textLength = 256
	chatLength = 1024
)

// baseModel is a published model in the form in which a job trains it.
type baseModel struct {
	*family.Model
	files      *hub.Model
	classifier *family.Model // the model with the classifier of its library, which also reads pairs; it may be Model
}

// openBase reads the settings of a published model. It does not download the weights. An embedding model keeps its pooling, since its
// first token, which a classifier would read, is a much worse summary of a text.
func openBase(ctx context.Context, name string, env dataset.Env) (b baseModel, err error) {
	if b.files, err = locate.Model(ctx, name, env); err == nil {
		b.Model, err = family.Open(b.files.Dir, family.Options{Head: family.Classifier, Absent: b.files.Absent})
	}
	if b.classifier = b.Model; err == nil && b.Pooling && b.Outputs == 0 {
		if m, unsupported := family.Open(b.files.Dir, family.Options{Head: family.Embedding, Absent: b.files.Absent}); unsupported == nil { // else the run says that the pooling is dropped
			b.Model = m
		}
	}
	return b, exit(codeData, err)
}

// job downloads the weights, and returns the text of a job that fine-tunes the model.
func (b baseModel) job(ctx context.Context, d draft.Data) (string, error) {
	weights, err := b.files.Weights(ctx)
	if err == nil && b.Head == family.Language {
		return b.languageJob(d, weights)
	}
	return draft.FineTuning(d, filepath.ToSlash(b.files.Name), b.Model), exit(codeData, err)
}

// draftFineTuning returns the text of a job that fine-tunes a published model on files. The weights are downloaded last, when the
// model is known to fit the data.
func (cmd *initCommand) draftFineTuning(ctx context.Context, data string) (string, error) {
	base, err := openBase(ctx, cmd.from, cmd.dataEnv())
	if err != nil {
		return "", err
	}
	env := cmd.dataEnv()
	g, err := base.detect(ctx, data, cmd, &env)
	if err != nil {
		return "", dataError(ctx, err)
	}
	d, err := cmd.readData(ctx, data, g, env)
	if err != nil {
		return "", err
	}
	if base.input() != languageInput {
		cmd.addNotes(&d, base.fitHead(&d))
		if !draft.Validates(d) {
			cmd.addNotes(&d, []string{"There are so few samples per class that none are held out for validation; to measure the model, use dlnode eval --on with other data"})
		}
	}
	text, err := base.job(ctx, d)
	if err != nil {
		return "", err
	}
	return cmd.forMachines(ctx, text, d.Samples)
}

// addNotes prints notes, and adds them to the comments of the job.
func (cmd *initCommand) addNotes(d *draft.Data, notes []string) {
	for _, n := range notes {
		if d.Notes = append(d.Notes, n); cmd.output != "-" {
			cmd.stdout.lines("note: " + n)
		}
	}
}

// detect returns the spec with which the model reads files, and sets its preprocessing in env. For pairs, it selects the classifier.
func (b *baseModel) detect(ctx context.Context, data string, cmd *initCommand, env *dataset.Env) (*dataset.Guess, error) {
	g, err := b.guess(ctx, data, cmd, *env)
	if err != nil {
		return nil, err
	}
	if isPair(g.Spec) {
		b.Model = b.classifier
	}
	*draft.TestSplit(g.Spec) = 0 // one held-out set is enough for a fixed schedule, and dlnode eval uses the validation set
	steps := b.Preprocessing
	if table, ok := g.Spec.(*dataset.CSV); b.input() == imageInput {
		g.Spec, err = dataset.WithImageSteps(g.Spec, *steps.Preprocess.Image)
	} else if ok {
		steps, err = steps.OfColumns(table.Texts, table.TextOptions.MaxLen)
	}
	env.Fitted = steps.WithoutLabels()
	return g, err
}

// guess detects the format of files. It fails if the model cannot be trained on them.
func (b baseModel) guess(ctx context.Context, data string, cmd *initCommand, env dataset.Env) (*dataset.Guess, error) {
	mismatch := func(kind string) error {
		return fmt.Errorf("%s contains %s, but %s is %s", data, dataContents[kind], cmd.from, modelNeeds[b.input()])
	}
	hints := cmd.hints(b.input())
	if b.scoresTexts() {
		hints.Input = "pair"
	}
	g, err := dataset.GuessSpec(ctx, data, hints, env)
	if err == nil && !b.adapt(g.Spec) {
		err = mismatch(g.Spec.Kind())
	}
	return g, err
}

func (b baseModel) chats(path string) *dataset.Chats {
	return &dataset.Chats{Path: path, SequenceLength: min(b.Length, chatLength), OnBroken: "fail"}
}

func (b baseModel) textOptions() text.Options {
	o := text.Default()
	o.MaxLen = min(b.Preprocessing.Input[0], textLength)
	return o
}

// adapt sets the lengths or sizes in a guessed spec to those of the model. It reports whether the model can be trained on the data.
func (b baseModel) adapt(spec dataset.Spec) bool {
	image := b.Preprocessing.Preprocess.Image
	switch s := spec.(type) {
	case *dataset.Chats:
		s.SequenceLength = min(b.Length, chatLength)
		return b.input() == languageInput
	case *dataset.Corpus:
		s.SequenceLength = min(b.Length, textLength)
		return b.input() == languageInput
	case *dataset.TextFolder:
		s.Options = b.textOptions()
		return b.input() == textInput
	case *dataset.TextCSV:
		s.Options = b.textOptions()
		return b.input() == textInput
	case *dataset.ImageFolder:
		if image != nil {
			s.Size, s.Color = []int{image.Height, image.Width}, image.Color
			return true
		}
	case *dataset.CSV:
		if image != nil && s.Pictures != nil && s.Targets == nil {
			s.Size, s.Color = []int{image.Height, image.Width}, image.Color
			return true
		}
		s.TextOptions = new(b.textOptions())
		return b.input() == textInput && len(s.Texts) == 2 && s.Pictures == nil && s.Targets == nil
	}
	return false
}

// What a model is trained on.
const (
	imageInput    = "image"
	textInput     = "text"
	languageInput = "language"
)

func (b baseModel) input() string {
	switch {
	case b.Head == family.Language:
		return languageInput
	case b.Length == 0:
		return imageInput
	}
	return textInput
}

// modelNeeds describes each kind of model and its data.
var modelNeeds = map[string]string{
	imageInput:    "an image model, which needs images in one folder per class, or a table with image paths and one target column",
	textInput:     "a text encoder, which needs texts in one folder per class, or a table with one or two text columns and one target column",
	languageInput: "a language model, which needs chats or unlabeled text",
}

// dataContents describes the kinds of data that dataset.GuessSpec detects.
var dataContents = map[string]string{
	"image_folder": "images", "corpus": "unlabeled text", "text_folder": "labeled texts", "text_csv": "labeled texts", "csv": "a table", "npz": "arrays",
}
