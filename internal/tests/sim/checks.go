package sim

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/train/report"
)

// checks verifies the nodes' behavior against what the simulator observes itself: samples read, states, files, exits and
// times. A violation ends the schedule and is reported under the name of the check:
//
//	digest      all states of one version are equal, on all nodes and disks and at all times
//	samples     a step uses the same samples each time it is computed; an epoch or a period uses each once
//	shards      no two members read the same shard, and a node on standby none, unless no node has lent the samples
//	regress     no process goes back to an earlier version; a restart finds what was reported as durable
//	base        all views that validate the initial state get the same results
//	generation  the generations of a process's views increase (at equal generations, the names do)
//	fence       a group accepts frames of its own view only
//	overlap     one computation, copy and save at a time; nothing changes the parameters meanwhile
//	members     no node trains with fewer than min_nodes nodes (standbys count), in a view without itself, or while on standby
//	error       no node exits with an error that no fault explains
//	hash        a node that finishes reports the same state as a single node without faults
//	durable     the checkpoint of a graceful exit survives a power loss
//	copy        a copied state is the one that the view starts from; no node copies a state that it has
//	join        a joining node that has caught up has the version that its donors reported; no node changes an acknowledged version
//	log         a donor offers only the log entries of versions that it has committed
//	peace       without faults, no group breaks before the final state
//	admission   a joining node that a member cannot call ends no group
//	left-out    a node that was not asked to leave exits with the final state; no node is left out without a cause
//	pause       nodes that have not joined the run delay no step, and no exit of a member, beyond Options.MaxPause
//	            each; the pauses between two steps have a bound on their sum, too
//	adoption    a new node adopts a run of its job, takes what builds that run, and loses no step and no history
//	safe        turning off a node that was declared safe loses no step that it had by then, while the node that it named lives
//	silent      a node that has heard of a later state recomputes steps only after a warning
//	stop        nodes that leave or stop exit in time; those that stop together have the same checkpoint
//	late        while others have the final state, a new node copies it and computes nothing
//	flip        a bit flip reaches no checkpoint, and the correct node is identified as faulty
//	device      a device that fails ends only its node, which passes on nothing from a state that is lost
//	leak        no file, request or group stays open, and no temporary file remains: see checks_leaks.go
//	liveness    after the last fault all nodes form one view, and training ends, in time
//	livelock    a schedule has a limited number of events
//	protocol    every message and frame can be decoded
type checks struct {
	c             *Cluster
	states        map[uint64]recordedState // by version
	quickDigests  map[uint64]uint64        // by version
	readIDs       map[workKey][]uint64     // ids read for an attempt, by all ranks so far
	usedIDs       map[uint64][]uint64      // sorted ids that led to a version
	kinds         map[uint64]step.Kind
	ended         []*process
	flipped       *bitFlip // the bit that has flipped in memory, if any
	progress      progress
	allEnded      bool   // all nodes have the final state: see joinFinishedRun
	expectedError string // part of the error that a directed schedule provokes

	abandoned []allreduce.Fence // groups whose step a slow link has made too long for a node that leaves
}

func newChecks(c *Cluster) checks {
	return checks{
		c: c, states: map[uint64]recordedState{}, quickDigests: map[uint64]uint64{},
		readIDs: map[workKey][]uint64{}, usedIDs: map[uint64][]uint64{}, kinds: map[uint64]step.Kind{},
	}
}

// recordedState is the state that the first node had at a version.
type recordedState struct {
	digest [32]byte
	owner  string
}

// workKey identifies an attempt of a group.
type workKey struct {
	fence   allreduce.Fence
	version uint64
	repeat  int
}

// fail ends the schedule.
func (k *checks) fail(check, format string, args ...any) {
	f := &Failure{check, fmt.Sprintf(format, args...)}
	k.c.trace.logf(k.c.now, "CHECK", "%s", f.Error())
	panic(f)
}

