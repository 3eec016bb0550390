package parquetfile

import (
	"bytes"
	"errors"

	"github.com/parquet-go/parquet-go"
)

// A Column holds the values of a column with their Go type.
type Column struct {
	Name       string
	Zero       any   // of the type, such as float32(0)
	Values     []any // nil is null
	Dictionary bool
}

// EncodeValues returns a file with small pages, and row groups of some size. The columns must be sorted by name.
func EncodeValues(columns []Column, groupRows int) ([]byte, error) {
	types := map[any]parquet.Type{
		float64(0): parquet.DoubleType, float32(0): parquet.FloatType,
		int64(0): parquet.Int64Type, int32(0): parquet.Int32Type,
	}
	fields, rows := parquet.Group{}, make([]parquet.Row, len(columns[0].Values))
	for at, c := range columns {
		node := parquet.Leaf(types[c.Zero])
		if c.Dictionary {
			node = parquet.Encoded(node, &parquet.RLEDictionary)
		}
		fields[c.Name] = parquet.Optional(node)
		for i, v := range c.Values {
			value := parquet.NullValue().Level(0, 0, at)
			if v != nil {
				value = parquet.ValueOf(v).Level(0, 1, at)
			}
			rows[i] = append(rows[i], value)
		}
	}
	var file bytes.Buffer
	groups := parquet.MaxRowsPerRowGroup(int64(groupRows))
	w := parquet.NewWriter(&file, parquet.NewSchema("table", fields), groups, parquet.PageBufferSize(128))
	_, err := w.WriteRows(rows)
	err = errors.Join(err, w.Close())
	return file.Bytes(), err
}
