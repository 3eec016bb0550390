package draft

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/recipe"
)

// baseModel is a published model in the form in which a job trains it.
type baseModel struct {
	*family.Model
	files      *hub.Model
	classifier *family.Model // the model with the classifier of its library, which also reads pairs; it may be Model
	advice     string        // on the length of the detected chats; may be empty
	maxLength  int           // see recipe.Base
	epochs     int           // likewise
	batch      int           // likewise
	optimizer  string        // likewise
	needsAdamW string        // as in recipe.Base
	machines   bool          // recipe.Base.ForMachines
	slowLink   bool          // as in recipe.Base
	task       string        // as in recipe.Base
}

// openBase reads the settings of a published model. It does not download the weights. An embedding model keeps its pooling, since its
// first token, which a classifier would read, is a much worse summary of a text.
func openBase(ctx context.Context, name string, env dataset.Env) (*baseModel, error) {
	files, err := locate.Model(ctx, name, env)
	if err != nil {
		return nil, err
	}
	classifier, err := family.Open(files.Dir, family.Options{Head: family.Classifier, Absent: files.Absent})
	if err != nil {
		return nil, err
	}
	b := &baseModel{Model: classifier, files: files, classifier: classifier}
	if b.Pooling && b.Outputs == 0 {
		embedder, unsupported := family.Open(files.Dir, family.Options{Head: family.Embedding, Absent: files.Absent})
		if unsupported == nil { // else the run says that the pooling is dropped
			b.Model = embedder
		}
	}
	return b, nil
}

// hashAhead hashes a GGUF file while the data is read, so that the cache has its digest when the job is expanded. wait returns when that
// is done, and stop cancels it.
func (b *baseModel) hashAhead(ctx context.Context) (wait, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var hashing sync.WaitGroup
	if b.files.GGUF != "" {
		hashing.Go(func() { _, _ = b.files.Digest(ctx) }) // expanding the job reports the error
	}
	return hashing.Wait, func() {
		cancel()
		hashing.Wait()
	}
}

// name returns the model's name or directory, as a job has it.
func (b *baseModel) name() string { return filepath.ToSlash(b.files.Name) }

func (b *baseModel) input() recipe.Input {
	switch {
	case b.Head == family.Language:
		return recipe.Language
	case b.Length == 0:
		return recipe.Image
	}
	return recipe.Text
}

// describe describes the model without its weights.
func (b *baseModel) describe() *recipe.Base {
	return &recipe.Base{
		Input: b.input(), Length: b.Length, MaxLength: b.maxLength, Preprocessing: b.Preprocessing, Pooling: b.Pooling, Embeds: b.Head == family.Embedding,
		OutputLayer: family.OutputLayer, Outputs: b.Outputs, Labels: b.Labels, Classifier: b.Model, Task: b.task, Width: b.Width,
		Tags: b.Head == family.Tagger, Epochs: b.epochs, Projections: b.Projections,
		Batch: b.batch, Optimizer: b.optimizer, NeedsAdamW: b.needsAdamW, ForMachines: b.machines, SlowLink: b.slowLink,
	}
}

// plan downloads the weights, and returns the plan that fine-tunes the model.
func (b *baseModel) plan(ctx context.Context, d recipe.Data) (recipe.Plan, error) {
	weights, err := b.files.Weights(ctx)
	if err != nil {
		return recipe.Plan{}, err
	}
	base := b.describe()
	base.Untrained = func(tokens []int32) ([]int, error) { return b.UntrainedTokens(weights, tokens) }
	return recipe.PlanFor(d, base)
}

// detect detects the format of files, and selects the form of the model that reads them. It fails if there is none.
func (b *baseModel) detect(ctx context.Context, path string, r Request) (*dataset.Guess, error) {
	b.task = r.Hints.Task
	base := b.describe()
	r.Hints.Input, r.Hints.Model = base.Hint(), b.Preprocessing.Preprocess.Windows
	r.Hints.Embeds = base.Embeds
	g, err := dataset.GuessSpec(ctx, path, r.Hints, r.Env)
	if err != nil {
		return nil, err
	}
	base.ChatLengths = g.ChatLengths
	b.advice = base.LengthAdvice()
	if !recipe.Adapt(g.Spec, base) {
		if b.task != "" {
			return nil, fmt.Errorf("%s and %s do not suit --task %s, which needs %s", r.From, path, b.task, recipe.Needs(b.task))
		}
		return nil, fmt.Errorf("%s contains %s, but %s is %s", path, trait.Of(g.Spec).Samples, r.From, modelNeeds[base.Input])
	}
	if trait.Of(g.Spec).Samples == trait.Pairs {
		if b.Model, err = family.Open(b.files.Dir, family.Options{Head: family.Embedding, Absent: b.files.Absent}); err != nil {
			return nil, err
		}
		return g, b.ForPairs()
	}
	if base.Tags {
		b.Model, err = family.Open(b.files.Dir, family.Options{Head: family.Tagger, Absent: b.files.Absent})
		return g, err
	}
	if !base.Embeds {
		b.Model = b.classifier
	}
	g.Spec = dataset.WithoutTestSplit(g.Spec) // one held-out set is enough for a fixed schedule, and dlnode eval uses the validation set
	return g, nil
}

// preprocessing returns the model's preprocessing for detected data. That of images also becomes a part of their spec.
func (b *baseModel) preprocessing(g *dataset.Guess) (steps *dataset.Preprocessing, err error) {
	steps = b.Preprocessing
	if b.input() == recipe.Image {
		g.Spec, err = dataset.WithImageSteps(g.Spec, *steps.Preprocess.Image)
	} else if table, ok := g.Spec.(*dataset.CSV); ok {
		steps, err = steps.OfColumns(table.Texts, table.TextOptions.MaxLen)
	}
	if err != nil {
		return nil, err
	}
	return steps.WithoutLabels(), nil
}

// modelNeeds describes each kind of model and its data.
var modelNeeds = map[recipe.Input]string{
	recipe.Image:    "an image model, which needs images in one folder per class, or a table with image paths and one target column",
	recipe.Text:     "a text encoder, which needs texts in one folder per class, or a table with one or two text columns and one target column",
	recipe.Language: "a language model, which needs chats or unlabeled text",
}