func (k *checks) started(p *process, s *step.State) {
	if d := p.disk; s.Transition < d.durable && !d.corrupted {
		k.fail("regress", "%s starts at version %d, but %d was reported as written", p.name(), s.Transition, d.durable)
	}
	// The writer of the checkpoint may have been killed before the name was durable. Then it was not reported, and
	// a power loss may still remove it.
	p.disk.durable = min(p.disk.durable, s.Transition)
	k.compareState(p)
}

// compare checks a digest against that of the first node that reached this version.
func (k *checks) compare(p *process, version uint64, d [32]byte, does string) {
	if k.flipped.mayDiffer(p) {
		return
	}
	old, ok := k.states[version]
	if !ok {
		k.states[version] = recordedState{d, p.name()}
		return
	}
	if old.digest != d {
		k.fail("digest", "%s %s state %x at version %d, %s had %x", p.name(), does, d[:4], version, old.owner, old.digest[:4])
	}
}

// versionChanged is called after every event of a process.
func (k *checks) versionChanged(p *process) {
	t, acknowledged := p.state().Transition, p.acknowledged
	p.acknowledged = 0
	if views := p.host.Node().Views(); views.Bound() && p.view() == nil {
		p.acknowledged = views.Generation()
	}
	if t == p.version {
		return
	}
	if acknowledged != 0 && acknowledged == p.acknowledged {
		k.fail("join", "%s has acknowledged a view at version %d, and changes to %d before it starts", p.name(), p.version, t)
	}
	if t < p.version && !k.flipped.hasRolledBack() {
		k.fail("regress", "%s goes back from version %d to %d", p.name(), p.version, t)
	}
	p.version = t
	k.compareState(p)
	k.epochsWereRead(p)
}

// compareState checks the state of a process against the first one at that version. Only the first one needs a full
// digest, which is compared with files later.
func (k *checks) compareState(p *process) {
	if k.flipped.mayDiffer(p) {
		return
	}
	s := p.state()
	got := p.quickDigest()
	old, ok := k.quickDigests[s.Transition]
	if !ok {
		k.quickDigests[s.Transition] = got
	}
	if !ok || old != got {
		k.compare(p, s.Transition, k.fullDigest(p, got), "has")
	}
	if ok && old != got {
		k.fail("digest", "the state of %s at version %d differs from that of earlier nodes", p.name(), s.Transition)
	}
}

// fullDigest returns the SHA-256 of the state of a process. Schedules of a workload go through the same states, so each is
// hashed once, unless memory or files may be corrupt.
func (k *checks) fullDigest(p *process, quick uint64) [32]byte {
	defer p.observe()()
	if k.flipped != nil || p.disk.corrupted {
		return p.host.Node().Digest()
	}
	if d, ok := k.c.workload.fullDigests.Load(quick); ok {
		return d.([32]byte)
	}
	d := p.host.Node().Digest()
	k.c.workload.fullDigests.Store(quick, d)
	return d
}

func (k *checks) opened(p *process, g *group) {
	v := p.view()
	name := v.Name()
	if v.Generation < p.generation || v.Generation == p.generation && bytes.Compare(name[:], p.viewName[:]) <= 0 {
		k.fail("generation", "%s opens %s after generation %d, view %s", p.name(), viewText(v), p.generation, p.viewName)
	}
	isBelowMinNodes := v.World()+k.c.standbysOutside(v) < k.c.opt.MinNodes && !k.c.opt.ShortOfMemory
	if isBelowMinNodes && !k.c.finished(v) {
		k.fail("members", "%s trains with %d nodes; min_nodes is %d", p.name(), v.World(), k.c.opt.MinNodes)
	}
	p.generation, p.viewName = v.Generation, name
	p.shards.assignment = assignment{view: name}
	p.heardAtOpen = p.heard
	p.donorVersion = 0 // a view ends the copy in the background
	p.openedAfterRollback, p.faultReported = k.flipped.hasRecovered(), false
	if !slices.ContainsFunc(v.Members, func(w view.Member) bool { return w.ID == p.id && w.Incarnation == p.incarnation }) {
		k.fail("members", "%s opens a group of %s, but is not a member", p.name(), viewText(v))
	}
	if p.fact.Standby {
		k.fail("members", "%s opens a group of %s while it is on standby", p.name(), viewText(v))
	}
	if len(p.groups) > 0 {
		k.fail("overlap", "%s opens a group while another is open", p.name())
	}
}

