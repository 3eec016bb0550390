package job

import (
	"fmt"
	"reflect"
	"strings"
)

// entry is a struct field as it appears in a job file.
type entry struct {
	name      string
	omitEmpty bool // Show omits it: tagged omitempty or omitempty=VALUE, and zero or VALUE
	free      bool // it does not affect the result: tagged json:"-"
	unchanged bool // Canonical omits it: tagged later or later=VALUE, and zero or VALUE
	value     reflect.Value
}

// fieldsOf returns the tagged fields of a struct and of structs embedded in it.
func fieldsOf(v reflect.Value) []entry {
	var out []entry
	for i := range v.NumField() {
		tag := v.Type().Field(i).Tag
		name, opts, _ := strings.Cut(tag.Get("yaml"), ",")
		switch {
		case opts == "inline":
			out = append(out, fieldsOf(v.Field(i))...)
		case name != "" && name != "-":
			out = append(out, entry{name: name, omitEmpty: hasDefault(opts, "omitempty", v.Field(i)), free: tag.Get("json") == "-",
				unchanged: hasDefault(opts, "later", v.Field(i)), value: v.Field(i)})
		}
	}
	return out
}

// hasDefault reports whether opts contains option and v is zero, or option=VALUE and v equals VALUE. A tag may contain
// both forms.
func hasDefault(opts, option string, v reflect.Value) bool {
	for opt := range strings.SplitSeq(opts, ",") {
		name, value, given := strings.Cut(opt, "=")
		if name == option && (!given && v.IsZero() || given && fmt.Sprint(v.Interface()) == value) {
			return true
		}
	}
	return false
}

// isSection reports whether a type is written `kind: {fields}`.
func isSection(t reflect.Type) bool { return t == sectionType || t == layerType }

// indirect returns the struct that a section points to.
func indirect(s Section) reflect.Value { return reflect.ValueOf(s).Elem() }

func names(fields []entry) []string {
	out := make([]string, len(fields))
	for i, f := range fields {
		out[i] = f.name
	}
	return out
}

func mapOf(fields []entry) string {
	if len(fields) == 0 {
		return "an empty map"
	}
	return "a map of " + strings.Join(names(fields), ", ")
}

func find(fields []entry, name string) *entry {
	for i := range fields {
		if fields[i].name == name {
			return &fields[i]
		}
	}
	return nil
}
