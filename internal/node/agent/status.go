package agent

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"math"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/train/report"
)

const (
	progressInterval = 200 * time.Millisecond // between two Progress lines
	maxBacklog       = 1000                   // lines that the parent has not read; with more, Progress lines are dropped
	maxStatusAge     = 3 * time.Second        // in a large cluster
)

// statusDue reports whether to update the Status in this tick. A Status lists all nodes, so a large cluster updates it less often.
func (a *agent) statusDue(now time.Time) bool {
	nodes := a.knownNodes()
	return nodes <= 8 || a.host.Node().Ended() || now.Sub(a.statusAt) >= min(time.Duration(nodes)*10*time.Millisecond, maxStatusAge)
}

// updateStatus replaces the Status that the server returns.
func (a *agent) updateStatus(now time.Time) {
	s, events := a.host.Node().State(), a.report.events
	progress := a.progress(now)
	status := &report.Status{
		Ready: a.ready(), Job: a.task.Job.Name, State: stateName(a.host.Node()), Progress: progress, Rate: progress.Rate,
		Speedup: a.host.Node().Speedup(), Holdings: a.host.Node().Holdings(),
		LR: report.Number(step.LearningRate(a.task, s)), Phases: phaseMeans(a.phaseTotals()), Totals: a.phaseTotals(),
		Ahead: "updates wait for the whole gradient", Counters: a.host.Counters(),
		CPUSeconds: cores.CPUTime().Seconds(), Allocated: allocatedObjects(), Goroutines: runtime.NumGoroutine(),
		Events: slices.Clip(events), Since: a.started, History: slices.Clone(s.History), Scalars: a.task.Scalars(),
		Checkpoint: a.saver.newest, SavedAt: a.saver.saved, ClassNames: a.task.ClassNames(), PositiveClass: a.task.PositiveText(),
		Periods: slices.Clip(s.Periods), Device: a.deviceStatus(),
	}
	if n := a.host.Node(); n.Ended() && !n.Saving() {
		status.Model, _ = a.digests()
	}
	if progress.World > 1 && a.schedule != allreduce.Auto {
		status.AllReduce = a.schedule.String()
	}
	if a.cfg.Mirror != nil {
		if err := a.cfg.Mirror.Trouble(); err != nil {
			status.CopyError = err.Error()
		}
	}
	a.addMembers(now, status)
	a.server.status.Store(status)
	a.statusAt = now
	if a.cfg.Status != nil {
		a.cfg.Status(status)
	}
}

// setState changes the Status of a node that is in no view, because its loop has not begun or has ended.
func (a *agent) setState(state, waiting string) {
	s := *cmp.Or(a.server.status.Load(), &report.Status{Since: a.started})
	s.Ready, s.State, s.View, s.Members, s.Others, s.Events = a.ready(), state, "", nil, nil, slices.Clip(a.report.events)
	s.Lost, s.Holdings, s.AllReduce = nil, nil, ""
	s.Progress.Node, s.Progress.Waiting, s.Progress.World, s.Progress.Activity, s.Rate = a.self.ID, waiting, 0, report.Activity{}, 0
	if a.host == nil {
		s.Job = a.cfg.FromPeers.Job.Name
	} else {
		s.Checkpoint, s.SavedAt = a.saver.newest, a.saver.saved
		if a.cfg.Status != nil {
			a.cfg.Status(&s)
		}
	}
	a.server.status.Store(&s)
}

func (s *server) onStatus(ctx context.Context) ([]byte, error) {
	status := s.status.Load()
	if status == nil {
		return nil, errStarting
	}
	own := *status
	if own.State == "starting" { // the loop, which updates the status, is not running yet
		own.Progress.Waiting = cmp.Or(s.agent.peers.waiting(), own.Progress.Waiting)
	}
	own.Progress = own.Progress.Aged(s.agent.cfg.Health.blockedFor())
	return json.Marshal(s.completeStatus(ctx, own))
}

