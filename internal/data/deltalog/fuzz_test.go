package deltalog

import (
	"io"
	"io/fs"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzRead takes any text for the only commit of a table. The files of an accepted one are in its directory.
func FuzzRead(f *testing.F) {
	f.Add(`{"protocol": {"minReaderVersion": 1}}
{"metaData": {"schemaString": "{}", "partitionColumns": ["a"]}}
{"add": {"path": "a=1/x%20y.parquet", "size": 5, "partitionValues": {"a": "1"}}}
{"remove": {"path": "z.parquet"}}`)
	f.Add(`{"protocol": {}} {"metaData": {}} {"add": {}}`)
	fuzz.Run(f, func(t *testing.T, commit string) {
		open := func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(commit)), nil }
		s, err := Read(t.Context(), []string{"00000000000000000000.json"}, open)
		if err != nil {
			return
		}
		for _, file := range s.Files {
			if !fs.ValidPath(file.Path) {
				t.Errorf("the table has the file %q", file.Path)
			}
		}
	})
}
