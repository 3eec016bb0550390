package table

import "encoding/json"

// ClassNames returns the names of the classes whose IDs are in the lists of a column. Hugging Face's datasets stores them in a Parquet
// file. The result is nil for any other table.
func (t *Table) ClassNames(column string) []string {
	var metadata struct {
		Info struct{ Features map[string]json.RawMessage }
	}
	var list struct{ Feature struct{ Names []string } }
	if json.Unmarshal([]byte(t.features), &metadata) != nil || json.Unmarshal(metadata.Info.Features[column], &list) != nil {
		return nil
	}
	return list.Feature.Names
}
