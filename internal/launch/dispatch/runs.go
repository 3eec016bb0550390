package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train/report"
)

// A Run is a run that was found on hosts or in a namespace.
type Run struct {
	ID       string    `json:"id"`    // "" if it is unknown
	Name     string    `json:"name"`  // of its run directory, or of its StatefulSet
	Owner    string    `json:"owner"` // "" for a run of an early release
	Started  time.Time `json:"started,omitzero"`
	State    string    `json:"state"`         // a phase of its nodes, idle or unknown
	Step     uint64    `json:"step"`          // of the newest checkpoint that was found
	Has      string    `json:"has,omitempty"` // as in report.MachineStatus
	Machines []string  `json:"machines"`
	CPUs     float64   `json:"cpus,omitempty"` // that its pods reserve

	entries []host.Entry
	pods    *Pods
	silent  []string // the hosts that were asked for the run, and have not answered
}

// states has the values of Run.State. A run has the last value that applies to any of its nodes.
var states = []string{"unknown", "idle", "failed", "stopped", "running", "scoring", "finished"}

func (r *Run) add(machine string, e host.Entry) {
	l := e.Orders.Label
	r.ID, r.Name, r.Owner, r.Started = e.Orders.ID, cmp.Or(l.Name, r.Name), l.Owner, cmp.Or(l.Started, r.Started)
	r.Step, r.Machines, r.entries = max(r.Step, e.Step), appendNew(r.Machines, machine), append(r.entries, e)
	if k, known := kinds[e.Orders.Kind]; known && r.Step > 0 {
		r.Has = k.text(r.Step)
	}
	if state := cmp.Or(string(e.Phase), "idle"); slices.Index(states, state) > slices.Index(states, r.State) {
		r.State = state
	}
}

// List returns the runs on the hosts of the options, or in kubectl's current namespace. If some hosts do not answer, it
// returns both the runs of the other hosts and an error.
func List(ctx context.Context, o Options, r runner.Reporter) ([]*Run, error) {
	defer r.Close() // the caller prints the result
	s := newSite(ctx, o, r)
	defer s.close()
	return s.runs(ctx)
}

func (s *site) runs(ctx context.Context) (all []*Run, err error) {
	if s.Kubernetes != nil {
		return s.runsInNamespace(ctx)
	}
	entries, silent, err := s.entries(ctx, nil, s.Hosts)
	for i, name := range s.Hosts {
		for _, e := range entries[i] {
			j := slices.IndexFunc(all, func(r *Run) bool { return r.ID == e.Orders.ID })
			if j < 0 {
				j, all = len(all), append(all, &Run{silent: silent})
			}
			all[j].add(name, e)
		}
	}
	return all, err
}

func (s *site) runsInNamespace(ctx context.Context) (all []*Run, err error) {
	here, err := currentPods(ctx)
	if err != nil {
		return nil, err
	}
	sets, err := here.statefulSets(ctx)
	for _, set := range sets {
		r := set.run(*here)
		entries, _, err := s.entries(ctx, r.pods, r.Machines)
		if err != nil {
			s.log.Info(err.Error())
		} else if r.Machines != nil { // without pods, its volumes cannot be read
			r.State = "idle"
		}
		for i, name := range r.Machines {
			for _, e := range entries[i] {
				r.add(name, e)
			}
		}
		all = append(all, r)
	}
	return all, err
}

// entries returns the run directories of each machine that answers, and the names of the other machines.
func (s *site) entries(ctx context.Context, pods *Pods, machines []string) (all [][]host.Entry, silent []string, _ error) {
	all = make([][]host.Entry, len(machines))
	errs := each(len(machines), func(i int) error {
		defer s.awaiting(machines[i] + " to answer")()
		l, err := s.connect(ctx, pods, machines[i])
		if err == nil && l.FirstVersion() {
			err = errors.New("its release of dlnode answers only to the run's own directory")
		} else if err == nil {
			err = l.peer("").JSON(ctx, host.CallList, nil, &all[i])
		}
		if err != nil {
			return fmt.Errorf("the runs on %s are unknown: %w", machines[i], err)
		}
		return nil
	})
	for i, err := range errs {
		if err != nil {
			silent = append(silent, machines[i])
		}
	}
	return all, silent, errors.Join(errs...)
}

