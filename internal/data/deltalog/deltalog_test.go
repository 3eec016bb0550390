package deltalog

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
)

// The tests of package source read the logs and checkpoints of real writers.

// replay reads a log whose first commit creates a table.
func replay(t *testing.T, commits ...string) (*Snapshot, error) {
	const create = `{"protocol": {"minReaderVersion": 1}} {"metaData": {}}`
	files := map[string]string{}
	for version, commit := range append([]string{create}, commits...) {
		files[fmt.Sprintf("%020d.json", version)] = commit
	}
	return Read(t.Context(), slices.Collect(maps.Keys(files)), func(name string) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader(files[name])), nil
	})
}

func TestAFileIsIdentifiedByItsPathAndItsDeletionVector(t *testing.T) {
	const (
		whole  = `{"path": "a"}}`
		partly = `{"path": "a", "deletionVector": {"storageType": "u", "pathOrInlineDv": "v"}}}`
		add    = `{"add": `
		remove = `{"remove": `
	)
	deleted, err := replay(t, add+whole, add+partly+remove+whole)
	if err != nil || len(deleted.Files) != 1 || !errors.Is(deleted.Files[0].Check(), ErrUnsupported) {
		t.Errorf("with deleted rows: %+v, %v", deleted, err)
	}
	restored, err := replay(t, add+whole, add+partly+remove+whole, add+whole+remove+partly)
	if err != nil || len(restored.Files) != 1 || restored.Files[0].Check() != nil || restored.Version != 3 {
		t.Errorf("after the rows were restored: %+v, %v", restored, err)
	}
}

func TestALogThatCannotBeFollowedIsRejected(t *testing.T) {
	for commit, want := range map[string]string{
		`{"protocol": {"minReaderVersion": 4}}`:                      "version 4",
		`{"protocol": {"readerFeatures": ["catalogManaged"]}}`:       "catalogManaged",
		`{"metaData": {"schemaString": "{\"type\": \"variant\"}"}}`:  "variant",
		`{"add": {"path": "s3://bucket/other/a.parquet"}}`:           "outside",
		`{"add": {"path": "%2E%2E/a.parquet"}}`:                      "outside",
		`{"add": {"path": "a.parquet"}} {"remove": {"path": "a.parq`: "01.json: unexpected EOF",
	} {
		if _, err := replay(t, commit); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", commit, err, want)
		}
	}
}
