package tune

import (
	"errors"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Shape describes the samples that the model of a trial is built for.
type Shape struct {
	Input    []int // of one sample
	Target   int   // numbers in the target of a sample
	Classes  int   // 0 for a regression
	Sequence bool  // the target has a class for each step

	Inputs []nn.Input  // the parts of a sample; nil: it is one input
	Labels []nn.Target // that of each output, if the model has several
}

// Fit says for which samples the models are. From then on only values are suggested whose model can be built for them. It
// fails if there are none. Where the samples of trials differ, each trial shows for itself whether its model can be built.
func (s *Search) Fit(shape Shape) error {
	for i := range s.Params {
		section, _, _ := strings.Cut(s.Params[i].path, ".")
		if section != "data" && section != "loss" && !(strings.HasPrefix(section, "outputs") && strings.HasSuffix(s.Params[i].path, ".loss")) {
			continue
		}
		for _, c := range s.constraints {
			if c.size {
				return fmt.Errorf("%s:%d: %s: can't be a range beside the constraint %q: the samples of trials may have different shapes",
					s.File, s.Params[i].line, s.Params[i].path, c.text)
			}
		}
		return nil
	}
	s.shape = &shape
	return s.anyAllowed()
}

// Allows returns why a trial can't have these values, and nil if it can.
func (s *Search) Allows(v Values) error {
	if s.space == nil {
		return nil
	}
	if err := s.meets(v, 0); err != nil {
		return err
	}
	j, err := s.Job(v)
	if err != nil || s.shape == nil {
		return err
	}
	model, err := s.build(j)
	if err != nil {
		return err
	}
	return s.meets(v, model.NumParams())
}

// build returns the model of a trial.
func (s *Search) build(j *job.Job) (*nn.Model, error) {
	spec, err := j.Network()
	if err != nil {
		return nil, err
	}
	spec.Inputs = s.shape.Inputs
	for i := range spec.Outputs {
		spec.Outputs[i].Target = s.shape.Labels[i]
	}
	model, err := nn.Build(spec, s.shape.Input, nn.Target{Len: s.shape.Target, Classes: s.shape.Classes, Sequence: s.shape.Sequence})
	if layer := (*nn.LayerError)(nil); errors.As(err, &layer) {
		return nil, j.Blame("model"+layer.Path(), err)
	}
	if metric := (*nn.MetricError)(nil); errors.As(err, &metric) && len(spec.Outputs) == 0 {
		return nil, j.Blame(fmt.Sprintf("metrics[%d]", metric.Index), err)
	}
	return model, j.Blame("model", err)
}

// tries is how many values are tried before a space is refused, and maxDrawn how many if constraints exclude most.
const tries, maxDrawn = 300, 10_000

// anyAllowed returns why all values are refused.
func (s *Search) anyAllowed() error {
	reasons := map[string]int{}
	var often error
	for _, v := range s.samples(tries) {
		err := s.Allows(v)
		if err == nil {
			return nil
		}
		if reasons[err.Error()]++; often == nil || reasons[err.Error()] > reasons[often.Error()] {
			often = err
		}
	}
	return fmt.Errorf("%w\n%s: none of %d values from all over the space can be trained; this is the most frequent reason", often, s.File, tries)
}
