package evaluate

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
)

// plottedMistakes is the number of mistakes in Plots if Request.Worst is 0.
const plottedMistakes = 24

// A Mistake is a misclassified sample.
type Mistake struct {
	Sample    int         `json:"sample"` // index in the split
	ID        uint64      `json:"id"`
	Class     cell.Choice `json:"class"` // the true class
	Predicted cell.Choice `json:"taken_for"`
	Text      string      `json:"text,omitempty"`
	Source    string      `json:"source,omitempty"` // the file, or the line of a table
	Input     []float32   `json:"-"`

	lead float32 // the probability of Predicted minus that of Class
}

// Plots holds what the plots of a classifier show.
type Plots struct {
	Job       string // the job's name
	Data      dataset.Info
	Confusion [][]uint64 // [true class][predicted class], whatever the metrics of the job are
	Worst     []Mistake
}

// checkClassifier returns the error of --plots unless the model is a classifier, whose mistakes are ranked by their probability.
func (s *set) checkClassifier() error {
	switch outputs := s.task.Outputs(); {
	case outputs[0].Name != "":
		return run.Invalid("--plots requires a model with a single output, but this one has %d", len(outputs))
	case outputs[0].Kind != recipe.Classes:
		return run.Invalid("--plots requires one class per sample, but this is %v", outputs[0].Kind)
	case s.data.Info().Classes == 0:
		return run.Invalid("--plots requires one class per sample, but the labels of the data are numeric")
	}
	return nil
}

// mistakes collects the confusion matrix of a classifier, and the mistakes with the largest lead of the predicted over
// the true class, from the predictions of any pass.
type mistakes struct {
	Plots
	data   dataset.Dataset
	output recipe.Output
	keep   int
	seen   []bool // by sample
}

func newMistakes(s *set, keep int) *mistakes {
	m := &mistakes{Plots: Plots{Job: s.task.Job.Name, Data: s.data.Info()}, data: s.data, output: s.task.Outputs()[0], keep: keep, seen: make([]bool, s.data.Len())}
	for range m.Data.Classes {
		m.Confusion = append(m.Confusion, make([]uint64, m.Data.Classes))
	}
	return m
}

// add records the model's output for a sample. m may be nil.
func (m *mistakes) add(sample int, x, label, out []float32) {
	if m == nil {
		return
	}
	m.seen[sample] = true
	class, _ := m.Data.ClassOf(label)
	ranking := m.output.Decode(out, math.MaxInt).Classes
	first := ranking[0]
	if first.Class >= m.Data.Classes || math.IsNaN(float64(first.Probability)) { // the model may have more units than classes
		return
	}
	m.Confusion[class][first.Class]++
	rank := slices.IndexFunc(ranking, func(c recipe.Choice) bool { return c.Class == class })
	if rank <= 0 {
		return
	}
	wrong := Mistake{Sample: sample, lead: first.Probability - ranking[rank].Probability}
	at, _ := slices.BinarySearchFunc(m.Worst, wrong, func(a, b Mistake) int { return cmp.Or(cmp.Compare(b.lead, a.lead), a.Sample-b.Sample) })
	if at >= m.keep {
		return
	}
	wrong.ID, wrong.Input = m.data.ID(sample), slices.Clone(x)
	wrong.Class = cell.ChoiceOf(class, first.Probability-wrong.lead, m.Data.ClassNames)
	wrong.Predicted = cell.ChoiceOf(first.Class, first.Probability, m.Data.ClassNames)
	m.Worst = slices.Insert(m.Worst[:min(len(m.Worst), m.keep-1)], at, wrong)
}

// addMistakes predicts the samples that were not scored, and adds the mistakes to the result, if they are requested.
func (e *evaluation) addMistakes(ctx context.Context) error {
	all := e.mistakes
	if all == nil {
		return nil
	}
	rest := model{set: e.set, output: all.output, mistakes: all}
	for sample, seen := range all.seen {
		if !seen {
			rest.samples = append(rest.samples, sample)
		}
	}
	if err := rest.Predict(ctx, func(_, _, _ []float32) {}); err != nil {
		return err
	}
	if e.Plots {
		e.result.Plots = &all.Plots
	}
	if e.Worst == 0 || len(all.Worst) == 0 {
		return nil
	}
	sources, _ := e.sources(ctx, nil)
	for _, m := range all.Worst {
		m.Source = sources[m.ID]
		if p := all.Data.Preprocess; p != nil && p.Text != nil {
			m.Text = dataset.PreprocessingOf(all.Data).Words(m.Input)
		}
		e.result.Worst = append(e.result.Worst, m)
	}
	return ctx.Err()
}

// sources maps the ID of each sample to its file or line, and to its fields in some columns, if the dataset has them.
func (e *evaluation) sources(ctx context.Context, columns []string) (map[uint64]string, map[uint64][]string) {
	if origins := supply.Of(e.set.data).Origins(); origins != nil {
		return origins, nil
	}
	if e.set.spec == nil {
		return nil, nil
	}
	env := task.DataEnv(e.set.task.Job, e.Loader.Env)
	env.Dir = e.set.dir
	sources, fields, err := dataset.OriginsAndFields(ctx, e.set.spec, env, columns)
	if err != nil && ctx.Err() == nil { // the samples may have come from a cache or a peer
		e.notef("can't determine the source files of the samples: %v", err)
	}
	return sources, fields
}
