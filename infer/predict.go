package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/rundir"
)

// A Prediction is the result for one sample.
type Prediction struct {
	// Output is the result of a model with a single output. With several outputs, only its Values are set, to those of all
	// outputs concatenated.
	Output
	// Outputs has the results of a model with several outputs, in the order of the job. It is nil otherwise.
	Outputs []Output
	// Completion is a language model's answer to a prompt in a file, in place of Output. It is nil otherwise.
	Completion *Completion
	// Warnings describes input that was accepted but may degrade the prediction, such as an unseen category, a value far outside
	// the training range, or a truncated text.
	Warnings []string
	// Causes holds the kind, the column and the value of each of the Warnings.
	Causes []column.Warning

	// File is the path of the file that the sample was read from, if any, and Index its position there, from 0.
	File  string
	Index int
	// Line is the line of File on which the sample starts, from 1. In a workbook or a Parquet file, it is the row number. It is 0
	// for a sample that is a whole file, and in files of the kinds idx and npy.
	Line int
	// Kept holds the row's fields in the columns [FileOptions.Keep]. It is nil if the row can't be split into fields.
	Kept []string
	// Err is set by [Model.PredictFiles] for a sample or a file that can't be read. There is no result then.
	Err error
}

// An Output is the result of one output layer.
type Output struct {
	// Layer is the name of the layer if the model has several outputs, and empty otherwise.
	Layer string
	// Values holds the outputs of the layer: probabilities for a classifier, and the predicted values for a regression model.
	// Targets that were normalized for training are converted back to their original units.
	Values []float32
	// Values64 holds the Values in float64 if float32 is too coarse for one of the layer's regression targets, whose
	// mean is more than 1,000 standard deviations from 0, as with timestamps. It is nil otherwise.
	Values64 []float64
	// Names holds the name of each of the Values: the target columns of a regression model, or the labels of a multi-label
	// classifier. It is nil if they have no names. It must not be modified.
	Names []string
	// Classes lists the classes of a classifier. The first is the predicted class, which is the most probable one unless
	// [Options.Threshold] is set. The others follow by decreasing probability. It is nil for other models, including multi-label
	// classifiers, whose Values are independent probabilities.
	Classes []Class
	// Labels lists the labels of a multi-label classifier whose probability is above the threshold, 0.5 by default. It may be
	// empty, but it is nil only for other models.
	Labels []Class
	// Steps has the most probable class of each time step if the model labels sequences. It is nil otherwise.
	Steps []Class
	// Entities lists the entities in a text of any length, in order, in place of Values. It may be empty, but it is nil only for other
	// models.
	Entities []Entity
}

// A Class is a class with its predicted probability.
type Class struct {
	ID          int     // from 0
	Name        string  // empty if the training data didn't name their classes
	Probability float32 // from 0 to 1; with a custom loss, the model's output for the class
}

// String returns the name of the class, or its ID if it has no name.
func (c Class) String() string {
	if c.Name != "" {
		return c.Name
	}
	return strconv.Itoa(c.ID)
}

// Predict returns the prediction for one input. It fails if the input is invalid; the error matches [ErrIncompatible] if the
// model doesn't accept its type or shape.
func (m *Model) Predict(ctx context.Context, input Input) (Prediction, error) {
	all, err := m.predict(ctx, []Input{input})
	if err != nil {
		return Prediction{}, err
	}
	return all[0], nil
}

// PredictBatch returns a prediction for each input. It gives the same results as calling [Model.Predict] for each, but is faster.
// If an input is invalid, the call fails and the error includes the index of that input.
func (m *Model) PredictBatch(ctx context.Context, inputs []Input) ([]Prediction, error) {
	all, err := m.predict(ctx, inputs)
	if err != nil {
		return nil, fmt.Errorf("input %d: %w", len(all), err)
	}
	return all, nil
}

// predict returns the predictions for the inputs before the first one that fails.
func (m *Model) predict(ctx context.Context, inputs []Input) (all []Prediction, err error) {
	b := &batcher{model: m, emit: func(batch []Prediction) error {
		for _, p := range batch {
			if p.Err != nil {
				return p.Err
			}
			all = append(all, p)
		}
		return nil
	}}
	all = slices.Grow(all, len(inputs))
	b.pending = make([]samples.Sample, 0, min(len(inputs), inference.MaxBatchSamples))
	for _, input := range inputs {
		s, invalid := input.sample(ctx, m)
		if invalid != nil {
			err = cmp.Or(b.flush(ctx), invalid)
		} else {
			err = b.add(ctx, s)
		}
		if err != nil {
			return all, err
		}
	}
	err = b.flush(ctx)
	return all, err
}