// completeStatus adds the view and the progress of the run, as the coordinator reports them, to the status of a node
// that is in no view. It asks for one caller at a time, so two nodes that take each other for the coordinator only
// wait for their time limits, and don't ask in a circle.
func (s *server) completeStatus(ctx context.Context, own report.Status) report.Status {
	i := slices.IndexFunc(own.Others, func(m report.MemberStatus) bool { return m.Role == "coordinator" && !m.Self })
	if own.View != "" || own.State == "stopping" || i < 0 {
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond) // less than the caller waits
	defer cancel()
	s.relaying.Lock()
	defer s.relaying.Unlock()
	var run report.Status
	answer, err := s.agent.client.Status(ctx, own.Others[i].Addr)
	if err != nil || json.Unmarshal(answer, &run) != nil || run.Trajectory != own.Trajectory {
		return own // which shows that this node knows no view
	}
	if run.View == "" && run.State != "waiting" { // the coordinator has ended
		return own
	}
	waiting := cmp.Or(own.Progress.Waiting, run.Progress.Waiting)
	if own.State == "standby" || strings.HasSuffix(waiting, "to propose a view") { // the cause is at the coordinator
		waiting = cmp.Or(run.Progress.Waiting, waiting)
	}
	run.Progress.Node, run.Progress.Waiting = own.Node, waiting
	own.Progress, own.View, own.Members, own.Others = run.Progress, run.View, run.Members, run.Others
	own.Rate, own.Speedup, own.LR, own.History, own.Holdings = run.Rate, run.Speedup, run.LR, run.History, run.Holdings
	own.AllReduce, own.Lost = run.AllReduce, run.Lost
	for _, nodes := range [][]report.MemberStatus{own.Members, own.Others} {
		for i := range nodes {
			nodes[i].Self = nodes[i].Incarnation == own.Incarnation
		}
	}
	return own
}

func (a *agent) sendProgress(now time.Time) {
	a.sendBatchLogs() // a reader takes the logs that are missing before a progress for lost
	a.progressAt = now
	if a.report.parent.queue.len() <= maxBacklog {
		a.report.parent.send(report.Line{Progress: new(a.progress(now))})
	}
}

func (a *agent) progress(now time.Time) report.Progress {
	n := a.host.Node()
	s := n.State()
	coordinator, _ := n.Views().Status(now)
	waiting := n.Waiting(now)
	if a.hashing {
		waiting = forModelHash
	} else if waiting == view.ForOthers && a.unanswered != "" {
		waiting += " at " + a.unanswered
	} else if why := cmp.Or(a.peers.waiting(), a.task.Supply.Cache.Activity().Waiting); why != "" && n.AwaitsShard() {
		waiting += "; " + why
	}
	p := report.Progress{
		Node: a.self.ID, Coordinator: coordinator.ID, Generation: n.Views().Fact().Generation, Transition: s.Transition,
		Step: s.Step, Epochs: a.task.Epochs(), Samples: samplesTrained(s), Values: currentValues(a.task, s),
		Waiting: cmp.Or(waiting, a.peers.waiting()), Tokens: a.task.PredictsTokens(),
	}
	p.Epoch, p.Steps = step.Progress(a.task, s)
	p.Period, p.Feed = periodOf(a.task, p.Epoch), n.FeedPace()
	if v, _ := n.View(); v != nil {
		p.World = v.World()
	}
	p.Activity = a.activity(now, p.World)
	return p
}

// samplesTrained counts the samples of all steps of the run.
func samplesTrained(s *step.State) uint64 {
	n := s.Samples
	for _, e := range s.History {
		n += e.Samples
	}
	return n
}

// currentValues returns loss and metrics of the current epoch, or of the last one if it has no step yet, and those of the last
// validation.
func currentValues(t *step.Task, s *step.State) (all []report.Value) {
	if s.Samples > 0 {
		all = journal.EpochValues(t.Scalars(), report.Epoch{Train: step.EpochMeans(t, s)})
	} else if len(s.History) > 0 {
		all = journal.EpochValues(t.Scalars(), report.Epoch{Train: s.History[len(s.History)-1].Train})
	}
	for _, e := range slices.Backward(s.History) {
		if e.Validation != nil {
			return append(all, journal.EpochValues(t.Scalars(), report.Epoch{Validation: e.Validation})...)
		}
	}
	return all
}

