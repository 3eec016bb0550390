package table

import "github.com/dlnode/dlnode/internal/data/parquetout"

// This file copies the description of a column from the metadata ARROW:schema.

// A flatLayout lists the fields of a FlatBuffers table: the bytes of each scalar, or flatString.
type flatLayout []int

const flatString = 0

// arrowLayouts has the members of Arrow's union Type that have fields, except Union, which Parquet cannot store.
var arrowLayouts = map[int]flatLayout{
	2:  {4, 1},          // Int
	3:  {2},             // FloatingPoint
	7:  {4, 4, 4},       // Decimal
	8:  {2},             // Date
	9:  {2, 4},          // Time
	10: {2, flatString}, // Timestamp
	11: {2},             // Interval
	15: {4},             // FixedSizeBinary
	16: {4},             // FixedSizeList
	17: {1},             // Map
	18: {2},             // Duration
}

// copyArrowField returns the Field of a column, or nil unless the schema is valid and has so many columns.
func copyArrowField(b flatBuffer, column, columns int) parquetout.FlatTable {
	const messageHeader, schemaFields = 2, 1
	fields := b.follow(b.field(b.follow(b.field(b.follow(0), messageHeader)), schemaFields))
	if b.int(fields, 4) != columns {
		return nil
	}
	c := arrowCopier{b, len(b)}
	field := c.copyField(b.follow(fields+4+4*column), 0)
	if c.budget < 0 {
		return nil
	}
	return field
}

// arrowCopier copies parts of a schema. In a corrupt one, any number of references may lead to the same bytes.
type arrowCopier struct {
	flatBuffer
	budget int // the bytes that may still be copied; negative if the schema is corrupt
}

func (c *arrowCopier) copyField(at, depth int) parquetout.FlatTable {
	field := make(parquetout.FlatTable, parquetout.FieldLen)
	copy(field, c.copyTable(at, flatLayout{flatString, 1, 1}))
	id, _ := field[parquetout.FieldTypeID].(int)
	if id == 0 || depth > maxSchemaDepth {
		c.budget = -1
	}
	field[parquetout.FieldType] = c.copyTable(c.follow(c.field(at, parquetout.FieldType)), arrowLayouts[id])
	if c.field(at, parquetout.FieldDictionary) >= 0 {
		field[parquetout.FieldDictionary] = parquetout.FlatTable{}
	}
	child := func(at int) parquetout.FlatTable { return c.copyField(at, depth+1) }
	keyValue := func(at int) parquetout.FlatTable { return c.copyTable(at, flatLayout{flatString, flatString}) }
	field[parquetout.FieldChildren] = c.copyVector(c.follow(c.field(at, parquetout.FieldChildren)), child)
	if pairs := c.copyVector(c.follow(c.field(at, parquetout.FieldMetadata)), keyValue); pairs != nil {
		field[parquetout.FieldMetadata] = pairs
	}
	return field
}

func (c *arrowCopier) copyVector(at int, element func(at int) parquetout.FlatTable) (all []parquetout.FlatTable) {
	const leastBytes = 16 // of an element with its reference
	for i := 0; i < c.int(at, 4) && c.budget >= 0; i++ {
		c.budget -= leastBytes
		all = append(all, element(c.follow(at+4+4*i)))
	}
	return all
}

func (c *arrowCopier) copyTable(at int, layout flatLayout) parquetout.FlatTable {
	t := make(parquetout.FlatTable, len(layout))
	for i, size := range layout {
		switch field := c.field(at, i); {
		case field < 0:
		case size == flatString:
			text := c.string(c.follow(field))
			t[i], c.budget = text, c.budget-len(text)
		default:
			t[i] = c.int(field, size)
		}
	}
	return t
}
