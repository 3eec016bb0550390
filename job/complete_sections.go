package job

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// fillSections fills in the dataset, the layers and the optimizer.
func (c *completer) fillSections(j *Job) {
	if j.Data != nil && c.isStruct("data", j.Data) {
		j.Data = c.fillData(j.Data)
	}
	if j.Pretrained == nil || j.NeedsExpansion() { // the layers of a published model are complete
		c.fillLayers("model", reflect.ValueOf(&j.Model).Elem(), nil)
	}
	if j.SparseOptimizer != nil && c.isStruct("sparse_optimizer", j.SparseOptimizer) {
		j.SparseOptimizer = c.fillSection("sparse_optimizer", j.SparseOptimizer)
	}
	if j.Optimizer == nil || !c.isStruct("optimizer", j.Optimizer) {
		return
	}
	_, custom := j.Optimizer.(optim.Custom)
	if _, known := c.reg.Optimizers.New(j.Optimizer.Kind()); !known && !custom {
		c.add("optimizer", fmt.Sprintf("%T is neither built in nor an optim.Custom", j.Optimizer), nil)
		return
	}
	j.Optimizer = c.fillSection("optimizer", j.Optimizer)
	c.check(join("optimizer", j.Optimizer.Kind()), checkCustomRate(j.Optimizer))
}

// isStruct reports whether a section points to a struct, and otherwise records an error.
func (c *completer) isStruct(path string, s Section) bool {
	v := reflect.ValueOf(s)
	switch {
	case s == nil, v.Kind() == reflect.Pointer && v.IsNil():
		c.add(path, fmt.Sprintf("nil is not allowed (want %s)", c.reg.family(path).one()), nil)
	case v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct:
		c.add(path, fmt.Sprintf("%T is not allowed (want a pointer to a struct)", s), nil)
	default:
		return true
	}
	return false
}

// fillData completes a dataset if that makes it valid. It may stay invalid, since a program that provides the samples
// never opens it.
func (c *completer) fillData(s Section) Section {
	usual, known := c.reg.Datasets.defaultsOf(s)
	if !known {
		c.warn("data", "%T is not a built-in dataset, so checkpoints may not load; leave Data nil instead", s)
	}
	if !known || s.Validate() == nil {
		return s
	}
	if full, _, unclear := filled(s, usual); unclear == nil && full.Validate() == nil {
		return full
	}
	return s
}

// fillLayers replaces the layers in v, which may have any type, by complete ones. outer lists the layers around them.
func (c *completer) fillLayers(path string, v reflect.Value, outer []Section) {
	switch {
	case isSection(v.Type()):
		if s, _ := v.Interface().(Section); c.isStruct(path, s) {
			v.Set(reflect.ValueOf(c.fillLayer(path, s, outer)))
		}
	case v.Kind() == reflect.Slice && v.Len() > 0:
		v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		for i := range v.Len() {
			c.fillLayers(fmt.Sprintf("%s[%d]", path, i), v.Index(i), outer)
		}
	}
}

func (c *completer) fillLayer(path string, s Section, outer []Section) Section {
	if _, ok := s.(nn.LayerSpec); !ok {
		c.add(path, fmt.Sprintf("%T is not a layer type from package nn", s), nil)
		return s
	}
	if slices.Contains(outer, s) {
		c.add(path, "the layer contains itself", nil)
		return s
	}
	if isContainer(s) {
		before := len(c.errs)
		outer = append(outer, s)
		s = shallowCopy(s)
		for _, f := range fieldsOf(indirect(s)) {
			c.fillLayers(join(join(path, s.Kind()), f.name), f.value, outer)
		}
		if len(c.errs) > before {
			return s
		}
	}
	return c.fillSection(path, s)
}

// fillSection applies the rules of Complete to a layer or an optimizer.
func (c *completer) fillSection(path string, s Section) Section {
	usual, known := c.reg.family(path).defaultsOf(s)
	path = join(path, s.Kind())
	if errors.Join(s.Validate(), checkCustomRate(s)) == nil {
		c.warnOfZeros(path, s, usual)
	} else {
		full, missing, unclear := filled(s, usual)
		if unclear != nil && full.Validate() == nil {
			problem := fmt.Sprintf("false may be an omission, since the default is true (start from %s; "+
				"or set %s to true; or keep false, and set %s)",
				constructorOf(s), strings.Join(unclear, ", "), strings.Join(missing, ", "))
			c.add(join(path, unclear[0]), problem, nil)
		}
		s = full
	}
	if !known || isCustom(s) {
		c.custom = append(c.custom, placed{path, s})
	}
	return s
}

// filled returns a copy of a section in which the missing fields have their defaults. The unclear fields are the
// booleans that stay false although their default is true.
func filled(s, usual Section) (full Section, missing, unclear []string) {
	full = shallowCopy(s)
	for _, z := range zerosOf(indirect(full), indirect(usual)) {
		if z.value.Kind() == reflect.Bool {
			unclear = append(unclear, z.name)
		} else {
			missing = append(missing, z.name)
			z.value.Set(z.usual)
		}
	}
	return full, missing, unclear
}

// warnOfZeros names the zeros of a valid section that may be omissions. Those of a job file are not.
func (c *completer) warnOfZeros(path string, s, usual Section) {
	var kept []string
	for _, z := range zerosOf(indirect(s), indirect(usual)) {
		if _, given := c.source.lines[join(path, z.name)]; given {
			continue
		}
		text := fmt.Sprintf("%s is %v instead of %v", z.name, z.value, z.usual)
		if z.name == "trainable" {
			text += ", so the layer is frozen"
		}
		kept = append(kept, text)
	}
	if kept != nil {
		c.warn(path, "%s; for the defaults, start from %s", strings.Join(kept, ", and "), constructorOf(s))
	}
}

// constructorOf names the function that returns a layer or an optimizer with its defaults.
func constructorOf(s Section) string {
	_, layer := s.(nn.LayerSpec)
	switch name := indirect(s).Type().Name(); {
	case layer && isCustom(s):
		return "nn.NewCustom and the values that you register"
	case isCustom(s):
		return "the values that you register"
	case !layer:
		return "optim.New" + name
	case find(fieldsOf(indirect(s)), "trainable") != nil:
		return "nn.New" + name
	}
	return fmt.Sprintf("nn.NewLayerSpec(%q)", s.Kind())
}

func isCustom(s Section) bool {
	switch s.(type) {
	case nn.CustomLayer, optim.Custom:
		return true
	}
	return false
}

// checkCustomRate checks the schedule of a custom optimizer, whose own Validate has no means to do so.
func checkCustomRate(s Section) error {
	custom, ok := s.(optim.Custom)
	if !ok || custom.Rate().IsConstant() { // it may ignore the rate, and leave it 0
		return nil
	}
	return (&optim.SGD{LearningRate: custom.Rate()}).Validate()
}

// defaultsOf returns a section of the type of s with its defaults, and whether the family knows that type. The only
// default of an unknown type is that a layer is trainable.
func (f Family) defaultsOf(s Section) (usual Section, known bool) {
	if usual, ok := f.New(s.Kind()); ok && reflect.TypeOf(usual) == reflect.TypeOf(s) {
		return usual, true
	}
	usual = reflect.New(indirect(s).Type()).Interface().(Section)
	if t := find(fieldsOf(indirect(usual)), "trainable"); t != nil && t.value.Kind() == reflect.Bool {
		t.value.SetBool(true)
	}
	return usual, false
}

func shallowCopy(s Section) Section {
	own := reflect.New(indirect(s).Type())
	own.Elem().Set(indirect(s))
	return own.Interface().(Section)
}