// stateName returns Status.State.
func stateName(n *replica.Node) string {
	v, _ := n.View()
	switch {
	case n.Stopping() != nil && !n.Ended():
		return "stopping"
	case n.State().Next == step.Done:
		return "finished"
	case n.OnStandby():
		return "standby"
	case v == nil:
		return "waiting"
	case n.Copying():
		return "copying"
	case n.State().Next == step.Evaluate:
		return "evaluating"
	}
	return "training"
}

// addMembers sets the fields of a Status about the view and other nodes.
func (a *agent) addMembers(now time.Time, status *report.Status) {
	n := a.host.Node()
	coordinator, _ := n.Views().Status(now)
	v, _ := n.View()
	if v != nil {
		name := v.Name()
		status.View = hex.EncodeToString(name[:])
	}
	for _, f := range append(n.Views().Peers(), n.Views().Fact()) {
		m := report.MemberStatus{
			Node: f.ID, Addr: f.Addr, Zone: f.Zone, Rank: -1, Transition: f.Transition, Entry: f.Entry,
			Speed: float64(f.Speed), Self: f.Node() == a.self.Node(), Incarnation: f.Incarnation,
			Lag: tenths(f.Reserve.Lag), MaxLag: tenths(f.Reserve.MaxLag),
		}
		if v != nil {
			m.Rank = v.Rank(f.Node())
		}
		m.Role = role(f, coordinator, m.Rank >= 0 || n.OnStandby() && f.Entry > 0 && !f.Standby && !f.Following)
		if m.Rank >= 0 {
			m.Transition = max(m.Transition, n.State().Transition)
			status.Members = append(status.Members, m)
		} else {
			status.Others = append(status.Others, m)
		}
	}
	status.Lost = lostNodes(n)
}

// lostNodes returns Status.Lost, with one incarnation of each node.
func lostNodes(n *replica.Node) (all []report.MemberStatus) {
	facts := n.Views().Failed()
	// When all nodes exit, a broken connection can overtake the announcement of an exit.
	if isEnding := n.Views().Fact().Leaving || n.Ended(); !isEnding {
		facts = append(facts, n.Views().Lost()...)
	}
	slices.SortStableFunc(facts, func(a, b view.Fact) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(b.Transition, a.Transition))
	})
	for _, f := range slices.CompactFunc(facts, func(a, b view.Fact) bool { return a.ID == b.ID }) {
		all = append(all, report.MemberStatus{
			Node: f.ID, Addr: f.Addr, Zone: f.Zone, Rank: -1, Role: "lost", Transition: f.Transition,
			Incarnation: f.Incarnation, Error: n.Views().Failure(f.Node()),
		})
	}
	return all
}

func tenths(x float32) float64 { return math.Round(10*float64(x)) / 10 }

func role(f view.Fact, coordinator view.Node, member bool) string {
	switch {
	case f.Leaving:
		return "leaving"
	case f.Finished:
		return "finished"
	case f.Standby && !member:
		return "standby"
	case f.Node() == coordinator:
		return "coordinator"
	case !member:
		return "joining"
	}
	return "worker"
}

// allocatedObjects returns Status.Allocated.
func allocatedObjects() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// phaseTotals returns the times of all steps in this process.
func (a *agent) phaseTotals() report.PhaseTotals {
	p, cost := a.host.Node().Phases(), a.host.Costs()
	return report.PhaseTotals{Steps: p.Steps, Copies: uint64(cost.Copies), PhaseMillis: report.PhaseMillis{
		Data: replica.Millis(p.Input.Waited), Read: replica.Millis(p.Input.Read), Round: replica.Millis(a.engine.RoundTime()),
		Compute: replica.Millis(p.Compute), Reduce: replica.Millis(p.Reduce), Update: replica.Millis(p.Update),
		Stall: replica.Millis(cost.Stall),
	}}
}

// phaseMeans returns the mean times, rounded to microseconds.
func phaseMeans(t report.PhaseTotals) report.PhaseMillis {
	mean := func(sum float64, n uint64) float64 { return math.Round(1000*sum/float64(max(n, 1))) / 1000 }
	return report.PhaseMillis{
		Data: mean(t.Data, t.Steps), Read: mean(t.Read, t.Steps), Compute: mean(t.Compute, t.Steps), Round: mean(t.Round, t.Steps),
		Reduce: mean(t.Reduce, t.Steps), Update: mean(t.Update, t.Steps), Stall: mean(t.Stall, t.Copies),
	}
}
