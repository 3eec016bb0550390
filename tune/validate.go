package tune

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// settle checks the search as a whole, by jobs made of it: what package job says of their fields holds for the ranges, too.
func (s *Search) settle(key, section *yaml.Node, constraints []string) error {
	if err := s.blame(key, section, s.imply()); err != nil {
		return err
	}
	if err := s.anyJob(); err != nil {
		return err
	}
	hash := sha256.New()
	var errs job.Errors
	for i := range s.Params {
		canonical, err := s.probe(&s.Params[i])
		if err != nil {
			errs = append(errs, err)
		}
		for _, c := range canonical {
			hash.Write(c)
			hash.Write([]byte{0})
		}
	}
	if len(errs) > 0 {
		return errs
	}
	if len(s.Params) == 0 {
		return &job.Error{File: s.File, Line: key.Line, Field: job.SearchSection,
			Problem: "no field of the job is a range (want one such as units: {min: 32, max: 512}; for a single training use dlnode launch)"}
	}
	if err := s.blame(key, section, s.constrain(constraints)); err != nil {
		return err
	}
	s.Trials = s.wholeBrackets(s.Trials)
	s.id = s.identify(hash.Sum(nil), constraints)
	return s.anyAllowed()
}

// imply adds to the job what the objective needs.
func (s *Search) imply() error {
	metric, validated := strings.CutPrefix(s.Objective.Name, "val_")
	if validated && s.space.field("validation", "validation_split") == nil {
		s.space.add("validation", &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{
			{Kind: yaml.ScalarNode, Value: "split"}, {Kind: yaml.ScalarNode, Value: "0.1"}}})
	}
	if s.space.field("outputs") != nil {
		return s.objectiveOfOutputs(metric)
	}
	numbers := []string{"loss"}
	for _, m := range nn.Metrics() {
		if m != nn.ConfusionMatrix {
			numbers = append(numbers, m)
		}
	}
	if !slices.Contains(numbers, metric) {
		return field.Check(false, "objective", s.Objective.Name, "val_ and one of these, or one alone: %s", field.Options(metric, numbers))
	}
	if metric == "loss" {
		return nil
	}
	name := &yaml.Node{Kind: yaml.ScalarNode, Value: metric}
	switch metrics := s.space.field("metrics"); {
	case metrics == nil:
		s.space.add("metrics", &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle, Content: []*yaml.Node{name}})
	case metrics.yaml.Kind == yaml.SequenceNode && metrics.param == "":
		if j, err := s.Job(s.middle()); err == nil && !slices.Contains(j.Metrics, metric) {
			metrics.items = append(metrics.items, &node{yaml: name})
		}
	}
	return nil
}

// objectiveOfOutputs checks that an output reports the metric of the objective, such as kind_accuracy.
func (s *Search) objectiveOfOutputs(metric string) error {
	j, err := s.Job(s.middle())
	if err != nil {
		return nil // anyJob says what is wrong with the job
	}
	if figures := j.Figures(); !slices.Contains(figures, metric) {
		return field.Check(false, "objective", s.Objective.Name, "val_ and one of these, or one alone: %s", field.Options(metric, figures))
	}
	return nil
}

// field returns the value of a field of the job by one of its names, or nil.
func (n *node) field(names ...string) *node {
	for i, key := range n.keys {
		if slices.Contains(names, key.Value) {
			return n.items[i]
		}
	}
	return nil
}

func (n *node) add(name string, value *yaml.Node) {
	n.keys = append(n.keys, &yaml.Node{Kind: yaml.ScalarNode, Value: name})
	n.items = append(n.items, plain(value))
}

// plain returns a value without ranges.
func plain(n *yaml.Node) *node {
	out := &node{yaml: n}
	for i, c := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			out.keys = append(out.keys, c)
		} else {
			out.items = append(out.items, plain(c))
		}
	}
	return out
}

func (s *Search) middle() Values { return s.pick(func(int) float64 { return 0.5 }) }

// samples returns values from all over the space: the corners first, then ever closer ones.
func (s *Search) samples(n int) []Values {
	out := []Values{s.middle(), s.pick(func(int) float64 { return 0 }), s.pick(func(int) float64 { return 1 })}
	for i := range n - len(out) {
		out = append(out, s.halton(i))
	}
	return out
}

// anyJob returns what is wrong with the job whatever values it has.
func (s *Search) anyJob() error {
	var common job.Errors
	for i, v := range s.samples(30) {
		_, err := s.Job(v)
		if err == nil {
			return nil
		}
		errs, ok := err.(job.Errors)
		if !ok {
			return err
		}
		if i == 0 {
			common = errs
			continue
		}
		if both := slices.DeleteFunc(slices.Clone(common), func(e *job.Error) bool {
			return !slices.ContainsFunc(errs, func(o *job.Error) bool { return o.Line == e.Line && o.Field == e.Field })
		}); len(both) > 0 {
			common = both
		}
	}
	return common
}

