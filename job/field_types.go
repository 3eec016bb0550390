package job

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/optim"
)

// Decoding of the field types that have several YAML forms.

// pair decodes a list of two numbers, or one number that stands for both.
func (d *decoder) pair(path string, n *yaml.Node, v reflect.Value) {
	d.both(path, n, v, "two integers such as [3, 3], or one for both", d.scalar)
}

// maybePair decodes a pair that may be none.
func (d *decoder) maybePair(path string, n *yaml.Node, v reflect.Value) {
	v.SetZero()
	if n.ShortTag() == "!!null" || strings.EqualFold(n.Value, "none") {
		return
	}
	p := reflect.New(pairType)
	before := len(d.errs)
	d.pair(path, n, p.Elem())
	if len(d.errs) == before {
		v.Set(p)
	}
}

// both decodes a list of two items, or a scalar that stands for both.
func (d *decoder) both(path string, n *yaml.Node, v reflect.Value, wanted string, decode func(string, *yaml.Node, reflect.Value)) {
	items := n.Content
	if n.Kind == yaml.ScalarNode {
		items = []*yaml.Node{n, n}
	}
	if n.Kind == yaml.MappingNode || len(items) != 2 {
		d.fail(n.Line, path, "%s (want %s)", seen(n), wanted)
		return
	}
	before := len(d.errs)
	for i, item := range items {
		if len(d.errs) == before {
			decode(path, resolve(item), v.Index(i))
		}
	}
}

// bounds decodes [lower, upper], or a number r that stands for [1-r, 1+r].
func (d *decoder) bounds(path string, n *yaml.Node, v reflect.Value) {
	if n.Kind == yaml.ScalarNode {
		r := reflect.New(v.Type().Elem()).Elem()
		before := len(d.errs)
		d.scalar(path, n, r)
		if len(d.errs) == before {
			v.Set(reflect.ValueOf(augment.Around(r.Float())))
		}
		return
	}
	if n.Kind != yaml.SequenceNode || len(n.Content) != 2 {
		d.fail(n.Line, path, "%s (want [lower, upper] such as [0.8, 1.2], or its short form 0.2)", seen(n))
		return
	}
	for i, item := range n.Content {
		d.scalar(path, resolve(item), v.Index(i))
	}
}

// texts decodes a list of non-empty strings, or a single one.
func (d *decoder) texts(path string, n *yaml.Node, wanted string) (all []string) {
	items := n.Content
	if n.Kind == yaml.ScalarNode {
		items = []*yaml.Node{n}
	}
	for _, item := range items {
		item = resolve(item)
		if n.Kind == yaml.MappingNode || item.Kind != yaml.ScalarNode || item.Value == "" {
			d.fail(item.Line, path, "%s (want %s)", seen(item), wanted)
			return nil
		}
		all = append(all, item.Value)
	}
	return all
}

// naValues decodes the markers of missing values: a list for all columns, or a map of lists by column, as in pandas.
// The empty string declares that codes such as -999 are real values.
func (d *decoder) naValues(path string, n *yaml.Node, v reflect.Value) {
	var all dataset.NAValues
	add := func(column string, n *yaml.Node) {
		const wanted = "a list such as [-999, unknown], or such lists by column: {age: [99]}"
		if slices.ContainsFunc(n.Content, isEmptyString) && n.Kind == yaml.SequenceNode {
			all = append(all, dataset.NAValue{Column: column})
			n = &yaml.Node{Kind: n.Kind, Content: slices.DeleteFunc(slices.Clone(n.Content), isEmptyString)}
		}
		for _, value := range d.texts(join(path, column), n, wanted) {
			all = append(all, dataset.NAValue{Column: column, Value: value})
		}
	}
	if n.Kind == yaml.MappingNode {
		for _, p := range d.pairs(path, n) {
			add(p.key.Value, resolve(p.value))
		}
	} else {
		add("", n)
	}
	v.Set(reflect.ValueOf(all))
}

func isEmptyString(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str" && n.Value == ""
}

// encodeNAValues writes a list, or a map of lists.
func encodeNAValues(v reflect.Value) *yaml.Node {
	list, byColumn := v.Interface().(dataset.NAValues).Strings()
	if byColumn == nil {
		return encodeList(reflect.ValueOf(list), canonicalAll)
	}
	return encodeMap(byColumn)
}

// cycles decodes a map from columns to the names of their cycles.
func (d *decoder) cycles(path string, n *yaml.Node, v reflect.Value) {
	if n.Kind != yaml.MappingNode {
		d.fail(n.Line, path, "%s (want lists by column, such as {time: [hour, weekday]})", seen(n))
		return
	}
	cycles := map[string][]string{}
	for _, p := range d.pairs(path, n) {
		cycles[p.key.Value] = d.texts(join(path, p.key.Value), resolve(p.value), "a list such as [hour, weekday]")
		v.Set(reflect.ValueOf(cycles)) // an empty map stays nil, like an absent one
	}
}

// namedWeights decodes a map from class names to numbers.
func (d *decoder) namedWeights(path string, n *yaml.Node, v reflect.Value) {
	if n.Kind != yaml.MappingNode {
		d.fail(n.Line, path, "%s (want a map such as {fraud: 10})", seen(n))
		return
	}
	weights := map[string]float64{}
	for _, p := range d.pairs(path, n) {
		var w float64
		d.set(path, p.key, p.value, &entry{name: p.key.Value, value: reflect.ValueOf(&w).Elem()})
		weights[p.key.Value] = w
		v.Set(reflect.ValueOf(weights)) // an empty map stays nil, like an absent one
	}
}

// encodeMap writes a map on one line, with its keys sorted.
func encodeMap[V any](m map[string]V) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Style: yaml.FlowStyle}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		n.Content = append(n.Content, text(key), encode(reflect.ValueOf(m[key]), canonicalAll))
	}
	return n
}

// schedule decodes a learning rate: a map, or a number x for optim.Constant(x). The canonical form uses the number, too.
func (d *decoder) schedule(path string, n *yaml.Node, v reflect.Value) {
	switch n = unquoted(n); {
	case n.Kind == yaml.MappingNode:
		d.fields(path, n, v)
	case n.Kind == yaml.ScalarNode && tagFits(n.ShortTag(), reflect.Float64):
		var rate float64
		d.scalar(path, n, reflect.ValueOf(&rate).Elem())
		v.Set(reflect.ValueOf(optim.Constant(rate)))
	default:
		d.fail(n.Line, path, "%s (want a number or %s)", seen(n), mapOf(fieldsOf(v)))
	}
}

// encodeSchedule writes a number if the schedule is constant.
func encodeSchedule(v reflect.Value, as form) *yaml.Node {
	s := v.Interface().(optim.Schedule)
	if s.IsConstant() {
		return encodeScalar(reflect.ValueOf(s.Initial))
	}
	return encodeStruct(v, as)
}
