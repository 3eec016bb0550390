package job

import (
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	texts "github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// decoder decodes a YAML tree into a Go value. It continues after an error; an invalid field keeps its default.
type decoder struct {
	source // line numbers of the fields decoded so far
	reg    Registry
	errs   Errors
	rate   *pair // a top-level learning_rate, or nil
	values int   // decoded so far
	depth  int   // of the value that is being decoded
	// balanced is the value of class_weight: balanced, or nil.
	balanced *yaml.Node
	// octal reads 010 as eight, as numerics version 2 does. zeros records that a number had leading zeros.
	octal, zeros bool
	withoutData  bool // the value of data is noData
}

// noData is how a file says that a Go program provides the samples.
const noData = "none"

// Limits on expansion: nested or recursive YAML aliases can turn a small file into a huge job.
const (
	maxValues = 20_000
	maxDepth  = 50
)

var (
	sectionType = reflect.TypeFor[Section]()
	layerType   = reflect.TypeFor[nn.LayerSpec]() // of nested layers
	pairType    = reflect.TypeFor[nn.Pair]()
	maybePair   = reflect.TypeFor[*nn.Pair]()
	rangeType   = reflect.TypeFor[augment.Range]()
	textsType   = reflect.TypeFor[[]string]()

	numbersType    = reflect.TypeFor[nn.Numbers]()
	borderType     = reflect.TypeFor[nn.Border]()
	bordersType    = reflect.TypeFor[nn.Borders]()
	layerNamesType = reflect.TypeFor[nn.Names]()
	naValuesType   = reflect.TypeFor[dataset.NAValues]()
	scheduleType   = reflect.TypeFor[optim.Schedule]()
	renamesType    = reflect.TypeFor[Renames]()
	cyclesType     = reflect.TypeFor[map[string][]string]()
	weightsType    = reflect.TypeFor[map[string]float64]()
)

// fail records an error for the field at path.
func (d *decoder) fail(line int, path, format string, args ...any) {
	d.errs = append(d.errs, &Error{File: d.file, Line: line, Field: path, Problem: fmt.Sprintf(format, args...)})
}

// value decodes n into v, which holds the default.
func (d *decoder) value(path string, n *yaml.Node, v reflect.Value) {
	n = resolve(n)
	d.depth++
	defer func() { d.depth-- }()
	if d.values++; d.values == maxValues || d.depth == maxDepth && d.values < maxValues {
		d.values = maxValues // read nothing more
		d.fail(n.Line, "", "more than %d values or %d nesting levels (is a YAML alias recursive?)", maxValues, maxDepth)
	}
	if d.values >= maxValues {
		return
	}
	switch {
	case isSection(v.Type()):
		d.section(path, n, v)
	case v.Type() == pairType, v.Type() == borderType:
		d.pair(path, n, v)
	case v.Type() == maybePair:
		d.maybePair(path, n, v)
	case v.Type() == bordersType:
		d.both(path, n, v, "[[top, bottom], [left, right]], [height, width], or one number for all", d.pair)
	case v.Type() == rangeType:
		d.bounds(path, n, v)
	case v.Type() == scheduleType:
		d.schedule(path, n, v)
	case v.Type() == layerNamesType:
		v.Set(reflect.ValueOf(nn.NamesOf(d.texts(path, n, "layer names such as [conv2d, dense_1]")...)))
	case v.Type() == naValuesType:
		d.naValues(path, n, v)
	case v.Type() == cyclesType:
		d.cycles(path, n, v)
	case v.Type() == renamesType:
		d.renames(path, n, v)
	case v.Type() == weightsType:
		d.namedWeights(path, n, v)
	case v.Kind() == reflect.Pointer && v.Type().Elem().Kind() == reflect.Slice:
		v.Set(reflect.New(v.Type().Elem()))
		d.list(path, n, v.Elem())
		if v.Elem().Len() == 0 {
			v.SetZero()
		}
	case v.Kind() == reflect.Array, v.Kind() == reflect.Pointer && v.Type().Elem().Kind() != reflect.Struct:
		d.fromJSON(path, n, v)
	case v.Kind() == reflect.Pointer:
		d.optional(path, n, v)
	case v.Kind() == reflect.Struct:
		d.fields(path, n, v)
	case v.Kind() == reflect.Slice:
		d.list(path, n, v)
	default:
		d.scalar(path, n, v)
	}
}

// fields decodes a map into a struct.
func (d *decoder) fields(path string, n *yaml.Node, v reflect.Value) {
	fields := fieldsOf(v)
	if n.Kind != yaml.MappingNode {
		if f := single(v, fields, n); f != nil {
			d.set(path, n, n, f)
		} else {
			d.fail(n.Line, path, "%s (want %s)", seen(n), mapOf(fields))
		}
		return
	}
	var list *pair // the previous field, if it accepts a list
	var unknown []*yaml.Node
	for _, p := range d.pairs(path, n) {
		f := findField(fields, p.key.Value)
		if f != nil && f.name == "class_weight" && resolve(p.value).Kind == yaml.MappingNode {
			f = find(fields, "class_weight_by_name")
		}
		switch {
		case f != nil && p.merged && d.lines[join(path, f.name)] > 0: // already set through a synonym
		case f != nil:
			d.set(path, p.key, p.value, f)
		case path == "" && (p.key.Value == "learning_rate" || p.key.Value == "lr"):
			if d.rate == nil {
				d.rate = &p
			} else if !p.merged {
				d.fail(p.key.Line, "learning_rate", "given twice (first in line %d)", d.rate.key.Line)
			}
		case path == "" && strings.HasPrefix(p.key.Value, "x-"): // a place for anchors
		case p.key.Value == "axis" && alongLast(path):
			d.lastAxis(join(path, "axis"), resolve(p.value))
		case p.value.Tag == "!!null" && strings.Contains(p.key.Value, ":"): // in braces, units:10 is a single key
			d.fail(p.key.Line, path, "%s is missing a space after the colon", p.key.Value)
		case list != nil && p.value.Tag == "!!null" && p.value.Value == "": // in braces, targets: a, b is two fields
			d.fail(p.key.Line, join(path, p.key.Value), "unknown field (want a list in brackets: %s: [%s, %s])", list.key.Value, list.value.Value, p.key.Value)
			continue
		default:
			unknown = append(unknown, p.key)
		}
		list = nil
		if f != nil && p.value.Kind == yaml.ScalarNode && (f.value.Kind() == reflect.Slice || f.value.Type() == layerNamesType) {
			list = &p
		}
	}
	for _, key := range unknown { // the kinds of the sections are known only now
		d.fail(key.Line, join(path, key.Value), "unknown field (%s)", adviceFor(key.Value, path, fields))
	}
}

// adviceFor names the section among the fields at path that has an unknown key, or else lists these fields.
func adviceFor(key, path string, fields []entry) string {
	for _, f := range fields {
		if s, ok := f.value.Interface().(Section); ok && isSection(f.value.Type()) && find(fieldsOf(indirect(s)), key) != nil {
			return "it belongs under " + join(join(path, f.name), s.Kind())
		}
		if section := reflect.Indirect(f.value); f.value.Kind() == reflect.Pointer && section.Kind() == reflect.Struct && findField(fieldsOf(section), key) != nil {
			return "it belongs under " + join(path, f.name)
		}
	}
	return "want " + field.Options(key, names(fields))
}

// set decodes the value of field f, written at key. Setting a field twice, under any of its names, is an error.
func (d *decoder) set(path string, key, value *yaml.Node, f *entry) {
	at := join(path, f.name)
	if line, twice := d.lines[at]; twice {
		d.fail(key.Line, at, "given twice (first in line %d)", line)
		return
	}
	d.lines[at] = key.Line
	switch {
	case !f.value.CanSet(): // Complete names an unexported field
	case f.json:
		d.fromJSON(at, value, f.value)
	default:
		d.value(at, value, f.value)
	}
}

func join(path, name string) string {
	if path == "" || name == "" {
		return path + name
	}
	return path + "." + name
}

// pair is one entry of a map.
type pair struct {
	key, value *yaml.Node
	merged     bool // by <<
}

// pairs returns the entries of a map, then those of merged maps (<<: *anchor), which
// never override. A key given twice is an error and keeps its first value.
func (d *decoder) pairs(path string, n *yaml.Node) []pair {
	var out []pair
	first := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := resolve(n.Content[i]), n.Content[i+1]
		switch line, twice := first[key.Value]; {
		case key.Kind != yaml.ScalarNode:
			d.fail(key.Line, path, "%s as a field name (want a string)", shape(key))
		case twice:
			d.fail(key.Line, join(path, key.Value), "given twice (first in line %d)", line)
		default:
			first[key.Value] = key.Line
			if key.Tag != "!!merge" {
				out = append(out, pair{key: key, value: value})
			}
		}
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Tag == "!!merge" {
			out = d.merge(path, out, first, n.Content[i+1])
		}
	}
	return out
}