// rebuildRecord derives the record of a run from its machines. owner must name the owner of another user's run.
func (s *site) rebuildRecord(ctx context.Context, id, owner string) (*record, error) {
	all, err := s.runs(ctx)
	i := slices.IndexFunc(all, func(r *Run) bool { return r.ID == id && id != "" })
	if i < 0 {
		return nil, cmp.Or(err, run.Invalid("no run there has the ID %q; 'dlnode runs list' shows the IDs", id))
	}
	if err != nil {
		s.log.Warn(err.Error())
	}
	r, me := all[i], localOwner()
	mayHaveFiles := r.silent
	if r.pods != nil {
		me = r.pods.user(ctx)
		if mayHaveFiles, err = r.pods.withVolumes(ctx); err != nil {
			return nil, err
		}
	}
	if r.Owner != "" && r.Owner != cmp.Or(owner, me) {
		return nil, run.Invalid("the run %s belongs to %s, and you are %s; if it is yours nevertheless, add %s",
			id, r.Owner, me, advice.Flag("owner", r.Owner))
	}
	rec := &record{ID: id, Label: host.Label{Owner: r.Owner, Name: r.Name, Started: r.Started}, Pods: r.pods, Seeded: true}
	for _, e := range r.entries {
		rec.restore(e.Orders)
	}
	for _, m := range rec.Machines {
		m.Settled = wasReleased(m.Node, r.entries)
	}
	for _, name := range r.Machines {
		if m := rec.add(name); m != nil {
			m.Used = r.pods != nil || r.Owner == "" // otherwise it is a new name for a host that the orders list
		}
	}
	for _, name := range mayHaveFiles {
		if m := rec.add(name); m != nil {
			m.Used = true
		}
	}
	for _, m := range rec.Machines {
		m.Unlisted = !slices.Contains(r.Machines, m.Name) && !slices.Contains(s.Hosts, m.Name)
	}
	return rec, rec.check()
}

// wasReleased reports whether the run no longer needs the machine of a node. Machines that have missed some orders may
// differ in that, so all that know the node must agree.
func wasReleased(node string, entries []host.Entry) bool {
	return !slices.ContainsFunc(entries, func(e host.Entry) bool {
		_, known := e.Orders.Machines[node]
		return known && !slices.Contains(e.Orders.Released, node)
	})
}

// Adopt gives a run on other machines a new run directory, and returns that directory. dir is "" for the default.
func Adopt(ctx context.Context, id, owner string, dir rundir.Dir, o Options, r runner.Reporter) (rundir.Dir, error) {
	defer r.Close() // the caller prints the result
	s := newSite(ctx, o, r)
	defer s.close()
	rec, err := s.rebuildRecord(ctx, id, owner)
	if err != nil {
		return "", err
	}
	if rec.Secret == "" && rec.Pods != nil {
		return "", fmt.Errorf("no pod that answers has files of the run %s; if it has no pods, scale up the StatefulSet %s", id, rec.Pods.Name)
	}
	dir = cmp.Or(dir, rundir.ForJob(rundir.Name(cmp.Or(rec.Label.Name, id))))
	lock, err := rundir.Acquire(string(dir), "dlnode runs adopt")
	if err != nil {
		return "", err
	}
	defer lock.Release()
	c, err := s.client(dir, rec)
	if err != nil {
		return "", err
	}
	if received, _ := readRecord(dir); received != nil && received.ID == id && !received.isOwn(dir) {
		return dir, c.save()
	}
	if IsDispatched(string(dir)) {
		return "", run.Invalid("%s already has a run: choose another directory with --dir", dir)
	}
	if files.Exists(dir.Checkpoints()) && c.results.local().Step == 0 {
		return "", run.Invalid("%s has the files of an earlier run: move it away, or choose another directory with --dir", dir)
	}
	return dir, c.save()
}

