package table

import (
	"encoding/json"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/columnar"
)

// A feature describes a column in the metadata that Hugging Face's datasets stores in a Parquet file.
type feature struct {
	Names   []string                 // of a ClassLabel
	Feature struct{ Names []string } // the same for the elements of a list
}

// classes returns the names of the IDs in the column or in its lists.
func (f feature) classes() []string {
	if f.Names != nil {
		return f.Names
	}
	return f.Feature.Names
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
func (t *Table) ClassNames(column string) []string {
	if i := slices.Index(t.columns, column); i >= 0 && t.types != nil && !t.types[i].Categorical {
		return t.types[i].Classes
	}
	return nil
}

// Type returns what the file declares about column i.
func (t *Table) Type(i int) (declared columnar.Type) {
	if t.types != nil {
		declared = t.types[i]
	}
	if numerics.UndeclaredTypes.In(t.version) {
		return columnar.Type{Unsupported: declared.Unsupported}
	}
	declared.HasNulls = t.hasNulls
	return declared
}
