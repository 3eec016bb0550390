package journal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/rundir"
)

func TestATailReadsWhatIsAppendedLikeTheWholeFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lines := writeJournal(t, dir, 5, 4)
	lines[3] = append(lines[3][:20:20], '\n') // a process was killed here, and the next one begins
	lines = append(lines[:4], lines[6:]...)
	lines[8] = bytes.Replace(lines[8], []byte("a1"), []byte("a2"), 1)
	lines[8] = append(lines[8], '\n')
	text, want := bytes.Join(lines, nil), reread(t, dir, lines)
	for _, step := range []int{1, 97, 700} { // bytes that are written at a time
		path := filepath.Join(dir, fmt.Sprint(step))
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		tail, got := NewTail(path), []Record(nil)
		for part := range slices.Chunk(text, step) {
			if _, err := f.Write(part); err != nil {
				t.Fatal(err)
			}
			if err := tail.Next(func(r *Record) { got = append(got, *r) }); err != nil {
				t.Fatal(err)
			}
		}
		flaws := slices.Clone(tail.Flaws())
		for i := range flaws {
			flaws[i].Path = want.Path
		}
		if diff := cmp.Diff(want.Records, got) + cmp.Diff(want.Flaws, flaws); diff != "" || tail.Torn() != len(want.Torn) {
			t.Errorf("%d bytes at a time: %d torn lines, want %d; records and flaws: -want +got:\n%s", step, tail.Torn(), len(want.Torn), diff)
		}
	}
}

func TestATailNoticesAnotherFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeJournal(t, dir, 5)
	tail := NewTail(filepath.Join(dir, rundir.JournalName))
	ignore := func(*Record) {}
	if err := tail.Next(ignore); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(dir, rundir.JournalName), 10); err != nil {
		t.Fatal(err)
	}
	if err := tail.Next(ignore); !errors.Is(err, ErrReplaced) {
		t.Error(err)
	}
}
