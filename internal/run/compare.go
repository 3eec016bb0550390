package run

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// preprocessingOf returns the preprocessing of a dataset, which is never nil.
func preprocessingOf(d dataset.Dataset) *dataset.Preprocessing {
	return withDataLabels(cmp.Or(dataset.PreprocessingOf(d.Info()), &dataset.Preprocessing{}))
}

// withDataLabels converts the labels of m from one per output of the model to one per target of the data.
func withDataLabels(m *dataset.Preprocessing) *dataset.Preprocessing {
	if len(m.Labels) > 0 {
		info := dataset.Info{}.ForOutputs(m.Labels)
		m.ClassNames, m.Labels = info.ClassNames, info.Labels
	}
	return m
}

// keepsInputs reports whether data with the preprocessing own has the inputs that the source was trained on.
func (s *source) keepsInputs(own *dataset.Preprocessing) bool {
	return task.SameInputs(s.pre, own)
}

// keepsTargets reports whether the targets of own have the class IDs and the scales that the source was trained on.
func (s *source) keepsTargets(own *dataset.Preprocessing) bool {
	if known := targetsOf(s.pre); known != nil {
		return sameJSON(known, targetsOf(own))
	}
	scaled := func(c dataset.Column) bool { return c.Center != 0 || c.Scale != 1 }
	return !slices.ContainsFunc(own.Preprocess.TargetColumns(), scaled) // numerics version 2 did not scale targets
}

// knowsTargets reports whether the source was trained on every target and every class of own. From numerics version 5 on, a class may
// be spelled differently, as it may be for the head of a published model.
func (s *source) knowsTargets(own *dataset.Preprocessing, version int) bool {
	known, targets := targetsOf(s.pre), targetsOf(own)
	for _, t := range targets {
		i := slices.IndexFunc(known, func(k dataset.Column) bool { return k.Name == t.Name })
		if i < 0 || (t.Names == nil) != (known[i].Names == nil) {
			return false
		}
		classes := match.NewClasses(known[i].Names, 0)
		unknown := func(class string) bool {
			id := classes.Find(class)
			return id < 0 || classes.Names[id] != class && numerics.ExactClassNames.In(version)
		}
		if slices.ContainsFunc(t.Names, unknown) {
			return false
		}
	}
	return len(targets) == len(known)
}

// targetsOf lists the targets of m with their classes or scales, in the order of the model's outputs. A single class target has no name.
func targetsOf(m *dataset.Preprocessing) (all []dataset.Column) {
	if m.ClassNames != nil {
		all = append(all, dataset.Column{Names: m.ClassNames})
	}
	for _, l := range m.Labels {
		all = append(all, dataset.Column{Name: l.Name, Names: l.ClassNames})
	}
	for _, c := range m.Preprocess.TargetColumns() {
		c.Read = nil // it depends on the file
		if i := slices.IndexFunc(all, func(l dataset.Column) bool { return l.Name == c.Name }); i >= 0 {
			all[i] = c
		} else if len(m.Labels) == 0 {
			all = append(all, c)
		}
	}
	return all
}

// describeTargets lists the classes of m, and the names of its other targets.
func describeTargets(m *dataset.Preprocessing) string {
	var all []string
	for _, t := range targetsOf(m) {
		all = append(all, cmp.Or(diag.List(t.Names), t.Name))
	}
	return cmp.Or(strings.Join(all, "; "), "unnamed targets")
}

func sameJSON(a, b any) bool {
	x, errA := json.Marshal(a)
	y, errB := json.Marshal(b)
	return errA == nil && errB == nil && string(x) == string(y)
}

// The fields of a data section that a kept preprocessing overrides, as prefixes of the lines of job.Diff.
var (
	textFields  = regexp.MustCompile(`^(num_words|lower|filters|split|oov_token|padding|truncating|char_level)\b`)
	arrayFields = regexp.MustCompile(`^normalize\b`)
	tableFields = regexp.MustCompile(`^(numeric|categorical|names|ignore|normalize|indicator|dates|` +
		`non_negative|cycles|trends|id_lists|texts|text_options|pictures|size|filter|color|transparency)\b`)
)

// overridden lists the fields of a job that differ from those with which the preprocessing of the source was fitted.
func (s *source) overridden(j *job.Job, own *dataset.Preprocessing) []string {
	fields, here, there := textFields, dataFields(j.Canonical()), dataFields(s.job)
	switch was, is := s.pre.WithoutLabels().Preprocess, own.WithoutLabels().Preprocess; {
	case here == nil || there == nil:
		return nil
	case was.Table != nil:
		fields = tableFields
	case was.Array != nil && is.Array != nil && slices.Equal(was.Array.Features, is.Array.Features):
		fields = arrayFields
	case was.Text == nil || is.Text == nil:
		return nil
	}
	return slices.DeleteFunc(job.Diff(here, there), func(line string) bool {
		keptScale := strings.HasPrefix(line, "normalize_target") && s.keepsTargets(own) // a new head gets a new scale
		return !fields.MatchString(line) && !keptScale
	})
}

// dataFields returns the fields of the data section in a canonical job, or nil if it has none or they only locate packed data.
func dataFields(canonical []byte) []byte {
	var j struct{ Data map[string]json.RawMessage }
	if json.Unmarshal(canonical, &j) == nil && j.Data["packed"] == nil {
		for _, fields := range j.Data {
			return fields
		}
	}
	return nil
}
