// Package infer runs inference with a trained model. It accepts raw input, such as an image, a text or a table row, and returns
// class names and values in the units of the target column. The results are bit-identical to those of the dlnode command.
//
//	model, err := infer.Load("runs/houses")
//	...
//	p, err := model.Predict(ctx, infer.Row{"rooms": 3, "town": "Ulm"})
//	...
//	fmt.Println(p.Values[0]) // the price; a classifier's answer is p.Classes[0]
//
// A model that was trained on data in memory takes the features of one sample as [Values]:
//
//	p, err := model.Predict(ctx, infer.Values([]float32{0.3, 0.8}))
//	...
//	fmt.Println(p.Classes[0].ID, p.Values) // the most probable class, and the model's outputs
//
// A checkpoint stores the architecture, the weights, the preprocessing and the class names, so neither the job file nor the
// training data are needed. [Model.Predict], [Model.PredictBatch] and [Model.PredictFiles] serve classifiers and regression
// models, [Model.Generate], [Model.Stream] and [Model.ChatBatch] language models, [Model.Evaluate] computes metrics on labeled data, and
// [Model.Score] scores and compares models.
// [Load] also loads published classifiers and language models. [LoadEncoder] loads a Hugging Face text encoder, whose
// [Encoder.Embed] computes embeddings.
//
// Models and encoders are safe for concurrent use. The package prints nothing, since warnings are returned with the results,
// and it links none of the networking code of distributed training. To use a checkpoint in object storage, copy it to a
// directory (dlnode checkpoint pull), or read it yourself and call [FromSnapshot].
package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// ErrIncompatible is matched, with [errors.Is], by errors about input of a type or shape that the model doesn't accept, such as a
// text for an image classifier.
var ErrIncompatible = inference.ErrIncompatible

// ErrAmbiguousDate is matched by the error for a date such as 07/01/2024, if neither the data nor [Options.DateOrder]
// gives the order of day and month.
var ErrAmbiguousDate = tabular.ErrAmbiguousDate

// A Model is a trained network with its preprocessing. Its fields are informational and must not be modified.
type Model struct {
	// Checkpoint is the path of the checkpoint that was loaded, or the name of the published model with its commit.
	Checkpoint string
	// Step is the number of optimizer steps that the model was trained for.
	Step uint64
	// ClassNames holds the name of each class, indexed by [Class.ID]. It is nil for a regression model, for a model with several
	// outputs, and if the training data didn't name their classes.
	ClassNames []string
	// Warnings describes each newer checkpoint that [Load] skipped because it is corrupt, and the unused tensors of a published model.
	// If the directory has other runs in subdirectories, it says which run was loaded, and names a newer one.
	Warnings []string

	run *run.Run // without optimizer state
	job *job.Maths
	pre *dataset.Preprocessing // nil if the checkpoint has none

	rows rowReader // initialized by the first Row

	options Options
	plain   *Model // the model without options, if this is a result of With

	scoring chan struct{} // a semaphore held during Score, which changes how the run's store decodes

	mu       sync.Mutex
	networks []network // the most recently built ones
}

// network is the model, built for one input shape.
type network struct {
	shape []int
	*inference.Predictor
}

// maxNetworks limits the number of input shapes that are cached, since each network has its own copy of the weights.
const maxNetworks = 2

// Load loads a trained model. path is one of:
//
//   - a run directory or a directory of checkpoints, whose newest checkpoint is used
//   - a single checkpoint
//   - the directory of a hyperparameter search, whose best trial is used
//   - the directory of a published model, with config.json and weights, which is used with its own head and labels
//   - OWNER/NAME or OWNER/NAME@REVISION, if there is no directory OWNER: a published model on the Hugging Face Hub
//
// A model from the Hub is downloaded into the cache of huggingface_hub, and the HF_* environment variables apply. An absolute path,
// or one that starts with "./", never refers to the Hub.
//
// Load fails if that checkpoint is corrupt, or if the path holds checkpoints of several unrelated runs.
func Load(path string) (*Model, error) { return LoadContext(context.Background(), path) }

// LoadContext is like [Load], but stops a download when ctx is done.
func LoadContext(ctx context.Context, path string) (*Model, error) {
	var warnings []string
	var skipped []error
	l := run.Loader{
		Notify:  func(text string) { warnings = append(warnings, strings.TrimPrefix(text, "warning: ")) },
		Skipped: func(err error) { skipped = append(skipped, err) },
	}
	opened, err := l.OpenModel(ctx, path)
	if err != nil {
		if skipped != nil {
			err = errors.Join(append([]error{err}, skipped...)...)
		}
		return nil, err
	}
	m, err := FromSnapshot(opened.Snapshot, opened.Path)
	if err != nil {
		return nil, err
	}
	if others := locate.OtherRuns(path); others != "" {
		l.Notify(others)
	}
	m.Warnings, m.run.Name, m.run.Checkpoints = warnings, opened.Name, opened.Checkpoints
	return m, nil
}