// standbysOutside counts the processes outside a view that its proposer may believe to be on standby, since it learns of exits late.
func (c *Cluster) standbysOutside(v *view.View) (n int) {
	for _, p := range c.processes {
		if p.stoodBy && v.Rank(p.fact.Node()) < 0 {
			n++
		}
	}
	return n
}

// finished reports whether a member of the view has the final state. Such a node may run with fewer than
// min_nodes.
func (c *Cluster) finished(v *view.View) bool {
	return c.anyRunning(func(p *process) bool {
		return p.state().Next == step.Done && v.Rank(p.node()) >= 0
	})
}

func (k *checks) computed(p *process, a *step.Attempt, ids []uint64) {
	if g := p.currentGroup(); g != nil {
		key := workKey{g.cfg.Config.Fence, a.Transition, a.Retries}
		k.readIDs[key] = append(k.readIDs[key], ids...)
	}
}

// committed checks the samples read for a version against those of earlier computations of it.
func (k *checks) committed(p *process, c replica.Committed) {
	if k.allEnded {
		k.fail("late", "%s computes version %d, though all others have the final state", p.name(), c.Version)
	}
	if c.Version != p.version+1 {
		k.fail("regress", "%s commits version %d after %d", p.name(), c.Version, p.version)
	}
	k.recomputes(p, c.Version)
	k.progress.advance(k.c.now, c.Version)
	p.commits = append(p.commits, c.Version)
	p.recovered = p.recovered || p.openedAfterRollback
	if c.Kind != step.Update && c.Kind != step.Evaluate {
		return
	}
	v := p.view()
	key := workKey{v.Name().Fence(), c.Version - 1, c.Repeat}
	ids, fresh := k.readIDs[key]
	if !fresh {
		return // another member of the group has been checked
	}
	delete(k.readIDs, key)
	slices.Sort(ids)
	if old, ok := k.usedIDs[c.Version]; ok && !slices.Equal(old, ids) && k.flipped == nil {
		k.fail("samples", "%s in generation %d: version %d used %d samples, which differ from the %d used before", p.name(), c.Generation, c.Version, len(ids), len(old))
	}
	k.usedIDs[c.Version], k.kinds[c.Version] = ids, c.Kind
}

func (k *checks) groupEnds(p *process, g *group, note allreduce.ClosingNote) {
	p.closedGracefully = note.Ending == allreduce.Orderly
	p.closedAt = p.state().Transition
	if k.c.opt.OnlyUnreachable && !k.c.healed && p.state().Next != step.Done {
		k.undisturbed(p, note.Reason)
	}
	// On a slow link, a member may find that another one has left before the closing note of that one arrives.
	overtaken := slices.ContainsFunc(k.c.processes, func(q *process) bool {
		return q.exit != nil && q.closedGracefully && q.closedAt == p.closedAt && q.node().String() == note.Blame
	})
	overtaken = overtaken || strings.HasSuffix(note.Reason, "starts from a later state") // it had begun without the others
	// A node that begins after all others have left may lack their checkpoint, and the writer its batches.
	overtaken = overtaken || note.Reason == replica.ErrBehindFeed.Error()
	breaksEarly := note.Ending == allreduce.Broken && p.exit == nil && p.state().Next != step.Done
	if len(k.c.linkRates) > 0 && strings.HasSuffix(note.Reason, "does not wait for the end of the step") {
		k.abandoned = append(k.abandoned, g.cfg.Config.Fence)
	}
	if k.c.opt.NoFailures && breaksEarly && !overtaken && !slices.Contains(k.abandoned, g.cfg.Config.Fence) {
		k.fail("peace", "%s: group %s breaks without a fault: %s (by %s)", p.name(), g.cfg.Config.Fence, note.Reason, note.By)
	}
}