// FileOptions configures [Model.PredictFiles]. The zero value reads files as in training.
type FileOptions struct {
	// Kind is the kind of all files. By default it is inferred from the file name, then from the first bytes, then from the
	// training data.
	//
	//	image  one image, EXIF-rotated and resized as in training
	//	text   one text
	//	lines  one text per line
	//	csv    a table with the columns of the training table, or with a text column; also .xlsx and .parquet
	//	tsv    the same, tab-separated
	//	idx    8-bit images in IDX format, scaled to [0, 1]
	//	npy    a NumPy array (.npy, .npz) for a model trained on arrays; the first axis indexes the samples
	//	json   one array of numbers per sample, nested to match the input shape; or one object per row of a table
	Kind string
	// Column is the name of the text column in tables, for a text model. The default is that of the job, or else "text". For a
	// language model, it is the column of the prompts; the default is that of the training data, or one with a usual name.
	Column string
	// Decimal is the decimal separator in tables: "point", "comma", or "auto" (the default) to detect it.
	Decimal string
	// ImageDir is the base directory of image paths in tables. The default is the table's directory, or else the one in the job.
	ImageDir string
	// TopK limits [Output.Classes] to the most probable classes; 0 keeps all.
	TopK int
	// Keep names the columns of tables, such as an ID, whose fields are copied to [Prediction.Kept].
	Keep []string
	// BlankLines yields a [Prediction] with only File and Line for each line that holds no sample, so that predictions can be
	// aligned with the input. Such lines are the blank lines in files of the kind lines, and the skipped lines before a table row.
	BlankLines bool
	// Stdin, if not nil, is read for the path "-". If it pauses after a line, the samples so far are predicted.
	Stdin io.Reader
	// IgnorePauses reads a pipe like a file, so that its format is detected in a whole block, even if the writer
	// is slow.
	IgnorePauses bool
	// Note, if not nil, is called with remarks on how a table was parsed, such as its detected encoding.
	Note func(file, text string)
	// Sampling configures a language model's answers. Here, a MaxTokens of 0 means 256.
	Sampling Sampling
	// Answered, if not nil, is called after each answer with the numbers of prompts that have been answered and read so far.
	Answered func(answered, read int)
	// ReuseBatches saves allocations: a batch and the slices in it are then valid only until the loop continues.
	ReuseBatches bool
	// Progress, if not nil, is called after each batch with the number of predictions so far. total is the number of
	// rows if all files are Parquet files, and otherwise 0.
	Progress func(done, total int)
	// Warn, if not nil, is called at the end with what only many rows show, such as a column that has become empty.
	Warn func(column.Warning)
	// Buckets opens tables in object storage, as [dataset.Env.Buckets] does. If it is nil, they are unreadable.
	Buckets func(address string) (dataset.Source, error)
	// Parquet, if not nil, receives a Parquet file with a row for each prediction. The file is complete if the iteration
	// runs to its end without an error. The columns of Keep are copied to it with their types, and not to
	// [Prediction.Kept]. TopK must be 0.
	Parquet io.Writer
}

// ErrUnreadable is matched by [Prediction.Err] if it stands for an unknown number of samples: those of a file, or of
// the rest of a file.
var ErrUnreadable = samples.ErrUnreadable

// errStopped ends reading when the caller breaks out of the loop.
var errStopped = errors.New("stopped")

// PredictFiles predicts every sample in the given files and directory trees. It yields the predictions batch by batch, in input
// order, and keeps only a few batches of decoded samples in memory.
//
// A language model answers prompts, as in [Model.ChatBatch]: the lines of a text file, or the records of a table of chats, whose last
// answers are optional and ignored. It continues them as plain text if it has no chat template or was trained on a corpus.
//
// A sample or a file that can't be read doesn't end the iteration: it is reported in its place, as a [Prediction] with Err set.
// Errors and warnings start with the file and the line. The iteration ends with a non-nil error if the options are invalid, ctx is
// done, or a file is incompatible with the model ([ErrIncompatible]).
func (m *Model) PredictFiles(ctx context.Context, paths []string, opts FileOptions) iter.Seq2[[]Prediction, error] {
	return func(yield func([]Prediction, error) bool) {
		stopped := false
		err := m.predictFiles(ctx, paths, opts, func(batch []Prediction) error {
			if stopped = stopped || !yield(batch, nil); stopped {
				return errStopped
			}
			return nil
		})
		if err != nil && !stopped {
			yield(nil, err)
		}
	}
}

