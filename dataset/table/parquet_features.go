package table

import (
	"encoding/json"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/columnar"
)

// A feature describes a column in the metadata that Hugging Face's datasets stores in a Parquet file.
type feature struct {
	Names   []string                 // of a ClassLabel
	Feature struct{ Names []string } // the same for the elements of a list
}

// featuresOf decodes that metadata. It ignores what it does not understand.
func featuresOf(metadata string) map[string]feature {
	var decoded struct {
		Info struct{ Features map[string]json.RawMessage }
	}
	if json.Unmarshal([]byte(metadata), &decoded) != nil {
		return nil
	}
	all := map[string]feature{}
	for name, text := range decoded.Info.Features {
		var f feature
		if json.Unmarshal(text, &f) == nil {
			all[name] = f
		}
	}
	return all
}

// withoutLabel returns a writer for which the class ID -1 is a missing value, as it is for Hugging Face.
func withoutLabel(write valueWriter) valueWriter {
	return func(b []byte, v parquet.Value) []byte {
		if out := write(b, v); string(out[len(b):]) != "-1" {
			return out
		}
		return b
	}
}

// ClassNames returns the names of the classes whose IDs are in the lists of a column. Hugging Face's datasets stores
// them in a Parquet file. The result is nil for any other table.
func (t *Table) ClassNames(column string) []string { return t.features[column].Feature.Names }

// Type returns what the file declares about column i.
func (t *Table) Type(i int) columnar.Type {
	if numerics.UndeclaredTypes.In(t.version) {
		return columnar.Type{}
	}
	f := t.features[t.columns[i]]
	declared := columnar.Type{HasNulls: t.hasNulls, Categorical: f.Names != nil || t.categorical[i], Classes: f.Names}
	if f.Names == nil {
		declared.Classes = f.Feature.Names
	}
	return declared
}
