// Package parquetout writes Parquet files, some of whose columns are exact copies from other Parquet files.
//
// A copied field travels as a packed value: a string with the levels and the bytes of all its leaf values. It refers to
// no page, so it can wait beside its row for as long as a prediction takes. The empty string is null.
package parquetout

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"
)

// A Type is the type of a top-level column, which may be nested. Every column may have nulls.
type Type struct {
	root  any       // see rootOf
	arrow FlatTable // its Field in Arrow's schema; nil if the file has none
}

// rootOf returns the schema of a type.
//
// Go compiles the library's generic Thrift types again in each package that reaches them through a field, a method or
// an inlined function, which takes a second. So no exported type of this package mentions them.
func rootOf(t *Type) *node { return t.root.(*node) }

// The types of columns that are not copied.
var (
	String   = leafType(parquet.String(), &parquet.Plain, arrowString)
	Category = leafType(parquet.String(), &parquet.RLEDictionary, arrowString) // a string with few distinct values
	Int64    = leafType(parquet.Int(64), &parquet.Plain, arrowInt64)
	Counter  = leafType(parquet.Int(64), &parquet.DeltaBinaryPacked, arrowInt64) // an integer that grows by small steps
	Float32  = leafType(parquet.Leaf(parquet.FloatType), &parquet.Plain, arrowFloat32)
	Float64  = leafType(parquet.Leaf(parquet.DoubleType), &parquet.Plain, arrowFloat64)
	Date     = leafType(parquet.Date(), &parquet.Plain, arrowDate)
	boolean  = leafType(parquet.Leaf(parquet.BooleanType), &parquet.Plain, arrowBool)
)

func leafType(leaf parquet.Node, e encoding.Encoding, arrow FlatTable) *Type {
	return &Type{&node{Node: parquet.Optional(leaf), typ: leaf.Type(), encoding: e}, arrow}
}

// TypeOf returns the type of a column of a file, or nil if it can only hold nulls. arrow is its Field, or nil.
func TypeOf(c *parquet.Column, arrow FlatTable) *Type {
	if c.Leaf() && is[*format.NullType](c.Type()) {
		return nil
	}
	root := nodeOf(c)
	if c.Required() {
		root.Node = parquet.Optional(c)
	}
	return &Type{&root, arrow}
}

// IsString reports whether each value is one string.
func (t *Type) IsString() bool { return t.isFlat() && is[*format.StringType](rootOf(t).typ) }

// IsBinary reports whether each value is a sequence of bytes without a logical type.
func (t *Type) IsBinary() bool {
	if !t.isFlat() || annotation(rootOf(t).typ) != nil {
		return false
	}
	return rootOf(t).typ.Kind() == parquet.ByteArray || rootOf(t).typ.Kind() == parquet.FixedLenByteArray
}

func (t *Type) isFlat() bool { return t != nil && rootOf(t).Leaf() && !rootOf(t).Repeated() }

// Common returns a type that holds all values of two types exactly, if there is one. nil is the type of nulls.
func Common(a, b *Type) (_ *Type, ok bool) {
	switch {
	case a == nil:
		return b, true
	case b == nil, a == b:
		return a, true
	case !slices.Equal(durationUnits(a.arrow), durationUnits(b.arrow)):
		return nil, false
	case rootOf(a).layout() == rootOf(b).layout():
		return &Type{a.root, commonField(a.arrow, b.arrow)}, true
	case a.fitsInt64() && b.fitsInt64():
		return Int64, true
	case a.isFloat() && b.isFloat():
		return Float64, true
	}
	return nil, false
}

// Holds reports whether t holds all values of another type exactly.
func (t *Type) Holds(other *Type) bool {
	common, ok := Common(t, other)
	return ok && rootOf(common).layout() == rootOf(t).layout()
}

func (t *Type) fitsInt64() bool {
	integer, ok := annotation(rootOf(t).typ).(*format.IntType)
	return t.isFlat() && ok && (integer.IsSigned || integer.BitWidth < 64)
}

func (t *Type) isFloat() bool {
	return t.isFlat() && (rootOf(t).typ.Kind() == parquet.Float || rootOf(t).typ.Kind() == parquet.Double)
}

// annotation returns the logical type, or nil.
func annotation(t parquet.Type) any {
	if l := t.LogicalType(); l != nil {
		return l.Value
	}
	return nil
}

func is[Logical any](t parquet.Type) bool {
	_, ok := annotation(t).(Logical)
	return ok
}

// A node is an element of the schema to write. The library's own groups sort their fields, and its columns insist on
// the encodings of their files.
type node struct {
	parquet.Node // tells the repetition, and whether this is a leaf

	name     string
	typ      parquet.Type
	encoding encoding.Encoding
	fields   []parquet.Field // each is a *node
}

func nodeOf(c *parquet.Column) node {
	n := node{Node: c, name: c.Name(), typ: c.Type(), encoding: &parquet.Plain}
	if is[*format.NullType](n.typ) {
		n.typ = nullType{parquet.Int32Type, n.typ.LogicalType()}
	}
	for _, child := range c.Columns() {
		n.fields = append(n.fields, new(nodeOf(child)))
	}
	return n
}

func (n *node) Name() string                      { return n.name }
func (n *node) ID() int                           { return 0 }
func (n *node) Type() parquet.Type                { return n.typ }
func (n *node) Fields() []parquet.Field           { return n.fields }
func (n *node) Encoding() encoding.Encoding       { return n.encoding }
func (n *node) Value(reflect.Value) reflect.Value { panic("parquetout: rows are not Go values") }

func (n *node) Compression() compress.Codec {
	if n.typ == parquet.FloatType { // predictions do not compress
		return &parquet.Uncompressed
	}
	return &parquet.Snappy
}

// layout returns a text that is equal for nodes whose values and levels mean the same.
func (n *node) layout() string {
	var b strings.Builder
	fmt.Fprint(&b, n.Optional(), n.Repeated(), n.typ)
	if n.Leaf() {
		fmt.Fprint(&b, n.typ.Kind(), n.typ.Length())
	}
	for _, f := range n.fields {
		name := f.Name()
		if len(n.fields) == 1 && n.Repeated() && n.name == "list" { // writers call it item or element
			name = ""
		}
		fmt.Fprintf(&b, "{%q %s}", name, f.(*node).layout())
	}
	return b.String()
}

// nullType is the type of nulls with a physical type, without which the library writes an invalid footer.
type nullType struct {
	parquet.Type
	logical *format.LogicalType
}

func (t nullType) String() string                           { return "NULL" }
func (t nullType) LogicalType() *format.LogicalType         { return t.logical }
func (t nullType) ConvertedType() *deprecated.ConvertedType { return nil }
