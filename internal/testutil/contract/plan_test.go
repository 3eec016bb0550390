package contract

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// This file has the rules for the way from files to a first job and its run.

// prepare returns the job for the files at a path, and opens its data as its run does.
func (c *contract) prepare(r draft.Request, dir, path string) (text string, t *task.Task) {
	c.Helper()
	text = strings.ReplaceAll(c.get("job"), "$dir", filepath.ToSlash(dir))
	if text == "" {
		var err error
		text, err = r.ForFiles(c.Context(), filepath.Join(dir, path))
		check(c.T, err)
	}
	j, err := job.Parse("a.yaml", []byte(text))
	check(c.T, err)
	train, test, err := task.OpenData(c.Context(), j, r.Env)
	check(c.T, err)
	c.closeLater(train, test)
	t, err = task.New(j, train, test)
	check(c.T, err)
	return text, t
}

// withValidationSet writes the usual records to the folder train, and some number of records to the folder validation.
func (c *contract) withValidationSet(records int) (dir string) {
	dir = c.TempDir()
	for split, v := range map[string]variant{"train": {}, "validation": {added: records - inputs}} {
		files := c.write(c.T, v)
		if info, err := os.Stat(filepath.Join(files, c.get("path"))); err == nil && info.IsDir() {
			files = filepath.Join(files, c.get("path"))
		}
		check(c.T, os.Rename(files, filepath.Join(dir, split)))
	}
	return dir
}

func (c *contract) aValidationSetDoesNotChangeThePlan() {
	var plans [][]byte
	for _, records := range []int{10, 3 * inputs} {
		text, t := c.prepare(c.request(), c.withValidationSet(records), "")
		if held := dataset.HeldOut(t.AllData); held == 0 || held > records {
			c.Fatalf("%d records give %d validation samples:\n%s", records, held, text)
		}
		j, err := job.Parse("a.yaml", []byte(text))
		check(c.T, err)
		// The lengths of texts must also suit the validation set, and a small one can't choose an epoch.
		j.Data, j.EarlyStopping = &dataset.MNIST{}, nil
		plans = append(plans, j.Canonical())
	}
	if diff := job.Diff(plans[0], plans[1]); diff != nil {
		c.Errorf("the jobs differ with a small validation set (here) and a large one (there): %q", diff)
	}
}

func (c *contract) dataIsDecodedOnce() {
	for _, search := range []bool{false, true} {
		r := c.request()
		r.Env.CacheDir, r.Tested = c.TempDir(), search
		_, t := c.prepare(r, c.plain.dir, c.get("path"))
		canSpareTestSet := fieldOf(c.plain.spec, "test_split").IsValid() && c.plain.train.Len() >= inputs/2
		if search && canSpareTestSet && t.Test == nil {
			c.Error("the search has no test set")
		}
		copies, err := filepath.Glob(filepath.Join(r.Env.CacheDir, "decoded", c.kind+"-*"))
		check(c.T, err)
		if len(copies) > 1 {
			c.Errorf("the cache has %d copies (for a search: %v)", len(copies), search)
		}
	}
}

// readingIsAnnounced checks that a caller can show the elapsed time of all work, beginning with the detection.
func (c *contract) readingIsAnnounced() {
	var readers int
	var outermost []string
	r := c.request()
	r.Env.CacheDir = c.TempDir()
	r.Env.Progress = func(p dataset.Progress) {
		switch {
		case p.Doing != "reading" && readers == 0:
			c.Errorf("%s was not announced", p.Doing)
		case p.Doing != "reading":
		case p.Done == p.Total:
			readers--
		default:
			if readers++; readers == 1 {
				outermost = append(outermost, p.File)
			}
		}
	}
	c.prepare(r, c.plain.dir, c.get("path"))
	want := []string{c.kind}
	if c.get("job") == "" {
		want = []string{filepath.Join(c.plain.dir, c.get("path")), c.kind}
	}
	if got := slices.Compact(outermost); readers != 0 || !slices.Equal(got, want) {
		c.Errorf("got %q with %d still being read, want %q", got, readers, want)
	}
}
