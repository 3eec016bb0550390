package locate

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/rundir"
)

// save writes a checkpoint of a job, which has as many steps as epochs, and returns its path.
func save(t *testing.T, dir rundir.Dir, seed, epochs int, step uint64) string {
	store, err := checkpoint.Open(checkpoint.OS(), dir.Checkpoints())
	if err != nil {
		t.Fatal(err)
	}
	saved, err := store.Save(&checkpoint.Snapshot{
		Trajectory: [32]byte{byte(seed), byte(epochs)}, Transition: step, Step: step,
		Meta: []byte("{}"), Job: fmt.Appendf(nil, `{"epochs":%d,"seed":%d}`, epochs, seed),
	})
	if err != nil {
		t.Fatal(err)
	}
	return saved.Path
}

// writtenLast gives a checkpoint, and the directory of its run, a later time than all other files.
func writtenLast(t *testing.T, path string, hours time.Duration) {
	at := time.Now().Add(hours * time.Hour)
	for _, p := range []string{path, filepath.Dir(path)} {
		if err := os.Chtimes(p, at, at); err != nil {
			t.Fatal(err)
		}
	}
}

// A copy of a directory writes its files in any order.
func TestFileTimesDoNotDecideWhichRunIsNewer(t *testing.T) {
	t.Chdir(t.TempDir())
	top := rundir.ForJob("job")
	box, other := top.Node("box"), top.Node("other")
	paths := []string{
		save(t, top, 1, 2, 1), save(t, top, 1, 2, 2), save(t, top, 1, 3, 3),
		save(t, box, 1, 6, 5), save(t, box, 1, 6, 6), save(t, other, 1, 6, 4),
	}
	for i, last := range paths {
		writtenLast(t, last, time.Duration(i+1))
		if p, err := ProgressOf(top); err != nil || p.Step != 3 {
			t.Errorf("after %s: the run is at step %d (%v)", last, p.Step, err)
		}
		want := fmt.Sprintf("at step 3. The one in %s is newer, at step 6", box)
		if got := OtherRuns(string(top)); !strings.HasPrefix(got, "warning: ") || !strings.Contains(got, want) {
			t.Errorf("after %s: got the remark %q", last, got)
		}
		if dir, path := NewestRun(); dir != box || path != filepath.Dir(paths[4]) {
			t.Errorf("after %s: the newest run is %s in %s", last, path, dir)
		}
		if got := runsBelow(top)[0].dir; got != box {
			t.Errorf("after %s: %s is suggested", last, got)
		}
	}

	// The steps of different jobs say nothing about which the user means.
	unrelated := save(t, other, 2, 6, 1)
	writtenLast(t, unrelated, 100)
	if _, path := NewestRun(); path != filepath.Dir(unrelated) {
		t.Errorf("the newest run is %s, want that of %s", path, unrelated)
	}
}
