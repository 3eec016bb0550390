package run

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// Preprocessing belongs to the weights: a run that starts from a trained model reads its data with that model's preprocessing. The
// initial state of the run stores the result, so a node that resumes or joins the run takes that state as its source.

const refitHint = "to fit a new preprocessing to this data, set weights: {refit: true}"

// inherit builds a task whose data has the preprocessing of a source. The classes and target scales are kept, too, unless the model
// has a new head or the data has targets that the source doesn't know. Both show only when the data is open, so it may be opened twice.
func (l Loader) inherit(ctx context.Context, j *job.Job, from *checkpoint.Snapshot, s *source) (*step.Task, error) {
	l.Env.Fitted = s.pre.WithoutLabels()
	t, own, err := l.build(ctx, j, from)
	keepHead := own == nil && targetsOf(s.pre) != nil || // the data alone may have too few classes
		own != nil && !s.keepsTargets(own) && s.knowsTargets(own, j.Numerics) && (t == nil || s.loadedLayers(t).outputs != nil)
	if keepHead {
		closeData(t)
		l.Env.Fitted = s.pre
		listed, listErr := own, err
		if t, own, err = l.build(ctx, j, from); own == nil && listed == nil {
			err = listErr
		}
		if t != nil && listed != nil && describeTargets(listed) != describeTargets(own) {
			l.notify("the classes keep their IDs from %s (%s); the job and its data give %s", s.name, describeTargets(own), describeTargets(listed))
		}
	}
	switch {
	case own == nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w\nThe data is read with the preprocessing of %s; %s", err, s.name, refitHint)
	case own == nil:
		return nil, err
	case !s.keepsInputs(own) || keepHead && !s.keepsTargets(own):
		closeData(t)
		return nil, DataError{Err: j.Blame("data", fmt.Errorf("the preprocessing of %s can't be applied: the data is of a different kind, uses a different tokenizer, "+
			"or is already preprocessed (pack it again from a job file with weights.from; %s)", s.name, refitHint))}
	}
	if fields := s.overridden(j, own); len(fields) > 0 {
		for i, line := range fields {
			fields[i] = inTime.Replace(line + "\n")
		}
		l.notify("warning: the run keeps the preprocessing of %s, so these data fields have no effect: %s (to change the set of inputs, train from scratch; %s)",
			s.name, strings.Join(fields, "; "), refitHint)
	}
	return t, err
}

// Inherited returns the preprocessing that a run of a job takes from its pretrained weights, or nil if the run fits its own.
func (l Loader) Inherited(ctx context.Context, j *job.Job) (*dataset.Preprocessing, error) {
	s, err := sourceOf(j, nil)
	if s == nil || j.Weights.Refit {
		return nil, err
	}
	t, err := l.inherit(ctx, j, nil, s)
	if err != nil {
		return nil, err
	}
	defer closeData(t)
	return preprocessingOf(t.Train), nil
}

// warnOfLostMeaning names the loaded layers whose inputs or outputs no longer mean what they meant in the source.
func (l Loader) warnOfLostMeaning(t *step.Task, s *source) {
	own := preprocessingOf(t.Train)
	loaded := s.loadedLayers(t)
	if !s.keepsInputs(own) && loaded.inputs != nil {
		l.notify("warning: the preprocessing was fitted again and differs from that of %s, so the weights of these layers lose their meaning: %s",
			s.name, strings.Join(loaded.inputs, ", "))
	}
	if !s.keepsTargets(own) && loaded.outputs != nil {
		l.notify("warning: the classes or target scales of the data (%s) differ from those of %s (%s), so the weights of these layers lose their meaning: %s",
			describeTargets(own), s.name, describeTargets(s.pre), strings.Join(loaded.outputs, ", "))
	}
}

// outerLayers names the layers with weights that are nearest to the inputs and to the outputs of a model.
type outerLayers struct{ inputs, outputs []string }

// loadedLayers returns the outer layers of a task's model that get their weights from the source.
func (s *source) loadedLayers(t *step.Task) outerLayers {
	all := outerLayersOf(t)
	if s.file == "" {
		return all
	}
	f, plan, _ := t.PlanWeights(s.file) // LoadWeights reports the error
	if f == nil {
		return outerLayers{}
	}
	defer f.Close() // read-only
	var loaded outerLayers
	for _, l := range plan.Layers {
		if l.Anew == "" && slices.Contains(all.inputs, l.Name) {
			loaded.inputs = append(loaded.inputs, l.Name)
		}
		if l.Anew == "" && slices.Contains(all.outputs, l.Name) {
			loaded.outputs = append(loaded.outputs, l.Name)
		}
	}
	return loaded
}

func outerLayersOf(t *step.Task) (outer outerLayers) {
	const sample = ""                                        // stands for every input of the model
	nearest, last := map[string][]string{}, []string{sample} // for each layer, the last layers with weights on the paths to its output
	for _, r := range t.Model.Summary() {
		if r.Inputs != nil {
			last = nil
		}
		for _, name := range r.Inputs {
			last = append(last, nearest[name]...)
			if nearest[name] == nil {
				last = append(last, sample)
			}
		}
		if r.Params > 0 {
			if slices.Contains(last, sample) {
				outer.inputs = append(outer.inputs, r.Name)
			}
			last = []string{r.Name}
		}
		nearest[r.Name] = slices.Clip(last)
	}
	for _, o := range t.Job.Outputs {
		outer.outputs = append(outer.outputs, nearest[o.Layer]...)
	}
	if outer.outputs == nil {
		outer.outputs = last
	}
	return outer
}

// closeData closes the datasets of a task that is not used. t may be nil.
func closeData(t *step.Task) {
	if t != nil {
		_ = dataset.Close(t.Train, t.Test) // they were only read
	}
}
