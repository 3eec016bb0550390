package job

import (
	"reflect"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/nn"
)

// readBack checks that a valid job is restored unchanged from its canonical form. A difference in a custom section is
// only a warning, since a program may train a model that it never loads.
func (c *completer) readBack(m Maths) {
	for _, s := range c.custom {
		c.readBackCustom(s, canonicalForm(m.Numerics))
	}
	c.skip = func(path string) bool {
		return slices.ContainsFunc(c.custom, func(s placed) bool { return within(path, parent(s.path)) })
	}
	m.Data = nil
	saved := m.Canonical()
	root, err := Tree("", saved)
	if err != nil {
		c.add("", "the job cannot be saved: "+err.Error(), err)
		return
	}
	withoutNull(root, "data")
	restored := c.reg.Default()
	restored.Numerics = numerics.V2
	d := c.decoder()
	d.fields("", root, reflect.ValueOf(restored).Elem())
	d.dropDefaultOptimizer(restored)
	if d.values >= maxValues {
		c.warn("job", "it has more than %d values or %d nesting levels, so the trained model cannot be loaded",
			maxValues, maxDepth)
		return
	}
	for _, e := range d.errs {
		c.add(e.Field, "cannot be saved: "+e.Problem, nil)
	}
	if d.errs != nil {
		return
	}
	for _, line := range Diff(saved, restored.Canonical()) {
		path, difference, _ := strings.Cut(line, ": ")
		c.add(path, "a checkpoint (there) would change it: "+difference, nil)
	}
}

func (c *completer) decoder() *decoder {
	return &decoder{source: source{lines: map[string]int{}}, reg: c.reg}
}

// readBackCustom warns of all that a loaded model would lack of a custom section.
func (c *completer) readBackCustom(s placed, f form) {
	family, register := c.reg.Optimizers, "optim.Register"
	if _, ok := s.Section.(nn.LayerSpec); ok {
		family, register = c.reg.Layers, "nn.RegisterLayer"
	}
	restored, known := family.defaultsOf(s.Section)
	if !known {
		c.warn(s.path, "%T is not registered, so the trained model cannot be loaded; call %s", s.Section, register)
		return
	}
	restored = shallowCopy(restored) // the registered function may return the program's own value
	d := c.decoder()
	d.fields(s.path, encodeStruct(indirect(s.Section), f), indirect(restored))
	if d.values >= maxValues {
		return // readBack warns of that
	}
	for _, e := range d.errs {
		c.warn(e.Field, "the trained model cannot be loaded: %s", e.Problem)
	}
	for _, name := range differingFields(indirect(s.Section), indirect(restored)) {
		c.warn(s.path, "the field %s cannot be saved, so a loaded model gets the registered value; "+
			`export it as plain data, or tag it yaml:"-" if it does not affect the result`, name)
	}
}

// differingFields returns the Go names of the fields in which two addressable structs differ, exported or not. It
// ignores those whose tags say that they need not be saved.
func differingFields(a, b reflect.Value) (names []string) {
	for i := range a.NumField() {
		f := a.Type().Field(i)
		x, y := readable(a.Field(i)), readable(b.Field(i))
		switch kind := f.Type.Kind(); {
		case f.Tag.Get("yaml") == "-" || f.Tag.Get("json") == "-":
		case kind == reflect.Struct:
			for _, name := range differingFields(x, y) {
				names = append(names, join(f.Name, name))
			}
		case kind == reflect.Slice && x.Len()+y.Len() == 0:
		case !reflect.DeepEqual(x.Interface(), y.Interface()): // functions always differ, unless they are nil
			names = append(names, f.Name)
		}
	}
	return names
}

// readable returns an addressable value without the restrictions of an unexported field.
func readable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}
