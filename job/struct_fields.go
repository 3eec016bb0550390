package job

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// entry is a struct field as it appears in a job file.
type entry struct {
	name      string
	omitEmpty bool // Show omits it: tagged omitempty or omitempty=VALUE, and zero or VALUE
	free      bool // it does not affect the result: tagged json:"-"
	unchanged bool // Canonical omits it: tagged later or later=VALUE, and zero or VALUE
	untagged  bool // it has no yaml tag, or is part of an embedded struct without one
	json      bool // see encodeJSON
	value     reflect.Value
}

// fieldsOf returns the fields of a struct and of structs embedded in it. Exported fields without a yaml tag, which only
// custom sections have, come last. They are left out if their name is taken.
func fieldsOf(v reflect.Value) []entry {
	all := declaredFields(v)
	out := slices.DeleteFunc(slices.Clone(all), func(f entry) bool { return f.untagged })
	for _, f := range all {
		if f.untagged && find(out, f.name) == nil {
			out = append(out, f)
		}
	}
	return out
}

func declaredFields(v reflect.Value) (out []entry) {
	for i := range v.NumField() {
		f := v.Type().Field(i)
		name, opts, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		e := entry{name: name, free: f.Tag.Get("json") == "-", value: v.Field(i)}
		inline := opts == "inline"
		embedded := f.Anonymous && name == ""
		switch {
		case name == "-":
		case f.Type.Kind() == reflect.Struct && (inline || embedded):
			for _, inner := range declaredFields(e.value) {
				inner.untagged = inner.untagged || !inline
				out = append(out, inner)
			}
		case name != "":
			e.omitEmpty = hasDefault(opts, "omitempty", e.value)
			e.unchanged = hasDefault(opts, "later", e.value)
			e.json = needsJSON(f.Type)
			out = append(out, e)
		case f.IsExported():
			e.name = strings.ToLower(wordBoundary.ReplaceAllString(f.Name, "${1}_$2"))
			e.untagged = true
			e.json = f.Type != scheduleType
			out = append(out, e)
		}
	}
	return out
}

// wordBoundary matches where a name such as LearningRate gets an underscore.
var wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)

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
