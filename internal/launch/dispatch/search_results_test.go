package dispatch

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// A remoteTrial is the first trial of a search on a machine. It begins with the checkpoints 10 and 20.
type remoteTrial struct {
	*testing.T
	dir     tuner.Dir
	store   *checkpoint.Store
	fetched *searchResults
}

func newRemoteTrial(t *testing.T) *remoteTrial {
	r := &remoteTrial{T: t, dir: tuner.Dir(t.TempDir())}
	const search = "data: mnist\nmodel: [{dense: {units: {min: 1, max: 9}}}]\nloss: mean_squared_error\n" +
		"tune: {trials: 2}\n"
	spec, err := json.Marshal(tuner.Spec{Text: []byte(search)})
	must(t, err)
	fetched, err := openSearchResults(rundir.Dir(t.TempDir()), &record{Spec: spec}, quiet)
	must(t, err)
	r.fetched = fetched.(*searchResults)
	r.store, err = checkpoint.Open(checkpoint.OS(), r.dir.Trial(0).Checkpoints())
	must(t, err)
	for _, version := range []uint64{10, 20} {
		_, err = r.store.Save(&checkpoint.Snapshot{Transition: version, Step: version, Meta: []byte("{}"), Job: []byte("{}")})
		must(t, err)
	}
	return r
}

// fetch fetches the search, and returns what the client then has of the trial. It calls meanwhile within each copy of a checkpoint.
func (r *remoteTrial) fetch(meanwhile func()) (tuner.Holding, error) {
	inv, err := r.dir.Inventory()
	must(r.T, err)
	var saved host.Saved
	saved.Newest, _ = inv.Holdings.Progress()
	saved.Detail, err = json.Marshal(inv.Holdings)
	must(r.T, err)
	peer := host.WithSums(func(_ context.Context, request pipe.Request) ([]byte, error) {
		if strings.HasSuffix(request.Name, "meta.json") {
			meanwhile()
		}
		return host.AnswerTrials(r.dir, request)
	})
	err = r.fetched.fetch(r.Context(), host.Peer(peer), saved, func(host.Transfer) {})
	return r.fetched.newest.Load().Holdings[0], err
}

func TestATrialMayEndWhileItIsFetched(t *testing.T) {
	t.Parallel()
	r := newRemoteTrial(t)
	_, err := r.fetch(func() {
		must(t, files.WriteJSON(r.dir.Trial(0).TrialResult(), tune.Failure(0, nil, "it diverged")))
		must(t, files.RemoveAll(r.store.Dir()))
	})
	if ended := r.fetched.local().Step; err != nil || ended != 1 {
		t.Errorf("got %d results and the error %v", ended, err)
	}
}

func TestTheNewestIntactCheckpointOfATrialIsFetched(t *testing.T) {
	t.Parallel()
	for corrupt, reported := range map[string]bool{"meta.json": true, checkpoint.ManifestName: false} {
		r := newRemoteTrial(t)
		must(t, os.Truncate(filepath.Join(r.store.Path([32]byte{}, 20), corrupt), 1))
		if got, err := r.fetch(func() {}); got.Version != 10 || (err != nil) != reported {
			t.Errorf("with a corrupt %s: got %+v and the error %v", corrupt, got, err)
		}
	}
}

func TestAFetchedCheckpointOfATrialIsNotReplaced(t *testing.T) {
	t.Parallel()
	r := newRemoteTrial(t)
	_, err := r.fetch(func() {})
	must(t, err)
	// The client's result has another model, so its checkpoint is not final, like one that is not hashed yet.
	result := tune.Result{Epochs: 1, Curve: []float64{1}, Model: "other"}
	must(t, files.WriteJSON(r.fetched.dir.Trial(0).TrialResult(), result))
	result.Model = checkpoint.Hash(r.store.Find([32]byte{}, 20).Manifest.ModelDigest()).String()
	must(t, files.WriteJSON(r.dir.Trial(0).TrialResult(), result))
	if got, err := r.fetch(func() { t.Error("the checkpoint is copied again") }); got.Version != 20 || err == nil {
		t.Errorf("got %+v and the error %v", got, err)
	}
}

// finishTrial gives a trial its final model and its result.
func finishTrial(t *testing.T, dir tuner.Dir, trial int, loss float64) {
	store, err := checkpoint.Open(checkpoint.OS(), dir.Trial(trial).Checkpoints())
	must(t, err)
	_, err = store.Save(&checkpoint.Snapshot{Transition: 30, Step: 30, Meta: []byte("{}"), Job: []byte("{}")})
	must(t, err)
	result := tune.Result{Trial: trial, Epochs: 1, Curve: []float64{loss}, Score: loss}
	result.Model = checkpoint.Hash(store.Find([32]byte{}, 30).Manifest.ModelDigest()).String()
	must(t, files.WriteJSON(dir.Trial(trial).TrialResult(), result))
}

// The client has the best model, so the result of the first trial makes the search final, and no fetch follows.
func TestTheModelOfAFirstTrialThatEndsLastArrivesWithTheLogs(t *testing.T) {
	t.Parallel()
	r := newRemoteTrial(t)
	finishTrial(t, r.fetched.dir, 1, 0.3)
	finishTrial(t, r.dir, 0, 0.7)
	peer := host.WithSums(func(_ context.Context, request pipe.Request) ([]byte, error) {
		return host.AnswerTrials(r.dir, request)
	})
	for _, last := range []bool{false, true} {
		must(t, r.fetched.fetchLogs(t.Context(), host.Peer(peer), "", last, func(host.Transfer) {}))
		if got := r.fetched.newest.Load(); !got.Final || got.Holdings[0].Final != last {
			t.Errorf("last copy: %t; got %+v, with the first trial %+v", last, got.Local, got.Holdings[0])
		}
	}
}
