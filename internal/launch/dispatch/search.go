package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// Search runs a search on other machines, or attaches to it if they already have it. Otherwise it is like tuner.Run, but the error is
// runner.ErrLeft if the search was stopped. Workers, Threads and the gossip address bind apply to each machine.
func Search(ctx context.Context, cfg tuner.Config, bind string, o Options, r runner.Reporter) (_ []tune.Result, err error) {
	loading, cancel := untilClosed(ctx, o.Stop)
	defer cancel()
	source, err := openSearch(loading, cfg, r.Log())
	if err != nil {
		return nil, err
	}
	defer func() {
		source.close()
		err = errors.Join(err, files.RemoveAll(string(source.dir)))
	}()
	s := newSite(ctx, o, r)
	defer s.close()
	rec, err := s.reconcileSearch(ctx, source)
	if err != nil {
		return nil, err
	}
	inv, err := cfg.Dir.Inventory()
	if err != nil {
		return nil, err
	}
	if inv.Complete(cfg.Search) {
		return inv.Results, s.collect(ctx, rundir.Dir(cfg.Dir), rec)
	}
	if err := source.load(loading); err != nil {
		return nil, err
	}
	if rec == nil {
		rec = newRecord(rundir.Dir(cfg.Dir))
		rec.Kind, rec.Invitation = host.SearchKind, agent.Invite(source.task)
		rec.KeepBase = run.HasPublicBase(loading, source.task)
		if rec.Spec, err = json.Marshal(source.spec); err != nil {
			return nil, err
		}
	}
	if err := rec.bindTable(source.local); err != nil {
		return nil, err
	}
	c, err := s.client(rundir.Dir(cfg.Dir), rec)
	if err != nil {
		return nil, err
	}
	return c.search(ctx, source, bind)
}

// SearchManifests is like [Manifests], for [Search].
func SearchManifests(ctx context.Context, cfg tuner.Config, k Kubernetes) ([]byte, error) {
	source, err := openSearch(ctx, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer source.close()
	return printedManifests(ctx, rundir.Dir(cfg.Dir), k, source.plan())
}

// reconcileSearch is like reconcileRecord. The directory was opened for the search, so its file can only have changed in what keeps the
// trials the same, such as their number.
func (s *site) reconcileSearch(ctx context.Context, source *searchSource) (*record, error) {
	dir := rundir.Dir(source.cfg.Dir)
	rec, err := ownRecord(dir, s.Hosts)
	if rec == nil {
		return nil, err
	}
	var spec tuner.Spec
	switch {
	case rec.Kind != host.SearchKind || json.Unmarshal(rec.Spec, &spec) != nil || rec.Invitation.Run != source.task.Trajectory:
		return nil, run.Invalid("the machines of %s have other work, or other initial weights; choose another directory with --dir. "+
			"To stop and fetch their work:\n  %s", dir, stopCommand(dir))
	case !spec.Equal(source.spec):
		s.log.Info("the search file has changed; the search is stopped and fetched first, and then continues")
		return nil, s.collectToExtend(ctx, dir, rec)
	case rec.Stopping:
		return s.completeStop(ctx, dir, rec)
	}
	return rec, nil
}

// search launches a search, and returns the results that were fetched.
func (c *client) search(ctx context.Context, source *searchSource, bind string) ([]tune.Result, error) {
	cfg, fetched := source.cfg, c.results.(*searchResults)
	fetched.search, fetched.ended = cfg.Search, cfg.Ended // this search knows which models fit the data
	p := source.plan()
	p.settings = host.Settings{Bind: bind, Workers: cfg.Workers, Threads: cfg.Threads}
	if k := c.Kubernetes; k != nil {
		p.settings.Workers, p.settings.Threads = source.divide(k.CPUs)
	}
	p.report = (&searchDisplay{c, cfg.Progress, map[string]time.Time{}, map[string]string{}}).report
	err := c.launch(ctx, p)
	if err == nil && !fetched.local().Final {
		err = runner.ErrLeft
	}
	return fetched.newest.Load().Results, err
}

// A searchDisplay shows what the machines of a search are doing.
type searchDisplay struct {
	*client
	progress func(ended int, running string) // as in tuner.Config
	alone    map[string]time.Time            // by node: since when it has not met any of the other machines that run
	running  map[string]string               // by node: the progress of its trials
}

// meetLimit is how long a machine may take to find the others before the user is warned.
const meetLimit = 20 * time.Second

// report implements plan.report.
func (d *searchDisplay) report(node string, r *host.Report, _ bool) {
	others := d.filter(func(m *machine) bool { return m.Node != node && m.report.Phase == host.Running })
	if r.Phase != host.Running || r.Found || len(others) == 0 || d.alone[node].IsZero() {
		d.alone[node] = time.Now()
	}
	if text := node + " reaches no other machine, so it repeats their trials; open all ports between them"; time.Since(d.alone[node]) > meetLimit && !d.said[text] {
		d.said[text] = true
		d.log.Warn(text)
	}
	maps.DeleteFunc(d.running, func(node, _ string) bool {
		return !slices.ContainsFunc(others, func(m *machine) bool { return m.Node == node })
	})
	p := r.Progress
	r.Progress = nil // it counts trials, not steps
	if p == nil || r.Phase != host.Running || d.progress == nil {
		return
	}
	if p.Doing != "" {
		d.running[node] = p.Doing
		if age := ui.AgeText(p.AgeDuration()); age != "" {
			d.running[node] += " (" + age + ")"
		}
	}
	d.progress(int(d.results.local().Step), strings.Join(slices.Sorted(maps.Values(d.running)), ", "))
}
