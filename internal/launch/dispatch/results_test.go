package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/rundir"
)

var quiet = slog.New(slog.DiscardHandler)

func TestTheNewestIntactCheckpointIsFetched(t *testing.T) {
	t.Parallel()
	remote, err := checkpoint.Open(checkpoint.OS(), t.TempDir())
	must(t, err)
	for _, version := range []uint64{10, 20, 30} {
		meta, err := json.Marshal(step.Meta{Transition: version, Step: version, Next: step.Update})
		must(t, err)
		_, err = remote.Save(&checkpoint.Snapshot{Transition: version, Step: version, Meta: meta, Job: []byte("{}")})
		must(t, err)
	}
	must(t, os.Truncate(filepath.Join(remote.Path([32]byte{}, 30), "meta.json"), 3))
	peer := func(_ context.Context, r pipe.Request) ([]byte, error) {
		_, name := pull.Of(r.Name)
		return pull.Answer(remote.Dir(), name, r.Offset, r.Length)
	}
	r, err := openRunResults(rundir.Dir(t.TempDir()), &record{Checkpoints: rundir.CheckpointsName}, quiet)
	must(t, err)
	newest := host.Saved{Newest: 30}
	err = r.fetch(t.Context(), peer, newest, func(host.Transfer) {})
	if !errors.As(err, new(*checkpoint.Damage)) || r.has(newest) || r.local() != (steer.Local{Version: 20, Step: 20}) {
		t.Errorf("got %+v and the error %v", r.local(), err)
	}
}
