package dataset

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/record"
)

// testKeys returns the keys of the test set of a table with the columns x, y and group.
func testKeys(t *testing.T, rows []string, group string, version int) []record.Key {
	t.Helper()
	dir, spec := t.TempDir(), newCSV()
	spec.Path, spec.Target, spec.TestSplit, spec.SplitByGroup = filepath.Join(dir, "t.csv"), "y", 0.25, group
	if err := os.WriteFile(spec.Path, []byte("x,y,group\n"+strings.Join(rows, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	train, test, err := Open(t.Context(), spec, Env{CacheDir: dir, Numerics: version})
	if err != nil {
		t.Fatal(err)
	}
	defer Close(train, test)
	list, err := KeysOf(t.Context(), test)
	if err != nil {
		t.Fatal(err)
	}
	return list.Keys
}

func TestEditsLeaveOtherRecordsInTheirSplit(t *testing.T) {
	t.Parallel()
	const seed = 1
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var rows, edited []string
	for i := range 400 { // each pair of rows has equal inputs
		rows = append(rows, fmt.Sprintf("%d.5,%d,%d", i/2, random.IntN(2), i/4))
		edited = append(edited, fmt.Sprintf(" %d.50,%d,%d", i/2+2, random.IntN(2), i/4+1))
	}
	random.Shuffle(len(edited), func(i, j int) { edited[i], edited[j] = edited[j], edited[i] })
	for _, group := range []string{"", "group"} {
		for version, stable := range map[int]bool{5: false, 6: true} {
			before, after := testKeys(t, rows, group, version), testKeys(t, edited, group, version)
			moved := slices.DeleteFunc(after, func(k record.Key) bool { return slices.Contains(before, k) })
			if len(before) != 100 || (len(moved) <= 8) != stable {
				t.Errorf("numerics %d, groups %q: after 4 rows were replaced, %d of %d test rows are others", version, group, len(moved), len(before))
			}
		}
	}
}