// A Removal is the request to delete a run from its machines without fetching it.
type Removal struct {
	Run     string // a directory that IsDispatched, or the ID of a run on the machines of the options
	Owner   string // as for Adopt
	Discard bool   // delete also what this computer lacks

	Show func([]report.MachineStatus) // is called before anything is deleted
}

// Remove deletes a run from its machines, and returns those that it could not reach.
func Remove(ctx context.Context, request Removal, o Options, r runner.Reporter) (left []string, err error) {
	defer r.Close() // the caller prints the result
	s := newSite(ctx, o, r)
	defer s.close()
	if !IsDispatched(request.Run) {
		rec, err := s.rebuildRecord(ctx, request.Run, request.Owner)
		if err != nil {
			return nil, err
		}
		adopt := on(advice.Dlnode("runs adopt", rec.ID), rec.Pods, o.Hosts)
		if request.Owner != "" {
			adopt = adopt.Flag("owner", request.Owner)
		}
		howToFetch := advice.To("To fetch it, adopt it and then use 'dlnode stop'", adopt)
		return s.observer("", rec).remove(ctx, request, howToFetch)
	}
	dir := rundir.Dir(request.Run)
	lock, err := rundir.Acquire(request.Run, "dlnode runs remove")
	if err != nil {
		return nil, err
	}
	defer lock.Release()
	rec, err := requireRecord(dir)
	if err != nil {
		return nil, err
	}
	c, err := s.client(dir, rec)
	if err != nil {
		return nil, err
	}
	if onPods := rec.Pods != nil; (onPods && o.Hosts != nil) || (!onPods && o.Kubernetes != nil) {
		s.log.Warn(fmt.Sprintf("the run in %s is on %s, so the machines of the command line are ignored",
			dir, diag.List(namesOf(c.machines))))
	}
	if err := c.locate(ctx); err != nil && !errors.Is(err, errNoObjects) && !errors.Is(err, errOnlyVolumes) {
		if lost, ok := errors.AsType[noClusterError](err); ok {
			err = lost.error // its advice leads to this command
		}
		if !request.Discard || ctx.Err() != nil {
			return nil, fmt.Errorf("%w\nWith --discard, %s gives up the run and the steps that are not fetched", err, dir)
		}
		s.log.Warn(c.leftoverText("\n  "+err.Error(), nil))
		return []string{"its cluster"}, c.removeRecord()
	}
	return c.remove(ctx, request, fmt.Sprintf("%s has %s. To fetch the newest one:\n  %s",
		dir, c.fetched().Text, stopCommand(dir)))
}

// remove shows what the machines have, and deletes it if nothing is lost or the user has agreed to the loss.
func (c *client) remove(ctx context.Context, request Removal, offer string) (left []string, err error) {
	c.look(ctx)
	var shown []report.MachineStatus
	mayLose := false
	for _, m := range c.machines {
		var newest host.Saved
		for _, saved := range m.dirs() {
			fetched := saved.Newest == 0 || (c.results != nil && c.results.has(saved))
			mayLose = mayLose || !fetched
			if saved.Newest > newest.Newest {
				newest = saved
			}
		}
		unknown := m.conn == nil && m.mayHaveFiles() && !m.Settled
		mayLose = mayLose || unknown || m.report.Phase == host.Running
		shown = append(shown, c.status(m, newest))
	}
	request.Show(shown)
	if mayLose && !request.Discard {
		return nil, run.Invalid("nothing was removed, since the machines may have steps that are not fetched. %s\n"+
			"To remove the run and lose these steps, add --discard", offer)
	}
	return c.removeAll(ctx, request.Discard)
}

// on completes a subcommand of dlnode runs for some pods or hosts. pods is nil for hosts.
func on(command advice.Command, pods *Pods, hosts []string) advice.Command {
	if pods != nil {
		return command.Switch("kubernetes")
	}
	return command.Flag("hosts", strings.Join(hosts, ","))
}

// stopCommand returns the command that stops and fetches the run of a directory.
func stopCommand(dir rundir.Dir) advice.Command { return advice.Dlnode("stop", string(dir)) }
