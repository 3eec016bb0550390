package chat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/filters"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// keyOrder holds the keys of JSON objects in their original order, by the address of the map. Python keeps this order, and it affects the
// text of tool calls.
type keyOrder map[any][]string

// address identifies a map, and keeps it from being collected.
func address(m map[string]value.Value) any { return reflect.ValueOf(m).UnsafePointer() }

// keys returns the keys of a map. They are sorted if their order is unknown.
func (o keyOrder) keys(m map[string]value.Value) []string {
	if keys, ok := o[address(m)]; ok {
		return keys
	}
	return slices.Sorted(maps.Keys(m))
}

// decode returns the value of a JSON text, or none if the text is empty.
func (o keyOrder) decode(text []byte) (value.Value, error) {
	if len(text) == 0 {
		return value.None(), nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return o.next(d)
}

func (o keyOrder) next(d *json.Decoder) (value.Value, error) {
	token, err := d.Token()
	if n, ok := token.(json.Number); ok {
		if token, err = n.Int64(); err != nil {
			token, err = n.Float64()
		}
	}
	if f, ok := token.(float64); ok { // which FromAny may turn into an integer
		return value.FromFloat(f), err
	}
	if _, nested := token.(json.Delim); !nested {
		return value.FromAny(token), err
	}
	items := []value.Value{} // of an object, keys and values in turn
	for d.More() {
		item, err := o.next(d)
		if err != nil {
			return item, err
		}
		items = append(items, item)
	}
	if _, err = d.Token(); err != nil || token == json.Delim('[') {
		return value.FromSlice(items), err
	}
	return o.dict(items), nil
}

// dict returns a dictionary of keys and values in turn.
func (o keyOrder) dict(items []value.Value) value.Value {
	m, keys := map[string]value.Value{}, []string(nil)
	for pair := range slices.Chunk(items, 2) {
		if _, repeated := m[pair[0].String()]; !repeated {
			keys = append(keys, pair[0].String())
		}
		m[pair[0].String()] = pair[1]
	}
	o[address(m)] = keys
	return value.FromMap(m)
}

// with returns a copy of a dictionary in which an existing key has another value.
func (o keyOrder) with(dict value.Value, key string, v value.Value) value.Value {
	m, _ := dict.AsMap()
	changed := maps.Clone(m)
	changed[key], o[address(changed)] = v, o.keys(m)
	return value.FromMap(changed)
}

// toJSON is the filter tojson of Transformers, which is Python's json.dumps with ensure_ascii=False.
func toJSON(s filters.State, v value.Value, args []value.Value, named keywords) (value.Value, error) {
	r := renderingOf(s)
	set := func(name string) bool { v, ok := named[name]; return ok && v.IsTrue() }
	if len(args) > 0 || slices.ContainsFunc([]string{"ensure_ascii", "separators", "sort_keys"}, set) {
		return v, errors.New("tojson supports only the argument indent")
	}
	if m, _ := v.AsMap(); len(m) > 1 && r.order[address(m)] == nil {
		return v, errors.New("tojson does not support this dictionary, since the order of its keys is lost")
	}
	scalar := jsonScalar
	if r.approximate {
		scalar = approximateScalar
	}
	text := r.order.encode(v, scalar)
	if n, ok := named["indent"].AsInt(); ok {
		var b bytes.Buffer
		err := json.Indent(&b, []byte(text), "", strings.Repeat(" ", int(min(max(n, 0), 16))))
		return value.FromString(b.String()), err
	}
	return value.FromString(text), nil
}

// encode writes a value as json.dumps or repr does, depending on scalar.
func (o keyOrder) encode(v value.Value, scalar func(value.Value) string) string {
	var parts []string
	switch v.Kind() {
	case value.KindMap:
		m, _ := v.AsMap()
		for _, key := range o.keys(m) {
			parts = append(parts, scalar(value.FromString(key))+": "+o.encode(m[key], scalar))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case value.KindSeq, value.KindIterable:
		for _, item := range v.Iter() {
			parts = append(parts, o.encode(item, scalar))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return scalar(v)
}

// short returns the JSON of a value for a message.
func (o keyOrder) short(v value.Value) string { return diag.Short(o.encode(v, jsonScalar)) }

func jsonScalar(v value.Value) string {
	if v.IsActualFloat() {
		return pythonScalar(v)
	}
	return approximateScalar(v)
}

// approximateScalar is jsonScalar up to numerics version 4, which wrote fractions above a million with an exponent.
func approximateScalar(v value.Value) string {
	switch v.Kind() {
	case value.KindString:
		return `"` + escaper.Replace(v.String()) + `"`
	case value.KindBool, value.KindNumber:
		return strings.ToLower(v.String())
	}
	return "null"
}

// pythonScalar is Python's repr.
func pythonScalar(v value.Value) string {
	if f, _ := v.AsFloat(); v.IsActualFloat() && math.Abs(f) >= 1 && f != math.Trunc(f) {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	text, ok := v.AsString()
	if !ok {
		return v.String()
	}
	quoted := strconv.Quote(text)
	if strings.Contains(text, "'") && !strings.Contains(text, `"`) {
		return quoted
	}
	return "'" + singleQuotes.Replace(quoted[1:len(quoted)-1]) + "'"
}

var singleQuotes = strings.NewReplacer(`\\`, `\\`, `\"`, `"`, `'`, `\'`)

// escaper escapes the characters that Python escapes in a JSON string. Package json escapes more.
var escaper = func() *strings.Replacer {
	pairs := []string{`"`, `\"`, `\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\b", `\b`, "\f", `\f`}
	for c := range ' ' {
		pairs = append(pairs, string(c), fmt.Sprintf(`\u%04x`, c))
	}
	return strings.NewReplacer(pairs...)
}()
