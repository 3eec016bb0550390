package job

import (
	"fmt"
	"math"
	"reflect"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// scalar decodes a single value.
func (d *decoder) scalar(path string, n *yaml.Node, v reflect.Value) {
	if v.Kind() != reflect.String {
		n = d.decimal(unquoted(n))
	}
	if yes, no := switched(n); v.Kind() == reflect.Bool && n.ShortTag() == "!!str" && n.Value != "" && (yes || no) {
		v.SetBool(yes)
		return
	}
	if n.Kind != yaml.ScalarNode || !tagFits(n.ShortTag(), v.Kind()) {
		d.fail(n.Line, path, "%s (want %s)", seen(n), wantedOf(v.Type()))
		return
	}
	out := reflect.New(v.Type())
	if err := n.Decode(out.Interface()); err != nil {
		d.fail(n.Line, path, "%s is out of range (want %s)", n.Value, rangeOf(v.Type()))
		return
	}
	if out.Elem().CanFloat() {
		x := out.Elem().Float()
		if math.IsNaN(x) || math.IsInf(x, 0) {
			d.fail(n.Line, path, "%s is not allowed (want a finite number)", n.Value)
			return
		}
		out.Elem().SetFloat(x + 0) // −0 becomes 0: both have the same text
	}
	if v.Kind() == reflect.String {
		out.Elem().SetString(d.reg.word(path, n.Value))
	}
	v.Set(out.Elem())
}

// tagFits reports whether a resolved YAML tag can be decoded into a Go kind. Strings need no quotes: columns and folders
// may be named 3, 01, true or 2024-05-01.
func tagFits(tag string, k reflect.Kind) bool {
	switch k {
	case reflect.String:
		return tag != "!!null"
	case reflect.Bool:
		return tag == "!!bool"
	case reflect.Float32, reflect.Float64:
		return tag == "!!float" || tag == "!!int"
	}
	return tag == "!!int"
}

// seen describes a node for the start of an error message.
func seen(n *yaml.Node) string {
	switch n.ShortTag() {
	case "!!null":
		return "no value"
	case "!!str":
		return strconv.Quote(n.Value) + " is a string"
	case "!!int":
		return n.Value + " is an integer"
	case "!!float":
		return n.Value + " is a floating-point number"
	case "!!bool":
		return n.Value + " is a boolean"
	}
	return shape(n)
}

func shape(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a map"
	case yaml.SequenceNode:
		return "a list"
	}
	return fmt.Sprintf("the scalar %q", n.Value)
}

// wantedOf describes the values that a Go type accepts.
func wantedOf(t reflect.Type) string {
	switch {
	case t == textsType:
		return "a list of strings such as [a, b]"
	case t == numbersType:
		return "a number, or a list of numbers"
	case t.Kind() == reflect.Slice && isSection(t.Elem()):
		return "a list of layers"
	}
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Slice:
		return "a list"
	}
	return "an integer"
}

// rangeOf describes the range of an integer type.
func rangeOf(t reflect.Type) string {
	bits := t.Bits()
	switch t.Kind() {
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return fmt.Sprintf("%d to %d", int64(-1)<<(bits-1), int64(math.MaxInt64)>>(64-bits))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return fmt.Sprintf("0 to %d", uint64(math.MaxUint64)>>(64-bits))
	}
	return wantedOf(t)
}
