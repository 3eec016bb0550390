package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestThePageHasAPlaceForEachTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/results.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, each := range tables {
		if _, err := replaceTable(string(page), each.name, table{{"a"}, {"b"}}); err != nil {
			t.Error(err)
		}
	}
}

func TestStoredOutputIsNotMeasuredAgain(t *testing.T) {
	t.Setenv("PATH", "") // running a benchmark fails
	r := &runner{ctx: t.Context(), dir: t.TempDir()}
	page := filepath.Join(r.dir, "page.md")
	for path, text := range map[string]string{
		page:                                  "above\n<!-- table two-nodes -->\nold\n<!-- end -->\nbelow\n",
		filepath.Join(r.dir, "two-nodes.txt"): "Speed\n\n| link | MLP |\n|---|--:|\n| slow | 1.2 |\n\n| other |\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.write(page, "two-nodes|threads"); err == nil || !strings.Contains(err.Error(), "table threads") {
		t.Errorf("got %v, want the error of the table that is not stored", err)
	}
	want := "above\n<!-- table two-nodes -->\n| link | MLP |\n|---|--:|\n| slow | 1.2 |\n\n<!-- end -->\nbelow\n"
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("the page is %q (%v), want %q", got, err, want)
	}
}
