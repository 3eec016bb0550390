package parquetout

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/parquet-go/parquet-go/format"
)

// pandasSchema returns metadata that declares the integer columns with nulls, if there are any. pandas would otherwise
// read them as floats, which rounds long IDs.
func (w *Writer) pandasSchema() (metadata string, ok bool) {
	var columns []map[string]any
	for i, c := range w.columns {
		if dtype := c.Type.nullableInteger(); dtype != "" && w.Batch[i].hasNulls {
			columns = append(columns, map[string]any{
				"name": c.Name, "field_name": c.Name,
				"pandas_type": strings.ToLower(dtype), "numpy_type": dtype, "metadata": nil,
			})
		}
	}
	text, _ := json.Marshal(map[string]any{"index_columns": []string{}, "columns": columns}) // strings cannot fail
	return string(text), columns != nil
}

// nullableInteger returns the name of t among the nullable integers of pandas, or "". A Counter fits a float.
func (t *Type) nullableInteger() string {
	integer, isInteger := annotation(rootOf(t).typ).(*format.IntType)
	switch {
	case !isInteger, !t.isFlat(), t == Counter, t.arrow != nil && t.arrow[FieldTypeID] != intID:
		return ""
	case integer.IsSigned:
		return fmt.Sprint("Int", integer.BitWidth)
	}
	return fmt.Sprint("UInt", integer.BitWidth)
}
