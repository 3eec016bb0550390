package tune

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// Shape describes the samples that the model of each trial is built for.
type Shape struct {
	Input    []int // shape of one sample
	Target   int   // number of values in a sample's target
	Classes  int   // 0 for regression
	Sequence bool  // the target has a class for each time step

	Inputs []nn.Input  // the named inputs of a sample; nil for a single input
	Labels []nn.Target // the target of each output of a multi-output model

	// Network, if set, returns the network of a job for these samples, as job.Maths.NetworkFor does. A numeric
	// embedding then counts only the continuous features of a table.
	Network func(*job.Job) (nn.Spec, error)
}

// Fit sets the shape of the samples. From then on, only values whose model can be built for that shape are suggested. Fit fails
// if there are no such values. If the shape can differ between trials, each trial finds out itself whether its model builds.
func (s *Search) Fit(shape Shape) error {
	if j, err := s.Job(s.samples(1)[0]); err == nil && j.NeedsExpansion() { // its layers are not in the job file
		if slices.ContainsFunc(s.constraints, func(c constraint) bool { return c.size }) {
			return fmt.Errorf("%s: constraints on the size of the model cannot be combined with pretrained", s.File)
		}
		return nil
	}
	for i := range s.Params {
		section, _, _ := strings.Cut(s.Params[i].path, ".")
		isOutputLoss := strings.HasPrefix(section, "outputs") && strings.HasSuffix(s.Params[i].path, ".loss")
		if section != "data" && section != "loss" && !isOutputLoss {
			continue
		}
		for _, c := range s.constraints {
			if c.size {
				return fmt.Errorf("%s:%d: %s: a range here cannot be combined with the constraint %q: the sample shape may differ between trials",
					s.File, s.Params[i].line, s.Params[i].path, c.text)
			}
		}
		return nil
	}
	s.shape = &shape
	return s.anyAllowed()
}

// Allows returns nil if a trial can have these values, and otherwise the reason why not.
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
	if s.shape.Network != nil {
		spec, err = s.shape.Network(j)
	}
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

// tries is the number of points tested before a search space is rejected; maxDrawn applies if constraints exclude most points.
const tries, maxDrawn = 300, 10_000

// anyAllowed returns nil if the search space has a feasible point and feasible defaults. Without such a point, it returns the most
// frequent error.
func (s *Search) anyAllowed() error {
	reasons := map[string]int{}
	var often error
	for _, v := range s.samples(tries) {
		err := s.Allows(v)
		if err == nil {
			return s.checkDefaults()
		}
		if reasons[err.Error()]++; often == nil || reasons[err.Error()] > reasons[often.Error()] {
			often = err
		}
	}
	return fmt.Errorf("%w\n%s: none of %d points sampled from the search space is a valid configuration; the error above was the most frequent", often, s.File, tries)
}

// Probes returns valid jobs that span the search space: each bound and each choice of each range, and some points in between. They show
// which fields differ between trials, and about how large a trial can be.
func (s *Search) Probes() (all []*job.Job) {
	points := s.samples(30)
	for i := range s.Params {
		for _, x := range s.Params[i].probes() {
			points = append(points, s.with(&s.Params[i], x, 0), s.with(&s.Params[i], x, 1))
		}
	}
	for _, v := range points {
		if j, err := s.Job(v); err == nil && s.Allows(v) == nil {
			all = append(all, j)
		}
	}
	return all
}