// offersEntries checks the range of log entries that a donor reports. It has none for the versions that it has copied or skipped.
func (k *checks) offersEntries(donor *process, answer wire.Piece) {
	for v := answer.First; v < answer.Newest; v++ {
		if !slices.Contains(donor.commits, v+1) {
			k.fail("log", "%s offers the log entries from version %d to %d, but has not committed version %d", donor.name(), answer.First, answer.Newest, v+1)
		}
	}
}

// donorAnswered records the version that a learner has to reach. A copy in a view or on standby has no such target, and must not
// leave one to a later copy, whose donors may be behind.
func (k *checks) donorAnswered(p *process, newest uint64) {
	if p.view() == nil && !p.onStandby() {
		p.donorVersion = max(p.donorVersion, newest)
	}
}

func (k *checks) reported(p *process, e report.Event) {
	p.faultReported = p.faultReported || e.EventKind() == report.EventFault
	p.warned = p.warned || e.EventKind() == report.EventRecompute
	k.flipped.reported(e)
	if e.EventKind() == report.EventPace {
		p.shards.assignment.moves++
	}
	switch {
	case e.EventKind() == report.EventLeftOut:
		k.leftOut(p, e.Text)
	case e.EventKind() == report.EventSafe:
		k.declaredSafe(p, e.Node, e.Step)
	case e.EventKind() == report.EventCaughtUp && p.state().Transition < p.donorVersion:
		k.fail("join", "%s reports that it has caught up at version %d, but donors reported %d", p.name(), p.state().Transition, p.donorVersion)
	case e.EventKind() == report.EventCopyFailed && strings.HasPrefix(e.Text, "copying the state failed"):
		p.donorVersion = 0 // it restarts the copy, possibly from a donor on the other side of a partition
	case e.EventKind() == report.EventCopyInvalid && k.flipped == nil:
		k.fail("join", "%s: %s", p.name(), e.Text)
	}
	if e.EventKind() == report.EventCopyFailed && strings.Contains(e.Text, "does not match the cluster's expected starting state") && k.flipped == nil {
		k.fail("copy", "%s: %s", p.name(), e.Text)
	}
}

func (k *checks) saved(p *process, s *checkpoint.Snapshot, r checkpoint.Result) {
	d := p.disk
	switch {
	case errors.Is(r.Err, checkpoint.ErrConflict) && k.flipped == nil:
		k.fail("digest", "%s finds a conflicting checkpoint of version %d: %v", p.name(), s.Transition, r.Err)
	case r.Err != nil:
		p.saveFailed = true
		if !d.full && !d.failing && !d.corrupted {
			k.fail("error", "%s cannot write version %d on a working disk: %v", p.name(), s.Transition, r.Err)
		}
	default:
		d.durable = max(d.durable, s.Transition)
		k.compare(p, s.Transition, r.Saved.Digest, "has written")
		if k.flipped != nil {
			k.flipped.checkDisk(k, p)
		}
	}
}

func (k *checks) startFailed(p *process, err error) {
	if !p.disk.failing {
		k.fail("error", "%s cannot start: %v", p.name(), err)
	}
}

func (k *checks) exited(p *process, e *replica.Exit) {
	k.ended = append(k.ended, p)
	k.openResources(p, e)
	s := p.state()
	if e.Err != nil {
		k.explain(p, e)
	}
	// A state that it has copied since its group closed was not compared there; the donors have it.
	audited := s.Transition > 0 && p.closedGracefully && p.closedAt == s.Transition && !p.faultReported
	switch {
	case e.Finished: // maybe with an error of its last checkpoint
		if _, d := p.host.Digests(); d != k.c.workload.Want && k.c.workload.Want != ([32]byte{}) {
			k.fail("hash", "%s finishes and reports state %x; a single node finishes with %x", p.name(), d[:8], k.c.workload.Want[:8])
		}
	case e.Err != nil:
	case !p.leaving:
		k.fail("left-out", "%s exits at version %d without the final state: %s", p.name(), s.Transition, e.Reason)
	case e.Reason == "left" && audited && p.disk.durable < s.Transition:
		k.fail("durable", "%s left at version %d, but its last durable checkpoint is of version %d", p.name(), s.Transition, p.disk.durable)
	}
}

