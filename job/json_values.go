package job

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"
)

// A custom layer or optimizer may have fields of any type. Those without a yaml tag, and those of a type that no
// built-in section uses, are written and read as package encoding/json does.

// maxJSONBytes limits such a field, since nodes send their jobs to each other.
const maxJSONBytes = 64 << 10

// encodeJSON returns nil for a value that is too large, or that would not be read back equal.
func encodeJSON(v reflect.Value) *yaml.Node {
	if !v.CanInterface() || isOpaque(v.Type()) {
		return nil
	}
	text, err := json.Marshal(v.Interface())
	var doc yaml.Node
	if err != nil || len(text) > maxJSONBytes || yaml.Unmarshal(text, &doc) != nil {
		return nil
	}
	back, err := decodeJSON(doc.Content[0], v.Type())
	if err != nil || !reflect.DeepEqual(back.Interface(), v.Interface()) {
		return nil
	}
	return doc.Content[0]
}

// isOpaque reports whether only the zero value of a type could be saved, as for a logger, a mutex or an atomic counter.
// Such a field is always left out, since the run fingerprint would otherwise depend on whether it is in use.
func isOpaque(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch reflect.Zero(reflect.PointerTo(t)).Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler:
		return false
	}
	if t.Kind() == reflect.Struct {
		return !slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
	}
	return t.Kind() == reflect.Interface && t.NumMethod() > 0
}

func decodeJSON(n *yaml.Node, t reflect.Type) (reflect.Value, error) {
	p := reflect.New(t)
	return p.Elem(), json.Unmarshal(appendJSON(nil, n), p.Interface())
}

// fromJSON decodes the result of encodeJSON into v.
func (d *decoder) fromJSON(path string, n *yaml.Node, v reflect.Value) {
	value, err := decodeJSON(resolve(n), v.Type())
	if err != nil {
		d.fail(n.Line, path, "%s (want a value of the Go type %s)", seen(n), v.Type())
		return
	}
	v.Set(value)
}

// needsJSON reports whether a type, or that of its elements, has no form of its own in a job file.
func needsJSON(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return t.Elem() == t || needsJSON(t.Elem())
	case reflect.Map, reflect.Interface:
		return t != weightsType && !isSection(t)
	case reflect.Func, reflect.Chan, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		return true
	}
	return false
}