// probe tries a parameter's ends, or all its choices, among different values of the others. It returns the canonical forms
// of the jobs, and an error if a value is never allowed or if the result of a training doesn't depend on the parameter.
func (s *Search) probe(p *Param) ([][]byte, *job.Error) {
	if problem := s.incomparable(p); problem != "" {
		return nil, s.at(p, problem)
	}
	if p.Kind == Integer && p.Step == 0 && !p.counts && s.takesFractions(p) {
		p.Kind = Real
	}
	var all [][]byte
	seen := map[string]float64{}
	for _, x := range p.probes() {
		var forms []string
		var wrong error
		for _, u := range []float64{0.5, 0, 1} {
			j, err := s.Job(s.with(p, x, u))
			if err != nil {
				wrong = err
				continue
			}
			s.Epochs = max(s.Epochs, j.Epochs)
			form := j.Canonical()
			all, forms = append(all, form), append(forms, string(form))
		}
		if len(forms) == 0 {
			return nil, s.first(p, x, wrong)
		}
		if other, same := seen[strings.Join(forms, "\n")]; same {
			problem := fmt.Sprintf("%s and %s are the same job (want a field that changes the result of the training)", p.Text(other), p.Text(x))
			return nil, s.at(p, problem)
		}
		seen[strings.Join(forms, "\n")] = x
	}
	return all, nil
}

// probes returns the ends of a range, or all choices.
func (p *Param) probes() []float64 {
	if p.Kind != Choice {
		return []float64{p.value(0), p.value(1)}
	}
	out := make([]float64, len(p.Choices))
	for i := range out {
		out[i] = float64(i)
	}
	return out
}

// with returns values in which a parameter has the value x and all others are at a place in [0, 1].
func (s *Search) with(p *Param, x, place float64) Values {
	force := map[string]float64{p.Name: x}
	for _, c := range p.When {
		force[c.Param] = c.Max
	}
	v := Values{}
	for i := range s.Params {
		q := &s.Params[i]
		if y, forced := force[q.Name]; forced {
			v[q.Name] = y
		} else if q.Active(v) {
			v[q.Name] = q.value(place)
		}
	}
	return v
}

// takesFractions reports whether the field of a range of whole numbers may have others, too.
func (s *Search) takesFractions(p *Param) bool {
	as := *p
	p.Kind = Real
	defer func() { *p = as }()
	for _, u := range []float64{0.5, 0, 1} {
		if _, err := s.Job(s.with(p, float64((p.Min+p.Max)/2)+0.25, u)); err == nil {
			return true
		}
	}
	return false
}

// incomparable returns why the scores of trials that differ in a parameter say nothing about which is better.
func (s *Search) incomparable(p *Param) string {
	path := p.path
	measured := strings.TrimPrefix(s.Objective.Name, "val_")
	is := func(fields ...string) bool {
		return slices.ContainsFunc(fields, func(f string) bool {
			return path == f || strings.HasPrefix(path, f+".") || strings.HasPrefix(path, f+"[")
		})
	}
	switch {
	case is("name", "numerics"):
		return "can't be a range: it says nothing about how well a model learns"
	case is("validation", "validation_split") && measured != s.Objective.Name:
		return "can't be a range: trials with other validation samples can't be compared by " + s.Objective.Name
	case is("loss", "label_smoothing", "class_weight", "balance_classes", "outputs") && measured == "loss",
		is("outputs") && strings.HasSuffix(path, ".loss") && strings.HasSuffix(measured, "_loss"):
		return "can't be a range: trials with other losses can't be compared by " + s.Objective.Name + " (want a metric as tune.objective, such as val_accuracy)"
	case is("epochs") && s.Stop != "none":
		return "can't be a range with tune.stop: " + s.Stop + ", which chooses how long a trial is trained"
	}
	return ""
}

// at returns an error of a parameter.
func (s *Search) at(p *Param, problem string) *job.Error {
	return &job.Error{File: s.File, Line: p.line, Field: p.path, Problem: problem}
}

// first returns the first error of a job in which a parameter has the value x.
func (s *Search) first(p *Param, x float64, err error) *job.Error {
	if errs, ok := err.(job.Errors); ok && len(errs) > 0 {
		e := *errs[0]
		e.Problem = fmt.Sprintf("%s (with %s = %s)", e.Problem, p.Name, p.Text(x))
		return &e
	}
	return s.at(p, err.Error())
}

// ID names the search: SHA-256 of all that the results of its trials depend on. The number of trials is not in it.
func (s *Search) ID() string { return s.id }

func (s *Search) identify(jobs []byte, constraints []string) string {
	text, err := json.Marshal(struct {
		Version      int
		Jobs         []byte
		Params       []Param
		Objective    Objective
		Method, Stop string
		Lag          int
		Seed         uint64
		Constraints  []string
	}{2, jobs, s.Params, s.Objective, s.Method, s.Stop, s.Lag, s.Seed, constraints})
	if err != nil {
		panic("tune: " + err.Error()) // all of it are plain values
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}
