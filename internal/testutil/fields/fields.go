// Package fields tests conversions between structs.
package fields

import (
	"reflect"
	"slices"
	"testing"
)

// CheckCopied checks that convert copies each exported field of its argument, except the named ones, to the field of
// the same name. It sets one field at a time, so it also finds fields that are swapped.
func CheckCopied[From, To any](t *testing.T, convert func(From) To, except ...string) {
	var from From
	for field, want := range reflect.ValueOf(&from).Elem().Fields() {
		if !field.IsExported() || slices.Contains(except, field.Name) {
			continue
		}
		fill(want)
		got := reflect.ValueOf(convert(from)).FieldByName(field.Name)
		if !got.IsValid() || !reflect.DeepEqual(got.Interface(), want.Interface()) {
			t.Errorf("%s is %v after the conversion, want %v", field.Name, got, want)
		}
		want.SetZero()
	}
}

// fill gives v a value that is not zero. It panics for a type that it does not know.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Struct:
		fill(v.Field(0))
	default: // a number or a string
		v.Set(reflect.ValueOf('A').Convert(v.Type()))
	}
}
