package chat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	minijinja "github.com/mitsuhiko/minijinja/minijinja-go/v2"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// keyOrder holds the keys of JSON objects in their original order, by the address of the map. Python keeps this order, and it affects the
// text of tool calls.
type keyOrder map[uintptr][]string

// orderKey is the key of a chat's keyOrder in the context of a template.
type orderKey struct{}

func orderOf(s value.State) keyOrder { return s.Context().Value(orderKey{}).(keyOrder) }

// keys returns the keys of a map. They are sorted if the template has made the map.
func (o keyOrder) keys(m map[string]value.Value) []string {
	if keys, ok := o[reflect.ValueOf(m).Pointer()]; ok {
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
	m, keys := map[string]value.Value{}, []string(nil)
	for pair := range slices.Chunk(items, 2) {
		if _, repeated := m[pair[0].String()]; !repeated {
			keys = append(keys, pair[0].String())
		}
		m[pair[0].String()] = pair[1]
	}
	o[reflect.ValueOf(m).Pointer()] = keys
	return value.FromMap(m), nil
}

// toJSON is the filter tojson of Transformers, which is Python's json.dumps with ensure_ascii=False.
func toJSON(s minijinja.FilterState, v value.Value, args []value.Value, keywords map[string]value.Value) (value.Value, error) {
	set := func(name string) bool { v, ok := keywords[name]; return ok && v.IsTrue() }
	if len(args) > 0 || slices.ContainsFunc([]string{"ensure_ascii", "separators", "sort_keys"}, set) {
		return v, errors.New("tojson supports only the argument indent")
	}
	if m, _ := v.AsMap(); len(m) > 1 && orderOf(s)[reflect.ValueOf(m).Pointer()] == nil {
		return v, errors.New("tojson does not support a dictionary that the template builds, since the order of its keys is lost")
	}
	text := orderOf(s).encode(v)
	if n, ok := keywords["indent"].AsInt(); ok {
		var b bytes.Buffer
		err := json.Indent(&b, []byte(text), "", strings.Repeat(" ", int(min(max(n, 0), 16))))
		return value.FromString(b.String()), err
	}
	return value.FromString(text), nil
}

func (o keyOrder) encode(v value.Value) string {
	var parts []string
	switch v.Kind() {
	case value.KindString:
		return `"` + escaper.Replace(v.String()) + `"`
	case value.KindBool, value.KindNumber:
		return strings.ToLower(v.String())
	case value.KindMap:
		m, _ := v.AsMap()
		for _, key := range o.keys(m) {
			parts = append(parts, o.encode(value.FromString(key))+": "+o.encode(m[key]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case value.KindSeq, value.KindIterable:
		for _, item := range v.Iter() {
			parts = append(parts, o.encode(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return "null"
}

// escaper escapes the characters that Python escapes in a JSON string. Package json escapes more.
var escaper = func() *strings.Replacer {
	pairs := []string{`"`, `\"`, `\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\b", `\b`, "\f", `\f`}
	for c := range ' ' {
		pairs = append(pairs, string(c), fmt.Sprintf(`\u%04x`, c))
	}
	return strings.NewReplacer(pairs...)
}()
