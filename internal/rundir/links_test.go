package rundir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/files"
)

func TestARunUsesItsCopyOfTheJobIfThePathOfTheOriginalIsTooLong(t *testing.T) {
	t.Parallel()
	d := Dir(t.TempDir())
	for name, size := range map[string]int{JobPointerName: maxPaths + 1, jobCopyName: 1} {
		if err := os.WriteFile(d.path(name), []byte(strings.Repeat("x", size)), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	if d.StartedBy() != "" || d.JobFile() != d.path(jobCopyName) {
		t.Errorf("started by %.20q, with the job %.80q", d.StartedBy(), d.JobFile())
	}
}

func TestOnlyTheCheckpointsMayLieOutsideARun(t *testing.T) {
	t.Parallel()
	const run = "0123456789abcdef"
	for _, c := range []struct{ link, target, refusal string }{
		{"checkpoints", "moved", ""},
		{"checkpoints", "empty", ""},
		{"checkpoints", "unmounted", ""},
		{"node-1/checkpoints", "run/checkpoints", ""},
		{"logs", "run/own", ""},
		{"photos", "home", ""}, // the user's, as with --dir .
		{"train", "home", ""},
		{"checkpoints/best", "home", ""},
		{"checkpoints", "home", "has other files and no checkpoints"},
		{"checkpoints", "other/checkpoints", "belongs to another run"},
		{"checkpoints", "unpacked/checkpoints", "belongs to another run"},
		{"checkpoints", "linked/checkpoints", "belongs to another run"},
		{"checkpoints/" + run, "moved/" + run, "leads out"},
		{"checkpoints/" + run + "/000000000001", "home", "leads out"},
		{"logs", "home", "leads out"},
		{".nodes", "home", "leads out"},
		{"node-2", "other", "leads out"},
		{"node-1/cached-blocks/rows", "home", "leads out"},
		{"trials/007", "other", "leads out"},
		{"trials/007/node-1/logs", "home", "leads out"},
	} {
		dir := t.TempDir()
		made := strings.Fields("empty/lost+found home/letters run/own other/.lock other/checkpoints/" + run)
		made = append(made, "empty/.DS_Store", "unpacked/job-file", "unpacked/checkpoints/"+run, "linked/.lock")
		made = append(made, "moved/"+run, filepath.Dir("run/"+c.link))
		if strings.HasPrefix(c.target, "run/") {
			made = append(made, c.target)
		}
		for _, name := range made {
			if err := os.MkdirAll(filepath.Join(dir, name), 0o777); err != nil {
				t.Fatal(err)
			}
		}
		link := filepath.Join(dir, "run", c.link)
		if err := os.Symlink(filepath.Join(dir, c.target), link); err != nil || !files.IsLink(link) {
			t.Skip("no symbolic links: ", err)
		}
		if err := os.Symlink("../moved", filepath.Join(dir, "linked", CheckpointsName)); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second time, the run has a lock file
			lock, err := Acquire(filepath.Join(dir, "run"), "a test")
			if err == nil {
				err = lock.Release()
			}
			refused := files.IsRefusal(err) && strings.Contains(err.Error(), c.refusal)
			if c.refusal == "" && err != nil || c.refusal != "" && !refused {
				t.Errorf("%s -> %s: got %v, want %q", c.link, c.target, err, c.refusal)
			}
		}
	}
}

func TestARunThatIsUnpackedInAnotherCannotUseItsCheckpoints(t *testing.T) {
	t.Parallel()
	mine := t.TempDir()
	for _, name := range []string{LockName, CheckpointsName, "sent"} {
		if err := os.Mkdir(filepath.Join(mine, name), 0o777); err != nil {
			t.Fatal(err)
		}
	}
	sent := Dir(filepath.Join(mine, "sent"))
	if err := os.Symlink(Dir(mine).Checkpoints(), sent.Checkpoints()); err != nil || !files.IsLink(sent.Checkpoints()) {
		t.Skip("no symbolic links: ", err)
	}
	if err := sent.CheckCheckpoints(); !files.IsRefusal(err) {
		t.Errorf("got %v, want a refusal", err)
	}
}
