package results

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/bench/cluster"
	"github.com/dlnode/dlnode/bench/internal/table"
)

func TestEachTableHasAPlaceInItsPage(t *testing.T) {
	some := table.New("a")
	some.Add("b")
	for _, each := range new(runner).tables() {
		page, err := os.ReadFile(filepath.Join("../../docs", each.page))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := replaceTable(string(page), each.name, some); err != nil {
			t.Error(err)
		}
	}
}

func TestAnAbridgedTableHasTheFirstRowOfEachName(t *testing.T) {
	full := pageTable{measure: func(context.Context) (*table.Table, error) {
		return &table.Table{Head: []string{"net", "threads"}, Rows: [][]string{{"a", "1"}, {"a", "2"}, {"b", "1"}}}, nil
	}}
	got, err := abridged(full, resultsPage).measure(t.Context())
	if err != nil || !strings.HasSuffix(got.String(), "--:|\n| a | 1 |\n| b | 1 |\n\n") {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestStoredResultsAreNotMeasuredAgain(t *testing.T) {
	r := &runner{dir: filepath.Join(t.TempDir(), "docs")}
	write := func(name string, text []byte, err error) {
		path := filepath.Join(r.dir, name)
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	stored, err := json.Marshal(cluster.Comparison{
		Speeds: 8, LocalStep: 4 * time.Millisecond, RoundEnd: 7 * time.Millisecond,
		Runs: []cluster.Run{{}, {Training: cluster.Times{One: 6 * time.Second, Cluster: time.Second}}},
	})
	for _, e := range examples {
		write(e.name+"-1gbit.json", stored, err)
		write(e.name+"-100mbit.json", stored, err)
	}
	write(nodesPage, []byte("above\n<!-- table efficiency -->\nold\n<!-- end -->\nbelow\n"), nil)

	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so no benchmark starts
	page := filepath.Join(r.dir, nodesPage)
	if err := r.write(ctx, r.dir, regexp.MustCompile("efficiency|recovery")); err == nil || !strings.Contains(err.Error(), "table recovery") {
		t.Errorf("got %v, want the error of the table that is not stored", err)
	}
	const want = `above
<!-- table efficiency -->
| example, steps | 1 Gbit/s: local step | end of a round | efficiency | 100 Mbit/s, 10 ms: end of a round | efficiency |
|---|--:|--:|--:|--:|--:|
| mnist-cnn, 2532 | 4.0 ms | 7.0 ms | **75 %** | 7.0 ms | **75 %** |
| imdb-lstm, 1256 | 4.0 ms | 7.0 ms | **75 %** | 7.0 ms | **75 %** |
| cats-vs-dogs, 2000 | 4.0 ms | 7.0 ms | **75 %** | 7.0 ms | **75 %** |

<!-- end -->
below
`
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("the page is\n%s\n(%v), want\n%s", got, err, want)
	}
}
