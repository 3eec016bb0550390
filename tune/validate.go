package tune

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// validate checks the whole search by building jobs from it, so that package job's validation also covers the ranges.
func (s *Search) validate(key, section *yaml.Node, constraints []string) error {
	if err := s.checkWork(key.Line); err != nil {
		return err
	}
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
			Problem: "no field of the job is a range (add one, such as units: {min: 32, max: 512}, or use dlnode launch for a single run)"}
	}
	if err := s.blame(key, section, s.constrain(constraints)); err != nil {
		return err
	}
	s.Trials = s.wholeBrackets(s.Trials)
	s.id = s.identify(hash.Sum(nil), constraints)
	return s.anyAllowed()
}

// maxProbedValues limits the work of validate, which builds a few jobs for each bound and each choice.
const maxProbedValues = 1_000_000

// checkWork returns an error if the bounds and choices of all ranges, times the values of a job, exceed that limit.
func (s *Search) checkWork(line int) error {
	probes := 0
	for i := range s.Params {
		probes += len(s.Params[i].probes())
	}
	values := countValues(s.space.tree(s, s.pick(func(int) float64 { return 1 })))
	if probes*values <= maxProbedValues {
		return nil
	}
	const text = "the ranges have %d bounds and choices, and a job has %d values; the limit of their product is %d " +
		"(replace a long list of choices by min and max)"
	problem := fmt.Sprintf(text, probes, values, maxProbedValues)
	return &job.Error{File: s.File, Line: line, Field: job.SearchSection, Problem: problem}
}

func countValues(n *yaml.Node) int {
	count := 1
	for _, child := range n.Content {
		count += countValues(child)
	}
	return count
}

// tableWithPeriods returns the path of the job's table, such as data.csv, or "" if the job has no periods.
func (s *Search) tableWithPeriods() string {
	data := s.space.field("data")
	if data == nil {
		return ""
	}
	for i, kind := range data.keys {
		if periods := data.items[i].field("periods"); periods != nil && !periods.isNull() {
			return "data." + kind.Value
		}
	}
	return ""
}

func (n *node) isNull() bool { return n.yaml != nil && n.yaml.ShortTag() == "!!null" }

// imply adds the validation split and the metric that the objective needs to the job.
func (s *Search) imply() error {
	metric, validated := strings.CutPrefix(s.Objective.Name, "val_")
	hasPeriods := s.tableWithPeriods() != ""
	if hasPeriods && !validated {
		const want = "val_%s, since trials with periods are compared by progressive validation"
		return field.Check(false, "objective", s.Objective.Name, want, metric)
	}
	if validated && !hasPeriods && s.space.field("validation", "validation_split") == nil {
		s.space.add("validation", &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{
			{Kind: yaml.ScalarNode, Value: "split"}, {Kind: yaml.ScalarNode, Value: "0.1"}}})
	}
	if s.space.field("outputs") != nil {
		return s.objectiveOfOutputs(metric)
	}
	numbers := slices.DeleteFunc(append([]string{"loss"}, nn.Metrics()...), func(m string) bool { return m == nn.ConfusionMatrix })
	if !slices.Contains(numbers, nn.MetricKind(metric)) {
		return s.unknownObjective(metric, numbers)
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
		return nil // anyJob reports the error
	}
	if figures := j.Figures(); !slices.Contains(figures, metric) {
		return s.unknownObjective(metric, figures)
	}
	return nil
}

func (s *Search) unknownObjective(metric string, names []string) error {
	return field.Check(false, "objective", s.Objective.Name, "one of these, optionally prefixed with val_: %s", field.Options(metric, names))
}

// field returns the value of the job field that has one of the given names, or nil.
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

// samples returns n points that cover the search space: the centre and two corners, then a Halton sequence.
func (s *Search) samples(n int) []Values {
	out := []Values{s.middle(), s.pick(func(int) float64 { return 0 }), s.pick(func(int) float64 { return 1 })}
	for i := range n - len(out) {
		out = append(out, s.halton(i))
	}
	return out
}

// anyJob returns nil if some point yields a valid job, and otherwise the errors common to all points.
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

// probe tests a parameter's bounds, or all its choices, against several values of the other parameters. It returns the jobs'
// canonical forms, or an error if a value is never valid or the parameter does not affect training.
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
			problem := fmt.Sprintf("%s and %s give the same job; only a field that affects the training result can be a range", p.Text(other), p.Text(x))
			return nil, s.at(p, problem)
		}
		seen[strings.Join(forms, "\n")] = x
	}
	return all, nil
}

// probes returns the bounds of a range, or all choices.
func (p *Param) probes() []float64 {
	if p.Kind == Choice {
		return p.spread(false)
	}
	return []float64{p.value(0), p.value(1)}
}

// with returns values in which p is x and every other parameter is at the given position in [0, 1].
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

// takesFractions reports whether the field of a range with integer bounds also accepts fractional values.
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

// incomparable returns the reason why trials that differ in p cannot be compared, or "".
func (s *Search) incomparable(p *Param) string {
	path := p.path
	measured := strings.TrimPrefix(s.Objective.Name, "val_")
	is := func(fields ...string) bool {
		return slices.ContainsFunc(fields, func(f string) bool {
			return path == f || strings.HasPrefix(path, f+".") || strings.HasPrefix(path, f+"[")
		})
	}
	switch table := s.tableWithPeriods(); {
	case is("name", "numerics"):
		return "cannot be a range: it is not a hyperparameter"
	case is("validation", "validation_split") && measured != s.Objective.Name:
		return "cannot be a range: trials with different validation sets cannot be compared by " + s.Objective.Name
	case is("loss", "label_smoothing", "class_weight", "balance_classes", "outputs") && measured == "loss",
		is("outputs") && strings.HasSuffix(path, ".loss") && strings.HasSuffix(measured, "_loss"):
		return "cannot be a range: trials with different losses cannot be compared by " + s.Objective.Name + " (set tune.objective to a metric, such as val_accuracy)"
	case table != "" && is(table+".periods", table+".path", table+".partitions", table+".where"):
		return "cannot be a range: trials with different periods cannot be compared by " + s.Objective.Name
	case table != "" && is("epochs", "steps_per_epoch"):
		return "cannot be a range with periods, which are all learned once"
	case is("epochs") && s.Stop != "none":
		return "cannot be a range with tune.stop: " + s.Stop + ", which decides how long each trial is trained"
	}
	return ""
}

// at returns an error at the location of a parameter.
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

// ID identifies the search. It is the SHA-256 of everything that the trials' results depend on, which excludes the number of trials.
func (s *Search) ID() string { return s.id }

func (s *Search) identify(jobs []byte, constraints []string) string {
	text := encode(struct {
		Version      int
		Jobs         []byte
		Params       []Param
		Objective    Objective
		Method, Stop string
		Lag          int
		Seed         uint64
		Constraints  []string
		Defaults     Values `json:",omitempty"`
	}{2, jobs, s.Params, s.Objective, s.Method, s.Stop, s.Lag, s.Seed, constraints, s.defaults()})
	return fmt.Sprintf("%x", sha256.Sum256(text))
}