// FromSnapshot returns the model of a checkpoint in memory, such as the result of training in the same process. The model shares
// the weights with snap, so they must not be modified afterwards. path says where the checkpoint came from, and may be empty.
func FromSnapshot(snap *checkpoint.Snapshot, path string) (*Model, error) {
	var err error
	m := &Model{Checkpoint: path, Step: snap.Step, scoring: make(chan struct{}, 1)}
	m.run = &run.Run{Path: path, Snapshot: new(*snap)}
	m.run.Snapshot.State = nil
	if m.pre, err = m.run.Preprocessing(); err != nil {
		return nil, err
	}
	if m.job, err = m.run.Maths(); err != nil {
		return nil, err
	}
	if m.pre != nil {
		m.ClassNames = m.pre.ClassNames
	}
	return m, nil
}

// Options adjusts the predictions of a model. The zero value changes nothing.
type Options struct {
	// Threshold is the probability, between 0 and 1, above which a binary classifier predicts its positive class and a multi-label
	// classifier predicts a label. The positive class is the one that the job's metrics use. Other models reject a threshold.
	Threshold float64
	// Missing is "median" to impute a missing value in a column that had none in training, or "error" to reject the row. By
	// default, the value is imputed only if the job imputes missing values.
	Missing string
	// DateOrder is "day" or "month", whichever comes first in dates such as 07/01/2024. By default, a file's other dates
	// decide that, or else the training rows. If neither does, the row is rejected with [ErrAmbiguousDate].
	DateOrder string
	// Pair names two text columns that a published text model reads as one sequence, such as the query and the passage of a
	// cross-encoder. The model then takes tables and [Row] inputs.
	Pair [2]string
	// Tools holds the definitions of the tools that a chat model may call, as a JSON list. NoThinking makes a reasoning model
	// answer at once. A chat fails if the template does not use the option.
	Tools      string
	NoThinking bool
}

// With returns a model that predicts with the given options and shares the weights of m. It affects neither [Model.Evaluate] nor
// [Model.Score].
func (m *Model) With(o Options) (*Model, error) {
	err := errors.Join(checkThreshold("Options.Threshold", o.Threshold),
		field.OneOf("Options.Missing", cmp.Or(o.Missing, "error"), "error", "median"),
		field.OneOf("Options.DateOrder", cmp.Or(o.DateOrder, "auto"), "auto", "day", "month"))
	if err != nil {
		return nil, err
	}
	snap := *cmp.Or(m.plain, m).run.Snapshot
	if o.Pair != [2]string{} {
		pre, err := cmp.Or(m.plain, m).pre.OfColumns(o.Pair[:], 0)
		if err != nil {
			return nil, inference.Incompatible(fmt.Errorf("Options.Pair: %s: %w", m.name(), err))
		}
		snap.Data = pre.Encode()
	}
	with, err := FromSnapshot(&snap, m.Checkpoint)
	if err != nil {
		return nil, err
	}
	with.Step, with.Warnings, with.options, with.plain = m.Step, m.Warnings, o, cmp.Or(m.plain, m)
	if o.Missing == "median" {
		if with.pre, err = with.pre.Imputing(); err != nil {
			return nil, inference.Incompatible(fmt.Errorf("Options.Missing: %s: %w", m.name(), err))
		}
	}
	return with, nil
}

func checkThreshold(name string, x float64) error {
	return field.Check(x >= 0 && x < 1, name, x, "a number between 0 and 1")
}

// name identifies the model in messages.
func (m *Model) name() string {
	if m.Checkpoint == "" {
		return "the model"
	}
	return "the model in " + m.Checkpoint
}

// preprocess returns the steps from raw input to the model's input; all are nil if there are none.
func (m *Model) preprocess() dataset.Preprocess {
	if m.pre == nil || m.pre.Preprocess == nil {
		return dataset.Preprocess{}
	}
	return *m.pre.Preprocess
}

// networkFor returns the network for inputs of a shape, and builds it on first use.
func (m *Model) networkFor(shape []int) (*inference.Predictor, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.networks, func(n network) bool { return slices.Equal(n.shape, shape) }); i >= 0 {
		return m.networks[i].Predictor, nil
	}
	shape = slices.Clone(shape)
	p, err := inference.NewPredictor(m.run.Snapshot, shape)
	if err != nil {
		return nil, inference.Incompatible(err)
	}
	if m.options.Threshold != 0 && !p.TakesThreshold() {
		return nil, inference.Incompatible(fmt.Errorf("Options.Threshold requires a binary or multi-label classifier with a built-in loss, but %s is neither", m.name()))
	}
	m.networks = append([]network{{shape, p}}, m.networks[:min(len(m.networks), maxNetworks-1)]...)
	return p, nil
}
