package runner

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// No checkpoint can be written while their directory is a link to nothing.
func TestAnAttendedNodeWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	for _, attended := range []bool{false, true} {
		dir, disk := t.TempDir(), filepath.Join(t.TempDir(), "disk")
		if err := os.Symlink(disk, rundir.Dir(dir).Checkpoints()); err != nil {
			t.Skip("needs symbolic links: ", err)
		}
		j, err := job.Parse("job.yaml", []byte(smallJob))
		check(t, err)
		request := Request{Job: j, Options: Options{Name: "host", Dir: dir, NoCurves: true, AwaitsDisk: attended}}
		request.Threads = 1
		out := &recorder{log: slog.New(ui.Handler{Func: func(r slog.Record) {
			if strings.Contains(r.Message, "step 2 is only in memory") {
				check(t, os.Mkdir(disk, 0o700))
			}
		}})}
		r, err := Run(t.Context(), request, out)
		r.Close(t.Context())
		saved := err == nil && r.Finished && r.ModelSHA256 != "" && files.Exists(r.Checkpoint)
		if saved != attended || errors.As(err, new(*replica.UnsavedError)) == attended {
			t.Errorf("attended: %t; got the checkpoint %q and the error %v", attended, r.Checkpoint, err)
		}
	}
}
