package recipe

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Output is one output of a model. It is derived from what every checkpoint holds.
type Output struct {
	Kind     Kind
	Name     string        // of the layer; "" for the only output
	Label    dataset.Label // what it predicts
	At       int           // where its values begin in the model's output
	Units    int           // the number of these values; 0 if the model is not built
	Decision nn.Decision   // names the positive class and the threshold

	steps     int // timesteps or pixels with a label each; 0 if the model is not built
	numerics  int
	texts     int     // as in dataset.Info.Texts
	smoothing float64 // of the labels
	weighted  bool    // the classes have weights
	lossName  string
	loss      nn.LossInfo
	padded    bool                // sequences are filled with dataset.Padding
	language  bool                // the labels are the next tokens of a text
	data      *dataset.Preprocess // may be nil
}

// Outputs returns the outputs of a job's model for some samples, with the default Decision. The job has the full names of its losses.
// model may be nil.
func Outputs(m *job.Maths, info dataset.Info, model *nn.Model) (all []Output) {
	language := info.Preprocess != nil && info.Preprocess.Windows != nil
	for i, objective := range m.Objectives() {
		o := Output{
			Name: objective.Layer, lossName: objective.Loss, loss: nn.LossOf(objective.Loss),
			Label:  dataset.Label{Len: info.Target, Classes: info.Classes, ClassNames: info.ClassNames, Sequence: info.Sequence},
			padded: info.Padded, language: language, data: info.Preprocess, numerics: m.Numerics, texts: info.Texts(),
			smoothing: objective.LabelSmoothing, weighted: m.BalanceClasses || len(objective.ClassWeight)+len(objective.ClassWeightByName) > 0,
		}
		if o.Name != "" && i < len(info.Labels) {
			o.Label = info.Labels[i]
		}
		if model != nil {
			o.At, o.Units = valuesOf(model, o.Name)
			o.steps = model.OutputSteps(i)
		}
		o.Kind = kindOf(o)
		all = append(all, o)
	}
	return all
}

// valuesOf locates the values of a layer in a model's output.
func valuesOf(model *nn.Model, layer string) (at, n int) {
	if lo, hi, ok := model.OutputOf(layer); ok {
		return lo, hi - lo
	}
	return 0, model.OutputLen() // the only output has no name
}

// Of returns the task of a job's first output.
func Of(m *job.Maths, info dataset.Info) Kind { return Outputs(m, info, nil)[0].Kind }

// OfJob is like Of for a job whose data is not open.
func OfJob(m *job.Maths) Kind {
	var pre *dataset.Preprocessing
	if isLanguage(m.Data) {
		pre = &dataset.Preprocessing{Sequence: true, Preprocess: &dataset.Preprocess{Windows: &dataset.Windows{}}}
	} else if reads(m.Data, trait.Tagged) {
		pre = &dataset.Preprocessing{Sequence: true, Preprocess: &dataset.Preprocess{Text: &text.Tokenizer{}}}
	}
	return Of(m, Samples(m, pre))
}

// OfLoss returns the task of an output that has several units and one answer for each sample.
func OfLoss(loss string) Kind { return Of(&job.Maths{Loss: loss}, dataset.Info{}) }

// HeadOf returns the head of such an output.
func HeadOf(loss string) Head { return Outputs(&job.Maths{Loss: loss}, dataset.Info{}, nil)[0].Head() }

// Loss returns the usual loss of a task.
func Loss(k Kind) string {
	loss, _ := k.Objective()
	return loss
}

func kindOf(o Output) Kind {
	return kinds[slices.IndexFunc(kinds, func(k Kind) bool { return k.is(o) })]
}

// Samples returns what a job and its stored preprocessing, which may be nil, tell about the samples. Packed chats can't be told from a
// corpus.
func Samples(m *job.Maths, pre *dataset.Preprocessing) dataset.Info {
	pre = cmp.Or(pre, &dataset.Preprocessing{})
	return dataset.Info{
		Input: pre.Input, Inputs: pre.Inputs, Labels: pre.Labels, ClassNames: pre.ClassNames, Preprocess: pre.Preprocess,
		Sequence: pre.Sequence, Padded: pre.Sequence && reads(m.Data, trait.Chats),
	}
}

// Of returns the values of this output. out is the model's output for one sample, as for the other methods.
func (o Output) Of(out []float32) []float32 { return out[o.At : o.At+o.Units : o.At+o.Units] }

// Decode returns the answer for one sample, with at most top classes.
func (o Output) Decode(out []float32, top int) Answer { return o.Kind.Decode(o, o.Of(out), top) }

// Head describes the output layer.
func (o Output) Head() Head { return o.Kind.Head(o) }

// TakesThreshold reports whether the threshold of the Decision affects the answer.
func (o Output) TakesThreshold() bool {
	return o.Kind == Labels || o.Classes() == 2 && !o.loss.Custom
}

// Columns returns the numeric or multi-label columns of a table that the output predicts.
func (o Output) Columns() []dataset.Column {
	return slices.DeleteFunc(slices.Clone(o.data.TargetColumns()), func(c dataset.Column) bool {
		return o.Name != "" && c.Name != o.Label.Name
	})
}

// reads reports whether a spec reads such samples.
func reads(spec any, samples trait.Samples) bool { return trait.Of(spec).Samples == samples }
