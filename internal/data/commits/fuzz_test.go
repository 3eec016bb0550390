package commits

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// The tests of package source check which files these lists select.

// FuzzLists takes any text for each kind of list, and for the names in a stream's log.
func FuzzLists(f *testing.F) {
	f.Add("v1\n" + `{"path": "file:///t/a=1/x%20y.parquet", "action": "add"}`)
	f.Add(`{"added": ["part-0-tid-7-a"], "removed": ["b"]}`)
	f.Add(`{"entries": [{"url": "s3://b/t/0000_part_00"}]}`)
	f.Add("0\n1.compact\n2\n9223372036854775807")
	fuzz.Run(f, func(t *testing.T, text string) {
		lines := strings.Split(text, "\n")
		if needed, err := Batches(lines); err == nil && len(needed) > len(lines) {
			t.Errorf("the batches are %q", needed)
		}
		if paths, err := ReadBatch(strings.NewReader(text)); err == nil && len(paths) >= len(lines) {
			t.Errorf("the batch has %q", paths)
		}
		if urls, err := ReadManifest(strings.NewReader(text)); err != nil || slices.Contains(urls, "") {
			t.Errorf("the manifest has %q (%v)", urls, err)
		}
		all := NewTransactions([]string{Started + "7"})
		if all.Commit(strings.NewReader(text)) != nil && all.Include("part-0-tid-7-a") {
			t.Error("an invalid marker has committed a file")
		}
	})
}