func (o *FileOptions) check() error {
	return errors.Join(
		field.OneOf("FileOptions.Kind", cmp.Or(o.Kind, samples.Kinds[0]), samples.Kinds...),
		field.OneOf("FileOptions.Decimal", cmp.Or(o.Decimal, "auto"), "auto", "point", "comma"),
		field.AtLeast("FileOptions.TopK", o.TopK, 0),
		field.Check(o.TopK == 0 || o.Parquet == nil, "FileOptions.TopK", o.TopK, "0 when Parquet is set"))
}

// An emitter receives batches of predictions in their order.
type emitter = func([]Prediction) error

func (m *Model) predictFiles(ctx context.Context, paths []string, opts FileOptions, emit emitter) (err error) {
	if err := opts.check(); err != nil {
		return err
	}
	r := m.reader(opts)
	var plan *samples.Plan
	if opts.Progress != nil || opts.Parquet != nil {
		if plan, err = r.Plan(ctx, paths); err != nil {
			return err
		}
	}
	if opts.Progress != nil {
		emit = withProgress(emit, plan.Rows(), opts.Progress)
	}
	if opts.Parquet == nil {
		return m.predictPaths(ctx, r, paths, opts, emit)
	}
	r.Pack(plan)
	w := &parquetWriter{model: m, out: opts.Parquet, reader: r}
	err = m.predictPaths(ctx, r, paths, opts, func(batch []Prediction) error {
		if err := w.write(ctx, batch); err != nil {
			return err
		}
		return emit(batch)
	})
	if err != nil {
		return err
	}
	return w.close(ctx)
}

func withProgress(emit emitter, total int, progress func(done, total int)) emitter {
	done := 0
	return func(batch []Prediction) error {
		done += len(batch)
		progress(done, total)
		return emit(batch)
	}
}

func (m *Model) predictPaths(
	ctx context.Context, r *samples.Reader, paths []string, opts FileOptions, emit emitter,
) error {
	b := &promptBatcher{batcher: &batcher{model: m, topK: opts.TopK, reuse: opts.ReuseBatches, emit: emit}, options: opts}
	r.Process = b.predictRows
	if opts.Parquet == nil && !opts.IgnorePauses {
		r.Flush = func() error { return b.flush(ctx) }
	}
	r.Use = func(s samples.Sample) error {
		if s.Err != nil && ctx.Err() != nil { // the cancellation may have caused it
			return context.Cause(ctx)
		}
		return b.add(ctx, s)
	}
	for _, path := range paths {
		if err := r.Read(ctx, path); err != nil {
			return cmp.Or(b.flush(ctx), err)
		}
	}
	if err := b.flush(ctx); err != nil || opts.Warn == nil {
		return err
	}
	for _, w := range r.Warnings() {
		opts.Warn(w)
	}
	return nil
}

// reader returns a reader whose Use function the caller sets.
func (m *Model) reader(o FileOptions) *samples.Reader {
	r := &samples.Reader{
		ModelName: m.name(), Job: m.job, Preprocessing: m.pre,
		Kind: o.Kind, Column: o.Column, Decimal: cmp.Or(o.Decimal, "auto"), ImageDir: o.ImageDir, Stdin: o.Stdin, Note: o.Note,
		Keep: o.Keep, BlankLines: o.BlankLines, Chat: dataset.ChatOptions{Tools: m.options.Tools, NoThinking: m.options.NoThinking},
		Buckets: o.Buckets, DateOrder: m.options.DateOrder,
	}
	if r.Note == nil {
		r.Note = func(string, string) {}
	}
	if table := m.preprocess().Table; table != nil && len(table.Pictures) > 0 {
		r.JobImageDir = locate.ImageDir(rundir.Of(m.Checkpoint).JobFile())
	}
	return r
}
