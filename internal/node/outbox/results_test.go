package outbox

import (
	"bytes"
	"os"
	"slices"
	"testing"
)

func TestResultsStayUntilTheyAreDropped(t *testing.T) {
	t.Parallel()
	results := ResultsIn(t.TempDir())
	var names []string
	for _, version := range []uint64{9, 10, 11, 11} { // two nodes write the last one
		content := []byte{byte(version)}
		names = append(names, ResultsName(version, content))
		if err := results.Put(names[len(names)-1], bytes.NewReader(content)); err != nil {
			t.Fatal(err)
		}
	}
	if err := results.DropThrough(names[1]); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(string(results))
	if err != nil || len(entries) != 1 {
		t.Fatalf("the directory has %v (%v), want only %s", entries, err, names[2])
	}
	path, err := results.Path(names[2])
	if err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(path); err != nil || !slices.Equal(content, []byte{11}) {
		t.Errorf("the last file has %v (%v)", content, err)
	}
}

func TestANameOfResultsCannotLeaveTheirDirectory(t *testing.T) {
	t.Parallel()
	if err := ResultsIn(t.TempDir()).Put("../"+ResultsName(1, nil), bytes.NewReader(nil)); err == nil {
		t.Error("the name is accepted")
	}
}
