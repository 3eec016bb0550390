package infer

import (
	"bytes"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file converts the values of a Row to the fields that the training table would have for them.

// maxValueDepth limits the pointers, wrappers and containers around a value, which may form a cycle.
const maxValueDepth = 32

// plainValue unwraps a value to one of the types in its first case, or to a []any or map[string]any of those.
func plainValue(value any, depth int) (any, error) {
	switch value.(type) {
	case nil, string, bool, int, int64, uint64, float32, float64, json.Number, time.Time, time.Duration:
		return value, nil
	}
	if depth++; depth > maxValueDepth {
		return nil, fmt.Errorf("the value is nested more than %d levels deep", maxValueDepth)
	}
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.Pointer && v.IsNil():
		return nil, nil
	case v.Kind() == reflect.Pointer && !needsPointer(v):
		return plainValue(v.Elem().Interface(), depth)
	case isSQLNull(v.Type()) && !v.Field(1).Bool():
		return nil, nil
	case isSQLNull(v.Type()): // its method Value would widen a float32, and reject a large uint64
		return plainValue(v.Field(0).Interface(), depth)
	case isScalar(v):
		return plainScalar(v), nil
	}
	return plainComposite(value, depth)
}

func isScalar(v reflect.Value) bool {
	return v.CanInt() || v.CanUint() || v.CanFloat() || v.Kind() == reflect.String || v.Kind() == reflect.Bool
}

// needsPointer reports whether a value can be read only by the methods of its pointer, like a [math/big.Int].
func needsPointer(pointer reflect.Value) bool {
	hasMethod := func(v reflect.Value) bool {
		return v.Type().Implements(reflect.TypeFor[fmt.Stringer]()) ||
			v.Type().Implements(reflect.TypeFor[driver.Valuer]())
	}
	return !isScalar(pointer.Elem()) && hasMethod(pointer) && !hasMethod(pointer.Elem())
}

// isSQLNull reports whether a type is sql.Null[T], sql.NullString or the like.
func isSQLNull(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.PkgPath() == "database/sql" && strings.HasPrefix(t.Name(), "Null")
}

func plainScalar(v reflect.Value) any {
	switch {
	case v.Kind() == reflect.Float32:
		return float32(v.Float())
	case v.Kind() == reflect.Float64:
		return v.Float()
	case isPrinted(v.Interface()):
		return printed(v.Interface())
	case v.CanInt():
		return v.Int()
	case v.CanUint():
		return v.Uint()
	case v.Kind() == reflect.Bool:
		return v.Bool()
	}
	return v.String()
}

// isPrinted reports whether a value has a method that gives its text.
func isPrinted(value any) bool {
	switch value.(type) {
	case fmt.Stringer, fmt.Formatter, error:
		return true
	}
	return false
}

// printed returns the text of a value. That of a decimal type is marked as a number, since it has a decimal point.
func printed(value any) any {
	if _, isNumber := value.(interface{ Float64() (float64, error) }); isNumber {
		return json.Number(fmt.Sprint(value))
	}
	return fmt.Sprint(value)
}

func plainComposite(value any, depth int) (any, error) {
	if valuer, ok := value.(driver.Valuer); ok {
		stored, err := valuer.Value()
		if err != nil {
			return nil, err
		}
		if stored == nil || !isPrinted(value) {
			return plainValue(stored, depth)
		}
	}
	switch v := reflect.ValueOf(value); {
	case (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.IsNil():
		return nil, nil
	case isPrinted(value):
		return printed(value), nil
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return string(columnar.AppendBytes(nil, v.Bytes())), nil
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		return plainList(v, depth)
	case v.Kind() == reflect.Map && v.Type().Key().Kind() == reflect.String:
		return plainObject(v, depth)
	}
	return nil, fmt.Errorf("cannot read a value of type %T (convert it to a number or a string)", value)
}

func plainList(v reflect.Value, depth int) (list []any, err error) {
	list = make([]any, v.Len())
	for i := range list {
		if list[i], err = plainElement(v.Index(i), depth); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func plainObject(v reflect.Value, depth int) (object map[string]any, err error) {
	object = make(map[string]any, v.Len())
	for key, element := range v.Seq2() {
		if object[key.String()], err = plainElement(element, depth); err != nil {
			return nil, err
		}
	}
	return object, nil
}

// plainElement is plainValue for a value that will be written as JSON.
func plainElement(v reflect.Value, depth int) (any, error) {
	value, err := plainValue(v.Interface(), depth)
	if d, isDuration := value.(time.Duration); isDuration {
		return d.Seconds(), nil
	}
	if f := reflect.ValueOf(value); f.CanFloat() && math.IsNaN(f.Float()) {
		return nil, nil
	}
	return value, err
}

// A fieldFormat says how the model reads a column.
type fieldFormat struct {
	read                column.Reading
	id                  *tabular.IDColumn // nil unless the column has IDs
	isNumeric, isNested bool
}

// append appends the field for a result of plainValue.
func (f *fieldFormat) append(b []byte, value any) ([]byte, error) {
	switch v := value.(type) {
	case nil:
		return b, nil
	case string:
		return append(b, v...), nil
	case bool:
		return strconv.AppendBool(b, v), nil
	case int:
		return strconv.AppendInt(b, int64(v), 10), nil
	case int64:
		return strconv.AppendInt(b, v, 10), nil
	case uint64:
		return strconv.AppendUint(b, v, 10), nil
	case float32:
		return f.appendFloat(b, float64(v), 32), nil
	case float64:
		return f.appendFloat(b, v, 64), nil
	case json.Number:
		return f.withSeparator(append(b, v...), len(b)), nil
	case time.Time:
		return v.AppendFormat(b, f.layoutOf(v)), nil
	case time.Duration:
		if f.isNumeric && f.read.Unit == "" {
			return f.appendFloat(b, v.Seconds(), 64), nil
		}
		return append(b, v.String()...), nil
	}
	if !f.isNested {
		return nil, errors.New("the value is a slice, an array or a map, but the model reads a number or a string")
	}
	text, err := json.Marshal(value)
	return append(b, text...), err
}

func (f *fieldFormat) appendFloat(b []byte, v float64, bits int) []byte {
	if math.IsNaN(v) {
		return b
	}
	return f.withSeparator(strconv.AppendFloat(b, v, 'f', -1, bits), len(b))
}

// withSeparator gives the number b[start:] the decimal separator of the column.
func (f *fieldFormat) withSeparator(b []byte, start int) []byte {
	if i := bytes.IndexByte(b[start:], '.'); i >= 0 && f.read.Comma {
		b[start+i] = ','
	}
	return b
}

// layoutOf returns the layout of a time. A model without a time zone reads the wall clock, and midnight as a date.
func (f *fieldFormat) layoutOf(t time.Time) string {
	switch hour, minute, second := t.Clock(); {
	case f.read.Zone != "":
		return "2006-01-02 15:04:05.999999999Z07:00:00"
	case hour+minute+second+t.Nanosecond() == 0:
		return time.DateOnly
	}
	return "2006-01-02 15:04:05.999999999"
}

// check returns a warning if the field of an ID comes from a float that cannot hold all its digits.
func (f *fieldFormat) check(field []byte, value any) *column.Warning {
	if v := reflect.ValueOf(value); f.id != nil && v.CanFloat() {
		return tabular.CheckRounding(field, v.Type().Bits())
	}
	return nil
}