// explain accepts an exit with an error if a fault of the schedule explains it.
func (k *checks) explain(p *process, e *replica.Exit) {
	disk := p.diskHangsIn == 1 || p.saveFailed && p.host.Node().Stopping() != nil || p.disk.full || p.disk.failing || p.disk.corrupted
	if disk && (strings.Contains(e.Err.Error(), "checkpoint") || strings.Contains(e.Err.Error(), "space")) {
		return
	}
	if errors.Is(e.Err, replica.ErrBehindFeed) || k.explainsDeviceFailure(p, e.Err) { // it restarts
		return
	}
	provoked := k.expectedError != "" && strings.Contains(e.Err.Error(), k.expectedError)
	if k.flipped != nil && k.flipped.explains(p, e.Err) || provoked || k.explainsOutsider(p, e.Err) {
		return
	}
	k.fail("error", "%s exits with an unexpected error: %v", p.name(), e.Err)
}

// atTheEnd runs the checks that need the whole schedule. It returns the number of nodes that finished.
func (k *checks) atTheEnd() (finished int) {
	left := 0
	for _, p := range k.ended {
		switch {
		case p.exit.Finished:
			finished++
		case p.exit.Reason == "left" || p.exit.Err != nil:
			left++
		}
	}
	if k.flipped != nil && k.flipped.atEnd(k) {
		return finished
	}
	if finished == 0 {
		k.fail("liveness", "no node has the final state; %d nodes left before the end", left)
	}
	k.epochSamples()
	k.durableStates()
	k.sweepDisks()
	return finished
}

// epochSamples checks that each epoch used exactly the samples of the dataset.
func (k *checks) epochSamples() {
	task := k.c.workload.Task
	if task.HasPeriods() {
		k.periodSamples()
		return
	}
	if task.HasFeed() {
		k.feedSamples(slices.Sorted(maps.Keys(k.usedIDs)))
		return
	}
	perEpoch := uint64(task.Plan.StepsPerEpoch()) // one pass, whatever steps_per_epoch says
	var used, validated []uint64
	var steps, checked uint64
	for _, t := range slices.Sorted(maps.Keys(k.usedIDs)) {
		ids := k.usedIDs[t]
		if k.kinds[t] == step.Evaluate {
			if task.ValidationBatches().Microbatches() > 1 && k.kinds[t+1] == step.Evaluate {
				validated = append(validated, ids...)
				continue
			}
			ids, validated = slices.Sorted(slices.Values(append(validated, ids...))), nil
			if !slices.Equal(ids, slices.Sorted(slices.Values(k.c.workload.validation))) {
				k.fail("samples", "the evaluation of version %d used %d samples of %d, or wrong ones", t, len(ids), len(k.c.workload.validation))
			}
			continue
		}
		used = append(used, ids...)
		if steps += step.UpdateSteps(task, steps); steps%perEpoch == 0 {
			want := slices.Repeat(k.c.workload.train, int((steps-checked)/perEpoch)) // a round may have several epochs
			if !slices.Equal(slices.Sorted(slices.Values(used)), slices.Sorted(slices.Values(want))) {
				k.fail("samples", "epoch %d used %d samples of %d, or some of them twice", steps/perEpoch, len(used), len(want))
			}
			used, checked = used[:0], steps
		}
	}
}

// durableStates simulates a power loss that discards all unsynced writes, and loads the states that remain.
func (k *checks) durableStates() {
	seen := map[*disk]bool{}
	for _, p := range k.ended {
		diskFailed := p.disk.corrupted || k.c.diskOf(p.id) != p.disk
		if !p.exit.Finished || p.exit.Err != nil || seen[p.disk] || diskFailed {
			continue
		}
		seen[p.disk] = true
		p.disk.recover()
		p.disk.PowerLoss(nil)
		s, err := p.storedState()
		if err != nil || s.Next != step.Done {
			k.fail("durable", "%s finished, but after a power loss its disk has no final state: %v", p.name(), err)
		}
	}
}
