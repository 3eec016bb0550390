package rundir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// create writes files with slashes in their paths. A file is newer than those before it, and its text follows a "=".
func create(t *testing.T, paths ...string) {
	t.Helper()
	for i, entry := range paths {
		path, text, _ := strings.Cut(entry, "=")
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Unix(int64(1e9+60*i), 0)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDefaultDirectories(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	search := func(name, file string) func() string {
		hasFile := func(s Search) bool { _, err := os.Stat(s.File()); return err == nil }
		return func() string { return string(ForSearch(name, file, hasFile)) }
	}
	train := func(file string) func() string { return func() string { return string(ForJobFile(file)) } }
	launch := func() string { return string(ForLaunch("mnist", noon)) }
	for _, c := range []struct {
		about    string
		existing []string
		dir      func() string
		want     string
	}{
		{"train", nil, train("jobs/houses.v2.yaml"), "runs/houses.v2"},
		{"train, begun by an earlier release", []string{"runs/houses/job-file=/a/houses.v2.yaml\n"}, train("houses.v2.yaml"), "runs/houses"},
		{"train, beside the run of another file", []string{"runs/houses/job-file=/a/houses.yaml\n"}, train("houses.v2.yaml"), "runs/houses.v2"},
		{"train, with both directories", []string{"runs/houses/job-file=/a/houses.v2.yaml\n", "runs/houses.v2/x"}, train("houses.v2.yaml"), "runs/houses.v2"},
		{"run", nil, func() string { return string(ForJob("mnist").Node("host")) }, "runs/mnist/host"},
		{"a task of an array", nil, func() string { return string(ForJob("mnist").ForArrayTask("7")) }, "runs/mnist_7"},
		{"launch", nil, launch, "runs/mnist-20260102-120000"},
		{"launch, twice in a second", []string{"runs/mnist-20260102-120000/x"}, launch, "runs/mnist-20260102-120000-2"},
		{"join", nil, func() string { return string(Joins(Parent).Run("mnist", [32]byte{0xab, 1, 2, 3, 4})) }, "runs/mnist-ab010203"},
		{"the record of join", nil, func() string { return Joins(Parent).Record("[fd00::5]:7947") }, "runs/joined-%5Bfd00%3A%3A5%5D%3A7947.json"},
		{"tune", []string{"runs/job-tune/search.yaml"}, search("wide", "s.yaml"), "runs/wide-tune"},
		{"tune without a name", nil, search("", "s.v2.yaml"), "runs/s.v2-tune"},
		{"tune, begun by an earlier release", []string{"runs/s-tune/search.yaml"}, search("", "s.v2.yaml"), "runs/s-tune"},
		{"tune, begun by the first release", []string{"runs/job-tune/search.yaml"}, search("", "s.yaml"), "runs/job-tune"},
		{"a fork", []string{"runs/a-fork/x"}, func() string { return Dir("runs/a/").Beside("-fork") }, "runs/a-fork-2"},
		{"the next job", []string{"a-2.yaml", "runs/a-3/x"}, func() string { return NextJobFile("jobs/a.yaml") }, "a-4.yaml"},
	} {
		t.Run(c.about, func(t *testing.T) {
			t.Chdir(t.TempDir())
			create(t, c.existing...)
			if got := filepath.ToSlash(c.dir()); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestNamesOfData(t *testing.T) {
	for path, want := range map[string][2]string{ // now, and in earlier releases
		"a/houses.csv":     {"houses", "houses"},
		"reviews.tar.gz":   {"reviews", "reviews"},
		"chats.v2.jsonl":   {"chats.v2", "chats"},
		"my data (1).xlsx": {"my-data-1", "my-data-1"},
		"Häuser.csv":       {"Häuser", "H-user"},
	} {
		if got := [2]string{Name(path), FormerName(path)}; got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	long := strings.Repeat("a", 70)
	for _, pair := range [][2]string{{"!.csv", "?.csv"}, {long + "1.csv", long + "2.csv"}} {
		if a, b := Name(pair[0]), Name(pair[1]); a == b || len(a) > 64 {
			t.Errorf("%q have the names %s and %s", pair, a, b)
		}
	}
}

func TestTheNewestRun(t *testing.T) {
	t.Chdir(t.TempDir())
	if run, path := NewestCheckpoints(); run != "" || path != "" || NewestRunning() != "" {
		t.Errorf("an empty directory has the run %s in %s", run, path)
	}
	create(t, "runs/a/checkpoints/f1", "runs/b/host/checkpoints/f2", "runs/b/host/nodes.json", "runs/a/nodes.json")
	if run, path := NewestCheckpoints(); run != ForJob("b").Node("host") || filepath.ToSlash(path) != "runs/b/host/checkpoints/f2" {
		t.Errorf("the newest checkpoints are %s of %s", path, run)
	}
	if got := NewestRunning(); got != ForJob("a") {
		t.Errorf("the newest running is %s", got)
	}
}

func TestACheckpointFindsItsJob(t *testing.T) {
	t.Chdir(t.TempDir())
	create(t, "job.yaml=epochs: 1", "run/x", "tune/search.yaml", "tune/trials/003/job.yaml")
	if err := Dir("run").RememberJob("job.yaml"); err != nil {
		t.Fatal(err)
	}
	for checkpoint, want := range map[string][]string{
		"run/checkpoints/f/1":             {"job-as-started.yaml", "job.yaml"},
		"run":                             {"job-as-started.yaml", "job.yaml"},
		"run/a/checkpoints/f/1":           nil,
		"tune/trials/003/checkpoints/f/1": {"job.yaml"},
		"":                                nil,
	} {
		var got []string
		for _, file := range Of(filepath.FromSlash(checkpoint)).JobFiles() {
			got = append(got, filepath.Base(file))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", checkpoint, got, want)
		}
	}
}
