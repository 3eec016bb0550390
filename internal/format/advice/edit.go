package advice

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// An Edit sets some fields in one section of a job.
type Edit struct{ entries []string }

// Set returns the edit that gives a field a value, which [YAML] must accept. A field of a subsection is named by its
// path, such as "early_stopping.patience".
func Set(field string, value any) Edit { return Edit{}.And(field, value) }

// And returns an edit that also sets another field of the same section.
func (e Edit) And(field string, value any) Edit {
	depth := strings.Count(field, ".")
	entry := strings.ReplaceAll(field, ".", ": {") + ": " + YAML(value) + strings.Repeat("}", depth)
	return Edit{append(slices.Clone(e.entries), entry)}
}

// String returns the fields as YAML, separated by commas as in a flow mapping.
func (e Edit) String() string { return strings.Join(e.entries, ", ") }

// YAML formats a string, a number, a boolean, or a slice or a map of these on one line, with quotes only where they are
// needed. It panics for other types.
func YAML(value any) string {
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.String:
		return scalar(v.String())
	case v.Kind() == reflect.Slice:
		elements := make([]string, v.Len())
		for i := range elements {
			elements[i] = YAML(v.Index(i).Interface())
		}
		return "[" + strings.Join(elements, ", ") + "]"
	case v.Kind() == reflect.Map:
		var entries []string
		for key, element := range v.Seq2() {
			entries = append(entries, YAML(key.Interface())+": "+YAML(element.Interface()))
		}
		slices.SortFunc(entries, func(a, b string) int {
			return strings.Compare(strings.TrimPrefix(a, `"`), strings.TrimPrefix(b, `"`))
		})
		return "{" + strings.Join(entries, ", ") + "}"
	case v.Kind() == reflect.Bool, v.CanInt(), v.CanUint(), v.CanFloat():
		return fmt.Sprint(value)
	}
	panic(fmt.Sprintf("advice: a %T has no form in YAML", value))
}

var (
	// plain matches the strings that have no character with a meaning in YAML.
	plain = regexp.MustCompile(`^[\pL_./][\pL\pN_./-]*( [\pL\pN_./-]+)*$`)
	// notString matches those of them that YAML or a job would read as a boolean, a missing value or a number.
	notString = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|y|n|null|none|\.nan|\.inf|\.[\d_].*)$`)
)

// scalar formats a string. Every escape sequence that Go writes is also one of YAML.
func scalar(text string) string {
	if plain.MatchString(text) && !notString.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}
