package table

import (
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	types "github.com/parquet-go/parquet-go/format"
)

// This file finds the lists and maps in the tree of a column. It follows LogicalTypes.md of apache/parquet-format, with
// its rules for backward compatibility.

// parquetNode is a column, or a part of a nested one.
type parquetNode struct {
	*parquet.Column
	element  *types.SchemaElement
	children []*parquetNode
	leaves   []*parquetLeaf

	key       string      // its name in a JSON object
	wrapper   bool        // its value is that of its only child
	write     valueWriter // of a leaf
	nanIsNull bool        // in JSON; otherwise NaN is an empty string
}

// newNode returns the tree of a column, and adds its leaves to p.leaves. It takes the column's elements from the start
// of the file's schema, which lists them depth first.
func (p *parquetColumn) newNode(c *parquet.Column, schema *[]types.SchemaElement) *parquetNode {
	node, first := &parquetNode{Column: c, element: &(*schema)[0], key: c.Name()}, len(p.leaves)
	*schema = (*schema)[1:]
	if c.Leaf() {
		p.leaves = append(p.leaves, &parquetLeaf{column: c, flat: len(c.Path()) == 1 && !c.Repeated()})
	}
	for _, child := range c.Columns() {
		node.children = append(node.children, p.newNode(child, schema))
	}
	node.leaves = p.leaves[first:]
	return node
}

// walk visits c and the nodes below it, parents first.
func (c *parquetNode) walk(visit func(*parquetNode)) {
	visit(c)
	for _, child := range c.children {
		child.walk(visit)
	}
}

// unwrap marks the groups that only wrap the elements of c, if that is a list or a map.
func (c *parquetNode) unwrap() {
	if len(c.children) != 1 || !c.children[0].Repeated() {
		return
	}
	switch repeated := c.children[0]; {
	case isLogical[*types.ListType](c.Type()):
		isTuple := repeated.Name() == "array" || repeated.Name() == c.Name()+"_tuple"
		c.wrapper = true
		repeated.wrapper = len(repeated.children) == 1 && !repeated.children[0].Repeated() && !isTuple
	case isLogical[*types.MapType](c.Type()), c.isConverted(deprecated.MapKeyValue):
		c.wrapper = true
		if pair := repeated.children; len(pair) == 2 {
			pair[0].key, pair[1].key = "key", "value"
		}
	}
}

// unwrapByName is unwrap under the rule numerics.LiteralParquet.
func (c *parquetNode) unwrapByName() {
	c.wrapper = len(c.children) == 1 && (c.children[0].Repeated() || c.Repeated() && c.Name() == "list")
}

// isConverted reports whether c has an annotation of the kind that preceded logical types.
func (c *parquetNode) isConverted(t deprecated.ConvertedType) bool {
	return c.element.ConvertedType.Valid && c.element.ConvertedType.V == t
}

// unsupported returns the name of c's type if its values cannot be read, and otherwise "".
func (c *parquetNode) unsupported() string {
	switch c.element.LogicalType.Value.(type) {
	case *types.VariantType:
		return "VARIANT"
	case *types.GeometryType:
		return "GEOMETRY"
	case *types.GeographyType:
		return "GEOGRAPHY"
	}
	if isLogical[*types.BsonType](c.Type()) {
		return "BSON"
	}
	return ""
}

// logical returns the logical type of t, if that is a T.
func logical[T types.LogicalTypeValue](t parquet.Type) (value T, ok bool) {
	if l := t.LogicalType(); l != nil {
		value, ok = l.Value.(T)
	}
	return value, ok
}

func isLogical[T types.LogicalTypeValue](t parquet.Type) bool {
	_, ok := logical[T](t)
	return ok
}
