package tagged

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzConvert takes any bytes for a file of entities. The result has a JSON object or nothing in each line.
func FuzzConvert(f *testing.F) {
	f.Add([]byte("Ann B-PER\nLee I-PER\nsings O\n\nUlm B-LOC\n"))
	f.Add([]byte(`{"tokens": ["Ann", "sings"], "ner_tags": ["B-PER", "O"]}` + "\n"))
	f.Add([]byte(`{"text": "Ann sings", "label": [[0, 3, "PER"]]}` + "\n"))
	fuzz.Run(f, func(t *testing.T, file []byte) {
		o := Options{TempDir: t.TempDir()}
		out, err := o.convert(t.Context(), file, &schema.Usage{}, &diag.Log{})
		for line := range bytes.Lines(out) {
			if len(line) > 1 && !json.Valid(line) {
				t.Errorf("the record %q is invalid (%v)", line, err)
			}
		}
	})
}
