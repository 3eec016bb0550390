package draft

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/files"
)

func TestRewritingAJobLeavesTheCacheOfDVCUnchanged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	job, object := filepath.Join(dir, "job.yaml"), filepath.Join(dir, ".dvc", "cache", "5e", strings.Repeat("5e", 15))
	if err := files.Create(object, []byte("old")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(object, job); err != nil || !files.IsLink(job) {
		t.Skip("no symbolic links: ", err)
	}
	if err := rewriteJob(job, "old", "new"); err != nil {
		t.Fatal(err)
	}
	written, errJob := os.ReadFile(job)
	kept, errObject := os.ReadFile(object)
	if string(written) != "new" || string(kept) != "old" {
		t.Errorf("the job is %q, and the object is %q: %v", written, kept, errors.Join(errJob, errObject))
	}
}
