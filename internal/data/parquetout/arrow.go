package parquetout

import (
	"encoding/base64"
	"encoding/binary"
	"reflect"
	"slices"
)

// Parquet has no types for time zones, durations and categories. This file writes the metadata ARROW:schema, in which
// pyarrow and Polars look for them. It is a FlatBuffers message, defined in Arrow's Message.fbs and Schema.fbs.

// A FlatTable holds the fields of a FlatBuffers table, by their IDs. A field is nil if it is absent, an int for any
// scalar of up to 4 bytes, a string, a FlatTable or a []FlatTable.
type FlatTable []any

// The fields of Arrow's table Field.
const (
	FieldName = iota
	FieldNullable
	FieldTypeID
	FieldType
	FieldDictionary
	FieldChildren
	FieldMetadata
	FieldLen // their number
)

// Some members of Arrow's union Type.
const (
	intID, floatID, binaryID, stringID, boolID = 2, 3, 4, 5, 6
	decimalID, dateID, timestampID, durationID = 7, 8, 10, 18
)

var (
	arrowString  = FlatTable{FieldTypeID: stringID, FieldType: FlatTable{}, FieldMetadata: nil}
	arrowBool    = FlatTable{FieldTypeID: boolID, FieldType: FlatTable{}, FieldMetadata: nil}
	arrowInt64   = FlatTable{FieldTypeID: intID, FieldType: FlatTable{64, 1}, FieldMetadata: nil} // 1 is signed
	arrowFloat32 = FlatTable{FieldTypeID: floatID, FieldType: FlatTable{1}, FieldMetadata: nil}   // single precision
	arrowFloat64 = FlatTable{FieldTypeID: floatID, FieldType: FlatTable{2}, FieldMetadata: nil}   // double precision
	arrowDate    = FlatTable{FieldTypeID: dateID, FieldType: FlatTable{0}, FieldMetadata: nil}    // in days
)

// durationUnits lists the units of the durations in a Field, which may be nil. To Parquet, all are integers.
func durationUnits(field FlatTable) (units []any) {
	if field == nil {
		return nil
	}
	if field[FieldTypeID] == durationID {
		return field[FieldType].(FlatTable)
	}
	children, _ := field[FieldChildren].([]FlatTable)
	for _, child := range children {
		units = append(units, durationUnits(child)...)
	}
	return units
}

// commonField returns a Field for two columns with the same Parquet type. Either may be nil.
func commonField(a, b FlatTable) FlatTable {
	switch {
	case a == nil:
		return nil
	case b != nil && reflect.DeepEqual(a[FieldTypeID:], b[FieldTypeID:]):
		return a
	}
	return loosened(a)
}

// loosened returns a Field without what restricts its values: a set of categories, or the length of its lists.
func loosened(field FlatTable) FlatTable {
	const listID, fixedSizeListID = 12, 16
	field = slices.Clone(field)
	field[FieldDictionary], field[FieldMetadata] = nil, nil
	if field[FieldTypeID] == fixedSizeListID {
		field[FieldTypeID], field[FieldType] = listID, FlatTable{}
	}
	children, _ := field[FieldChildren].([]FlatTable)
	children = slices.Clone(children)
	for i, child := range children {
		children[i] = loosened(child)
	}
	field[FieldChildren] = children
	return field
}

// arrowSchema returns the metadata for some columns, unless one has no Field. pairs holds keys with their values.
func arrowSchema(columns []Column, pairs []FlatTable) (metadata string, ok bool) {
	var fields []FlatTable
	for _, c := range columns {
		if c.Type.arrow == nil {
			return "", false
		}
		field := slices.Clone(c.Type.arrow)
		children, _ := field[FieldChildren].([]FlatTable) // some readers require them, even if there are none
		field[FieldName], field[FieldNullable], field[FieldChildren] = c.Name, 1, children
		fields = append(fields, field)
	}
	const version5, schemaHeader, continuation, lengthAt, rootAt = 4, 1, -1, 4, 8
	var b flatBuilder
	b.add(continuation, 0, 0)
	b.set(rootAt, FlatTable{version5, schemaHeader, FlatTable{nil, numbered(fields, new(int64)), pairs}})
	b.align(8)
	b.set(lengthAt, len(b)-rootAt)
	return base64.StdEncoding.EncodeToString(b), true
}

// numbered returns Fields whose dictionaries have distinct IDs, from *next on. Their indices have 32 bits, since the
// categories of all parts may be more than those of one.
func numbered(fields []FlatTable, next *int64) (all []FlatTable) {
	for _, field := range fields {
		field = slices.Clone(field)
		if field[FieldDictionary] != nil {
			field[FieldDictionary] = FlatTable{*next, FlatTable{32, 1}}
			*next++
		}
		field[FieldChildren] = numbered(field[FieldChildren].([]FlatTable), next)
		all = append(all, field)
	}
	return all
}

// A flatBuilder writes a FlatBuffers message from front to back. Each field of a table takes 8 bytes, of which a
// narrower scalar is the beginning, since the byte order is little-endian.
type flatBuilder []byte

func (b *flatBuilder) align(n int) { *b = append(*b, make([]byte, -len(*b)&(n-1))...) }

// add appends integers of 4 bytes, and returns the offset of the first.
func (b *flatBuilder) add(words ...int) (at int) {
	b.align(4)
	at = len(*b)
	for _, w := range words {
		*b = binary.LittleEndian.AppendUint32(*b, uint32(w))
	}
	return at
}

// set stores a scalar at an offset. It appends any other value, and stores a reference to it.
func (b *flatBuilder) set(at int, value any) {
	switch v := value.(type) {
	case int:
		binary.LittleEndian.PutUint32((*b)[at:], uint32(v))
	case int64:
		binary.LittleEndian.PutUint64((*b)[at:], uint64(v))
	case string:
		b.set(at, b.add(len(v))-at)
		*b = append(append(*b, v...), 0)
	case []FlatTable:
		b.set(at, b.add(len(v))-at)
		first := b.add(make([]int, len(v))...)
		for i, element := range v {
			b.set(first+4*i, element)
		}
	case FlatTable:
		b.set(at, b.addTable(v)-at)
	}
}

// addTable appends a table after its vtable, and returns its offset.
func (b *flatBuilder) addTable(t FlatTable) (at int) {
	const slot = 8 // bytes; the first slot refers to the vtable
	vtable := b.add()
	*b = binary.LittleEndian.AppendUint16(*b, uint16(4+2*len(t)))
	*b = binary.LittleEndian.AppendUint16(*b, uint16(slot*(1+len(t))))
	for i, field := range t {
		offset := slot * (1 + i)
		if field == nil {
			offset = 0
		}
		*b = binary.LittleEndian.AppendUint16(*b, uint16(offset))
	}
	b.align(slot)
	at = len(*b)
	*b = append(*b, make([]byte, slot*(1+len(t)))...)
	b.set(at, at-vtable)
	for i, field := range t {
		b.set(at+slot*(1+i), field)
	}
	return at
}