// merge appends the entries of merged maps that out does not have yet, recursively. Each map is visited once, so the
// work is bounded by the size of the file.
func (d *decoder) merge(path string, out []pair, have map[string]int, from *yaml.Node) []pair {
	visited := map[*yaml.Node]bool{}
	var add func(from *yaml.Node)
	add = func(from *yaml.Node) {
		m := resolve(from)
		if visited[m] {
			return
		}
		visited[m] = true
		switch m.Kind {
		case yaml.SequenceNode:
			for _, item := range m.Content {
				add(item)
			}
			return
		case yaml.ScalarNode:
			d.fail(from.Line, path, "cannot merge (<<) %s (want a map)", shape(m))
			return
		}
		var merged []*yaml.Node
		for i := 0; i+1 < len(m.Content); i += 2 {
			key := m.Content[i]
			if key.Tag == "!!merge" {
				merged = append(merged, m.Content[i+1])
			} else if _, ok := have[key.Value]; !ok {
				have[key.Value] = key.Line
				out = append(out, pair{key, m.Content[i+1], true})
			}
		}
		for _, source := range merged {
			add(source)
		}
	}
	add(from)
	return out
}

// list decodes a sequence of sections or values.
func (d *decoder) list(path string, n *yaml.Node, v reflect.Value) {
	if path == "class_weight" && n.Value == "balanced" {
		d.balanced = n
		return
	}
	one := v.Type() == textsType && tagFits(n.ShortTag(), reflect.String) || v.Type() == numbersType && tagFits(unquoted(n).ShortTag(), reflect.Float64)
	if one && n.Kind == yaml.ScalarNode { // a list of one
		n = &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Content: []*yaml.Node{n}}
	}
	if n.Kind != yaml.SequenceNode {
		d.fail(n.Line, path, "%s (want %s)", seen(n), wantedOf(v.Type()))
		return
	}
	v.SetZero()
	for i, item := range n.Content {
		at := fmt.Sprintf("%s[%d]", path, i)
		d.lines[at] = item.Line
		e := reflect.New(v.Type().Elem()).Elem()
		if s, ok := e.Addr().Interface().(interface{ setDefaults() }); ok {
			s.setDefaults()
		}
		d.value(at, item, e)
		if !isSection(v.Type().Elem()) || !e.IsNil() {
			v.Set(reflect.Append(v, e))
		}
	}
}

