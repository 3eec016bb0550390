package diagnose

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// A section is a part of a job with fields of its own: the data, a layer, the optimizer and so on.
type section struct {
	name        string
	spec, usual any // pointers to structs; usual has the defaults, and is nil if they are all zero
}

// A dependency says when some fields have no effect, in whichever section has them.
type dependency struct {
	fields string // separated by spaces
	when   string // completes "FIELD has no effect"
	holds  func(*task.Task, section) bool
}

var dependencies = []dependency{
	without("weight_decay", "exclude_from_weight_decay"),
	without("use_ema", "ema_momentum"),
	{"use_ema", "on sparse tables, and the job trains nothing else", trainsOnlyTables},
	without("lora_rank", "lora_alpha"),
	without("mask_zero", "padding_id"),
	without("rotary", "rotary_scaling"),
	without("pictures", "directory size filter color crop_pct rounding transparency"),
	without("score", "max_score"),
	{"bias_initializer", "without use_bias", func(_ *task.Task, s section) bool { return s.lacks("use_bias") && !s.sets("qkv_bias") }},
	{"shuffle", "with keep_order or split_by_time", func(_ *task.Task, s section) bool { return s.sets("keep_order") || s.sets("split_by_time") }},
	{"indicator", "unless missing is mean or median", func(_ *task.Task, s section) bool { return !s.is("missing", "mean") && !s.is("missing", "median") }},
	{"date_order", "without dates or split_by_time", func(_ *task.Task, s section) bool { return !s.sets("dates") && s.lacks("split_by_time") }},
	{"normalize_target", "on classes", func(t *task.Task, _ section) bool { return t.Train.Info().Classes > 0 }},
	{"keep_markers", "on classes", func(t *task.Task, _ section) bool { return t.Train.Info().Classes > 0 }},
	{"cval", "without fill_mode: constant or cutout", func(_ *task.Task, s section) bool { return !s.is("fill_mode", "constant") && s.lacks("cutout") }},
	{"blend_edges", "without fill_mode: constant", func(_ *task.Task, s section) bool {
		return !s.is("fill_mode", "constant")
	}},
	{"flips_together", "without horizontal_flip and vertical_flip", func(_ *task.Task, s section) bool {
		return s.lacks("horizontal_flip") || s.lacks("vertical_flip")
	}},
	{"head_l2", "on a model without a classifier", func(t *task.Task, _ section) bool { return languageOf(t) != nil || recipe.Embeds(t.Outputs()[0].Kind) }},
}

// without returns the dependency of some fields on another field of their section.
func without(needed, fields string) dependency {
	return dependency{fields, "without " + needed, func(_ *task.Task, s section) bool { return s.lacks(needed) }}
}

func trainsOnlyTables(t *task.Task, _ section) bool {
	return !slices.ContainsFunc(t.Model.Tensors(), func(x nn.Tensor) bool { return x.Use == nn.Weight && !x.Sparse })
}

// idleFields returns one warning for each dependency that the job violates.
func idleFields(t *task.Task) (all []string) {
	sections := sectionsOf(t.Job)
	for _, d := range dependencies {
		var idle []string
		for _, s := range sections {
			for name := range strings.FieldsSeq(d.fields) {
				if path := s.name + "." + name; s.sets(name) && d.holds(t, s) && !slices.Contains(idle, path) {
					idle = append(idle, path)
				}
			}
		}
		if idle != nil {
			all = append(all, fmt.Sprintf("%s: no effect %s (change or remove the setting)", diag.List(idle), d.when))
		}
	}
	return all
}

// sectionsOf returns the sections that the user has written. A published model provides the layers.
func sectionsOf(j *job.Job) []section {
	all := []section{optimizerOf(j), {"augment", j.Augment, nil}, {"pretrained", j.Pretrained, nil}}
	if j.SparseOptimizer != nil {
		all = append(all, sectionOf(j.SparseOptimizer, job.Standard().Optimizers))
	}
	if j.Data != nil { // a Go program may supply the samples
		all = append(all, sectionOf(j.Data, job.Standard().Datasets))
	}
	kinds := job.Standard().Layers
	var addLayer func(l job.Section)
	addLayer = func(l job.Section) {
		all = append(all, sectionOf(l, kinds))
		if c, ok := l.(nn.Container); ok {
			for _, part := range c.Parts() {
				for _, inner := range part.Layers {
					addLayer(inner)
				}
			}
		}
	}
	if j.Pretrained == nil {
		for _, l := range j.Model {
			addLayer(l)
		}
	}
	return all
}

func optimizerOf(j *job.Job) section { return sectionOf(j.Optimizer, job.Standard().Optimizers) }

func sectionOf(s job.Section, kinds job.Family) section {
	usual, _ := kinds.New(s.Kind()) // nil for a kind of another registry
	return section{s.Kind(), s, usual}
}

// sets reports whether the section has a field whose value is neither empty nor the default.
func (s section) sets(name string) bool {
	v := fieldOf(s.spec, name)
	return v != nil && !s.lacks(name) && !reflect.DeepEqual(v, fieldOf(s.usual, name))
}

// lacks reports whether the section has a field whose value is zero or an empty list.
func (s section) lacks(name string) bool {
	v := reflect.ValueOf(fieldOf(s.spec, name))
	return v.IsValid() && (v.IsZero() || v.Kind() == reflect.Slice && v.Len() == 0)
}

func (s section) is(name, value string) bool { return fieldOf(s.spec, name) == value }

// fieldOf returns the value of a field by its name in job files, or nil if spec is nil or has no such field.
func fieldOf(spec any, name string) any {
	v := reflect.Indirect(reflect.ValueOf(spec))
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(v.Type()) {
		if key, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); key == name {
			return v.FieldByIndex(f.Index).Interface()
		}
	}
	return nil
}
