package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/tune"
)

// searchResults implements results for a search: the results of its trials, and the checkpoints of the best and of the unfinished ones.
// These are spread over all machines.
type searchResults struct {
	dir    tuner.Dir
	search *tune.Search
	ended  func(tuner.Ended) // receives each trial whose result arrives
	log    *slog.Logger

	mu     sync.Mutex // held by refresh
	newest atomic.Pointer[searchState]
}

// searchState is what the directory had after the last copy.
type searchState struct {
	*tuner.Inventory
	steer.Local
}

func openSearchResults(dir rundir.Dir, rec *record, log *slog.Logger) (_ results, err error) {
	r := &searchResults{dir: tuner.Dir(dir), ended: func(tuner.Ended) {}, log: log}
	if r.search, err = host.RestoreSearch(r.dir, rec.Spec); err != nil {
		return nil, err
	}
	r.newest.Store(&searchState{Inventory: &tuner.Inventory{}})
	return r, r.refresh()
}

// refresh reads the directory again.
func (r *searchResults) refresh() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.newest.Load()
	inv, err := r.dir.Inventory()
	if err != nil || maps.Equal(inv.Holdings, before.Holdings) {
		return err
	}
	for _, e := range inv.EndedSince(r.search, before.Inventory) {
		r.ended(e)
	}
	_, ended := inv.Holdings.Progress()
	r.newest.Store(&searchState{inv, steer.Local{Step: ended, Final: inv.Complete(r.search)}})
	return nil
}

func (r *searchResults) local() steer.Local { return r.newest.Load().Local }

func (r *searchResults) has(s host.Saved) bool {
	var theirs tuner.Holdings
	return s.Newest == 0 || json.Unmarshal(s.Detail, &theirs) == nil && r.newest.Load().Has(r.search, theirs)
}

func (r *searchResults) copyFrom(from host.Peer, show func(host.Transfer)) host.TrialCopy {
	inputs := rundir.Search(r.dir).Inputs()
	return host.TrialCopy{From: from, To: r.dir, Search: r.search, Inputs: inputs, Show: show, Log: r.log}
}

// fetch copies what a machine has reported. A running search may replace that faster than it is copied, which is no error: the machine's
// next report then shows what is still missing.
func (r *searchResults) fetch(ctx context.Context, from host.Peer, saved host.Saved, show func(host.Transfer)) error {
	trials := r.copyFrom(from, show)
	for range 3 { // a better trial may replace the best model meanwhile
		if err := errors.Join(trials.All(ctx), r.refresh()); err != nil || r.has(saved) {
			return err
		}
	}
	now, err := trials.Holdings(ctx)
	if version, _ := now.Progress(); err == nil && version == saved.Newest {
		return errors.New("the copied trials differ from those that it has reported")
	}
	return err
}

// fetchLogs copies the results as they appear, which lets tune show, plot and view follow the search.
func (r *searchResults) fetchLogs(ctx context.Context, from host.Peer, _ rundir.Dir, last bool, show func(host.Transfer)) error {
	trials := r.copyFrom(from, show)
	if err := errors.Join(trials.Results(ctx), r.refresh()); err != nil || !last {
		return err
	}
	// The search is final once the models of the best trials are here, and fetch is then no longer called. The model
	// of the first trial may still be only on the peer.
	if r.local().Final {
		if err := errors.Join(trials.All(ctx), r.refresh()); err != nil {
			return err
		}
	}
	if err := trials.Logs(ctx); err != nil || !r.local().Final { // until then, a former best trial may be the only model here
		return err
	}
	if err := r.dir.Prune(r.search, r.newest.Load().Results); err != nil { // it only costs space
		r.log.Warn("cannot remove the checkpoints of the other trials", "error", err)
	}
	return nil
}

func (r *searchResults) fetchKept(ctx context.Context, from host.Peer, show func(host.Transfer)) error {
	return r.copyFrom(from, show).Kept(ctx)
}

// trialsText implements kind.text.
func trialsText(ended uint64) string { return "the results of " + ui.Plural(int(ended), "trial") }