// optional decodes a section that may be `none`.
func (d *decoder) optional(path string, n *yaml.Node, v reflect.Value) {
	p := reflect.New(v.Type().Elem())
	yes, no := switched(n)
	switch {
	case no:
		v.SetZero()
		return
	case yes:
		n = &yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
	case n.Kind == yaml.ScalarNode && single(p.Elem(), fieldsOf(p.Elem()), n) == nil:
		d.fail(n.Line, path, "%s (want none or %s)", seen(n), mapOf(fieldsOf(p.Elem())))
		return
	}
	switch s := p.Interface().(type) {
	case interface{ setDefaults() }:
		s.setDefaults()
	case *augment.Spec:
		*s = augment.Default()
	case *texts.Options:
		*s = texts.Default()
	}
	v.Set(p)
	d.value(path, n, p.Elem())
}

// section decodes `kind: {fields}` or a bare kind; v stays nil on an error.
func (d *decoder) section(path string, n *yaml.Node, v reflect.Value) {
	if path == "data" && n.Value == noData {
		d.withoutData = true
		return
	}
	family := d.reg.family(path)
	kind, body := d.kind(path, n, family)
	if kind == nil {
		return
	}
	s, ok := family.newSection(kind.Value)
	if !ok {
		hint := ""
		if path == "data" && strings.ContainsAny(kind.Value, "./\\") {
			hint = "; " + advice.Dlnode("init", kind.Value).String() + " writes a job for a file or folder"
		}
		d.fail(kind.Line, path, "%q is not %s (want %s%s)", kind.Value, family.one(), field.Options(kind.Value, family.Kinds()), hint)
		return
	}
	at := join(path, s.Kind())
	d.lines[at] = kind.Line
	if body != nil && body.ShortTag() != "!!null" {
		d.fields(at, body, indirect(s))
	}
	if !reflect.TypeOf(s).AssignableTo(v.Type()) {
		d.fail(kind.Line, path, "%q cannot be nested in another %s", kind.Value, family.Noun)
		return
	}
	v.Set(reflect.ValueOf(s))
}

// kind splits a section into its kind and its fields, which may be nil.
func (d *decoder) kind(path string, n *yaml.Node, family Family) (kind, body *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str" {
		return n, nil
	}
	if n.Kind != yaml.MappingNode {
		d.fail(n.Line, path, "%s (want %s)", seen(n), family.wanted())
		return nil, nil
	}
	entries := d.pairs(path, n)
	if kind, body = family.typed(entries); kind != nil {
		return kind, body
	}
	switch {
	case len(entries) == 1:
		return entries[0].key, resolve(entries[0].value)
	case len(entries) == 0:
		d.fail(n.Line, path, "an empty map (want %s)", family.wanted())
	case resolve(entries[0].value).ShortTag() == "!!null":
		name, stray := entries[0].key.Value, entries[1].key.Value
		d.fail(entries[1].key.Line, path, "%s is at the same level as %s (indent it further, or write %s: {%s: …})", stray, name, name, stray)
	default:
		d.fail(entries[1].key.Line, path, "%s and %s in one %s (want one kind)", entries[0].key.Value, entries[1].key.Value, family.Noun)
	}
	return nil, nil
}
