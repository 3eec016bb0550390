package sim

// mutant is one injected bug: an edit of one file of the production code.
type mutant struct {
	name  string
	file  string // from the root of the module, with slashes
	edits []edit
}

// edit replaces a text that occurs exactly once in the file.
type edit struct{ old, new string }

// directedTests names the directed schedule for each mutant whose situation the random schedules rarely reach.
var directedTests = map[string]string{
	"loss-ignored-while-stopping": "TestALossEndsAGroupThatStopsForALearner",
	"piece-of-a-repeated-attempt": "TestALearnerDiscardsThePiecesOfAFailedAttempt",
	"serves-missing-log-entries":  "TestANewMemberDoesNotOfferTheLogEntriesThatItCopied",
	"donor-leaves-at-once":        "TestALeavingDonorHandsItsStateOverOrSaysThatItCouldNot",
	"stopped-run-resumed":         "TestAJoinedMachineFollowsTheSecondRunAtItsAddress",
	"second-run-ignored":          "TestAJoinedMachineFollowsTheSecondRunAtItsAddress",
	"snapshot-of-a-stale-mirror":  "TestSeedsWithDevices",
	"lost-state-kept":             "TestSeedsWithDevices",
	"part-lost":                   "TestExchangesGiveTheSameBitsOnOneToNineNodes",
	"part-corrupt-in-transit":     "TestAPartThatIsCorruptedInTransitIsSentAgain",
	"parts-not-in-digest":         "TestACorruptPartNamesItsNodeAndNoOther",
	"disputed-parts-ignored":      "TestACorruptPartNamesItsNodeAndNoOther",
}

// mutants lists the bugs. Each comment states the bug and its consequence; I1 to I10 are the invariants in
// ARCHITECTURE.md.
var mutants = []mutant{
	// The vectors of a state on a device are not refreshed. A checkpoint has the weights of an earlier version.
	{"snapshot-of-a-stale-mirror", "internal/engine/step/mirror.go", []edit{{
		`s.resident.Fetch(s.ofProgram())`,
		`_ = s.ofProgram()`,
	}}},
	// A node continues although its device has failed with the only copy of its state.
	{"lost-state-kept", "internal/node/replica/exit.go", []edit{{
		`n.state == nil || n.hasLostState ||`,
		`n.state != nil || n.hasLostState ||`,
	}}},
	// A stale proposal is accepted. A late message interrupts or restarts a view.
	{"skip-generation-check", "internal/net/view/member.go", []edit{{
		`case !newer(v.Generation, name, m.generation, m.generationName):`,
		`case v.Generation == 0:`,
	}}},
	// An op completes before its last segment. A rank applies a partly old gradient.
	{"early-done", "allreduce/finish.go", []edit{{
		`if r.waiting == 0 {`,
		`if r.waiting == 0 || r.waiting == 1 && r.missingHeaders == 0 && len(r.totals) == 0 {`,
	}}},
	// An attempt with a fixed-point overflow is committed. Sums are inexact (I4).
	{"lost-overflow", "internal/engine/step/judge.go", []edit{{
		`case a.Kind == Update && exact.Overflow(a.GradExps, vd.grad), exact.Overflow(a.ScalarExps, vd.scalar):`,
		`case false:`,
	}}},
	// A checkpoint's directory is not synced. A power loss removes a saved checkpoint.
	{"no-dir-sync", "checkpoint/store.go", []edit{{
		`return m, kept, s.fs.SyncDir(parent)`,
		`return m, kept, nil`,
	}}},
	// A view starts from the smallest acknowledged version. Finished work is lost (I8).
	{"smallest-version", "internal/net/view/proposal.go", []edit{{
		`start := Start{View: p.view.Name()}`,
		`start := Start{View: p.view.Name(), Transition: p.responses[p.view.Rank(c.me)].ack.Transition}`,
	}, {
		`start.Transition = max(start.Transition, r.ack.Transition)`,
		`start.Transition = min(start.Transition, r.ack.Transition)`,
	}}},
	// A generation ends while it still computes. Two computations share memory.
	{"quiet-too-early", "internal/node/replica/generation.go", []edit{{
		`if g.open || g.computing {`,
		`if g.open {`,
	}}},
	// A copied state's digest is not checked. A donor's corrupt state spreads.
	{"unverified-copy", "internal/node/replica/learner.go", []edit{{
		`if l.inView && step.FastDigest(t.state, sumsOf(t.head.State)) != n.gen.start.Digest {`,
		`if l.inView && t.state.Transition != n.gen.start.Transition {`,
	}, {
		`if v.Digest != n.gen.start.Digest {`,
		`if n.state.Transition != n.gen.start.Transition {`,
	}}},
	// A checkpoint resets the early-stopping count. A resumed run stops later.
	{"early-stopping-forgotten", "internal/engine/step/snapshot.go", []edit{{
		`	s.setMeta(m)`,
		`	m.Stopping.Wait = 0
	s.setMeta(m)`,
	}}},
	// Membership ignores incarnations. A restarted node counts as the dead member (I7).
	{"incarnation-ignored", "internal/net/view/view.go", []edit{{
		`func(m Member) bool { return m.Node() == n })`,
		`func(m Member) bool { return m.ID == n.ID })`,
	}, {
		`	if c := v.cached(); c != nil {
		if rank, ok`,
		`	if c := v.cached(); c != nil && n.ID == "" {
		if rank, ok`,
	}}},
	// A group closes without the closing all-reduce. A neighbor loses the last step.
	{"no-closing-all-reduce", "internal/node/replica/generation.go", []edit{{
		`n.begin(now, step.FarewellAttempt(n.task, n.state))`,
		`g.closing = true
	n.emit(CloseGroup{View: g.name})`,
	}}},
	// A lost node is excluded forever. It never trains again.
	{"excluded-forever", "internal/net/view/detection.go", []edit{{
		`p.excludedUntil = ps.now.Add(ps.cfg.Retry << min(p.losses, 8))`,
		`p.excludedUntil = ps.now.Add(ps.cfg.Retry << 24)`,
	}}},
	// A proposal outlives one of its members. One death stops all nodes.
	{"dead-member-waited-for", "internal/net/view/peers.go", []edit{{
		`if was&^p.marks&available != 0 {`,
		`if was&^p.marks&available != 0 && !p.gone {`,
	}}},
	// The last n mod world elements are in no chunk. They get no gradient.
	{"remainder-dropped", "allreduce/chunks.go", []edit{{
		`return n/world*c + min(c, n%world), n/world*(c+1) + min(c+1, n%world)`,
		`return n / world * c, n / world * (c + 1)`,
	}}},
	// An early frame is kept without a copy. The transport overwrites it.
	{"held-frame-not-copied", "allreduce/receive.go", []edit{{
		`f.Payload, f.More = f.appendPayload(wire64(room)[:0]), nil`,
		`_ = room`,
	}}},
	// The largest exponent carries over to the next attempt. Exponents depend on a process's history.
	{"max-exponent-not-reset", "allreduce/exact/sum.go", []edit{{
		`b.added, b.ints, b.seen = 0, 0, None`,
		`b.added, b.ints = 0, 0`,
	}}},
	// Only the last rank's exponents count. Overflows on other ranks are missed.
	{"max-exponent-of-last-rank", "internal/engine/step/judge.go", []edit{{
		`exact.MergeSeen(vd.grad, h.GradSeen)`,
		`copy(vd.grad, h.GradSeen)`,
	}}},
	// The best weights alias the parameters. Training changes them.
	{"best-is-an-alias", "internal/engine/step/callbacks.go", []edit{{
		`s.best = append(s.best[:0], best...)`,
		`s.best = best`,
	}}},
	// An epoch's last step uses the next epoch's order. Samples are missed or repeated (I1).
	{"epoch-advances-early", "shard/plan.go", []edit{{
		`return step / uint64(p.StepsPerEpoch())`,
		`return (step + 1) / uint64(p.StepsPerEpoch())`,
	}}},
	// A donor serves an outdated copy of its state. The second joining node rejects it.
	{"stale-blob", "internal/node/replica/generation.go", []edit{{
		`	n.donor.current = nil
`,
		``,
	}}},
	// A checkpoint is written from the live state. It matches no version.
	{"snapshot-not-copied", "internal/node/replica/snapshots.go", []edit{{
		`step.Snapshot(n.task, source)`,
		`step.Snapshot(n.task, n.state)`,
	}}},
	// The final save is skipped during another one. A finished run has no final checkpoint.
	{"final-save-skipped", "internal/node/replica/snapshots.go", []edit{{
		`(final || n.snapshots.policy.Writes(n.gen.rank) && !n.snapshots.writing) {`,
		`(final || n.snapshots.policy.Writes(n.gen.rank)) && !n.snapshots.writing {`,
	}}},
	// A leaving node does not save. A graceful stop loses work.
	{"leaves-without-saving", "internal/node/replica/leave.go", []edit{{
		`checkpoint.Moment{Step: n.state.Step, Stopping: true}`,
		`checkpoint.Moment{Step: n.state.Step}`,
	}}},
	// Header digests cover only the first block. Bit flips elsewhere reach the model (I9).
	{"digest-block-fixed", "internal/engine/step/checksums.go", []edit{{
		`block := int(s.Transition % watchBlocks)`,
		`block := 0`,
	}, {
		`vectors := [][]float32{s.params[:s.dense]}`,
		`vectors := [][]float32{s.params[:s.dense/watchBlocks]}`,
	}}},
	// A proposal is acknowledged while the group runs. The view starts from an old version.
	{"ack-before-quiet", "internal/net/view/member.go", []edit{{
		`	m.endGroup("another view was accepted")
	if m.phase == idle {`,
		`	m.endGroup("another view was accepted")
	if m.phase != running {`,
	}}},
	// A sign of life does not end a suspicion. No view is proposed.
	{"suspicion-never-cleared", "internal/net/view/peers.go", []edit{{
		`p.fact, p.gone, p.pinging, p.reporter = f, false, false, Node{}`,
		`p.fact, p.gone, p.reporter = f, false, Node{}`,
	}}},
	// A stopping group ignores a lost member. The last step never ends.
	{"loss-ignored-while-stopping", "internal/net/view/detection.go", []edit{{
		`	ps.strain(p)
	if ps.inGroup(n) {`,
		`	ps.strain(p)
	if ps.phase == running && ps.inGroup(n) {`,
	}}},
	// A node ignores others' final state. A finished run restarts.
	{"trains-after-the-end", "internal/net/view/peers.go", []edit{{
		`if p.fact.Finished {`,
		`if p.fact.Finished && p.fact.Entry == 0 {`,
	}}},
	// The result is computed from memory, not the checkpoint. After a bit flip, it names a model that nobody has.
	{"result-from-memory", "internal/node/replica/host.go", []edit{{
		`return version > 0 && h.savedVersion == version`,
		`return version > 0 && h.savedVersion > version`,
	}}},
	// min_nodes applies to the first view only. Too few nodes train.
	{"min-nodes-only-at-start", "internal/net/view/coordinator.go", []edit{{
		`case here < c.cfg.MinNodes:`,
		`case c.last == nil && here < c.cfg.MinNodes:`,
	}}},
	// Pruning keeps the oldest checkpoints. A run resumes near its start.
	{"prune-keeps-the-oldest", "checkpoint/policy.go", []edit{{
		`return older[:max(0, len(older)-p.Keep)]`,
		`return older[min(p.Keep, len(older)):]`,
	}}},
	// A file's digest is not checked. A run resumes from a corrupt checkpoint.
	{"unverified-file", "checkpoint/read.go", []edit{{
		`if got != f.SHA256 {`,
		`if got == (Hash{}) {`,
	}}},
	// A learner applies log entries after acknowledging a view. It may have to go back (I8).
	{"advances-after-ack", "internal/node/replica/learner.go", []edit{{
		`return !n.views.Bound() && !n.leaving && n.exiting == nil
}`,
		`return !n.leaving && n.exiting == nil
}`,
	}}},
	// A learner applies a log entry twice. Others copy its incorrect state.
	{"log-entry-applied-twice", "internal/engine/catchup/logentry.go", []edit{{
		`	step.Commit(t, s, a, vd, mean, parallel)
	return nil`,
		`	step.Commit(t, s, a, vd, mean, parallel)
	step.Commit(t, s, a, vd, mean, parallel)
	return nil`,
	}}},
	// An evaluation's log entry only increases the version. History and best weights are missing.
	{"log-entry-skipped", "internal/engine/catchup/logentry.go", []edit{{
		`	step.Commit(t, s, a, vd, mean, parallel)
	return nil`,
		`	if e.Elements == 0 {
		s.Transition, s.Next = s.Transition+1, step.Update
		return nil
	}
	step.Commit(t, s, a, vd, mean, parallel)
	return nil`,
	}}},
	// A learner asks to join while it is behind. The others wait.
	{"caught-up-too-early", "internal/node/replica/learner.go", []edit{{
		`n.gen == nil && n.state.Transition >= l.newest`,
		`n.gen == nil`,
	}}},
	// A piece goes into the wrong log entry. The background copy fails.
	{"piece-of-another-log-entry", "internal/node/replica/learner_requests.go", []edit{{
		`catchup.Window(t.body, uint64(r.span.lo)`,
		`catchup.Window(l.transfers[0].body, uint64(r.span.lo)`,
	}}},
	// The majority is reported as faulty. Correct nodes are expelled (I9).
	{"majority-ignored", "internal/net/view/faults.go", []edit{{
		`if string(d) != major {`,
		`if string(d) == major && len(count) > 1 {`,
	}}},
	// Spot checks are not compared. An incorrect gradient reaches the model (I9).
	{"spot-check-ignored", "internal/engine/step/attempt.go", []edit{{
		`return c.Digest != claims[0].Digest })`,
		`return c.Rank < 0 })`,
	}}},
	// An exchange adds only the first part of each other rank. The statistics depend on the nodes (I4).
	{"part-lost", "internal/engine/step/exchange.go", []edit{{
		`			r.senders[mb] = claim{rank, mb, uint64(checksum)}
`,
		`			r.senders[mb] = claim{rank, mb, uint64(checksum)}
			if rank > 0 && i > 0 {
				parts[mb] = nil
			}
`,
	}}},
	// The parts that have arrived are not compared with those that were sent. A corrupt one reaches the model (I9).
	{"part-corrupt-in-transit", "internal/engine/step/exchange_checks.go", []edit{{
		`return h.exchanges.Received != sent })`,
		`return h.exchanges.Received == ^sent })`,
	}}},
	// Spot checks compare only gradients, which all ranks compute from the same incorrect sums (I9).
	{"parts-not-in-digest", "internal/engine/step/spotcheck.go", []edit{{
		`	w.hash.sum ^= w.lockstep.checksum
`,
		``,
	}}},
	// A dispute does not compare the parts. One faulty node raises the exponents, or ends the run (I9).
	{"disputed-parts-ignored", "internal/engine/step/exchange_checks.go", []edit{{
		`if first == len(disputed.senders) {`,
		`if first <= len(disputed.senders) {`,
	}}},
	// No rollback follows an expulsion. Incorrect gradients stay in the model.
	{"no-rollback", "internal/node/replica/snapshots.go", []edit{{
		`step.CopyState(n.state, n.snapshots.spare, n.parallel)
`,
		`n.snapshots.version = n.state.Transition
`,
	}}},
	// A joining node is admitted whatever its link. The members wait for its copy, however long that takes.
	{"slow-joiner-admitted", "internal/node/replica/entrance.go", []edit{{
		`	if rate == 0 {
		return ""`,
		`	if rate >= 0 {
		return ""`,
	}}},
	// A joining node does not measure its uplink. Every step waits for its sums.
	{"uplink-ignored", "internal/node/replica/entrance.go", []edit{{
		`rate, verb, copying := e.up.rate, "sends", 0.0`,
		`rate, verb, copying := 0.0, "sends", 0.0`,
	}}},
	// A node joins long before it has the data. The members wait for its samples.
	{"joins-without-data", "internal/node/replica/entrance.go", []edit{{
		`n.entrance.dataLeft > shortHoldUp`,
		`n.entrance.dataLeft < 0`,
	}}},
	// Names decide between two runs that train. A node at a reused address ends a healthy run.
	{"trained-node-gives-way", "internal/node/adoption/adoption.go", []edit{{
		`	case own.Stage >= Trained:`,
		`	case own.Stage >= Member && other.Stage >= Member && other.Name < own.Name:
		return Refuse, IsNew
	case own.Stage >= Trained:`,
	}}},
	// A learner mixes pieces of two attempts. The background copy fails.
	{"piece-of-a-repeated-attempt", "internal/node/replica/transfer.go", []edit{{
		`		if p.attempt != e.ID {`,
		`		if p.attempt == 0 {`,
	}}},
	// A member offers log entries that it lacks. Learners take them for steps without a gradient.
	{"serves-missing-log-entries", "internal/node/replica/donor.go", []edit{{
		`	s.forgetSilent(now)
	s.alignTo(n.state.Transition)
`,
		`	s.forgetSilent(now)
`,
	}}},
	// Every node counts as having the state. A machine is turned off, and its steps are lost.
	{"safe-before-the-copy", "internal/node/replica/holdings.go", []edit{{
		`all[i].State = all[i].State && all[i].fact.Transition == newest`,
		`all[i].State = true
		all[i].version = newest`,
	}}},
	// The state of a failed node is forgotten. A joining node trains from step 0 in silence.
	{"later-state-dropped", "internal/net/view/later.go", []edit{{
		`return valid && !p.forgone &&`,
		`return valid && !p.gone && !p.forgone &&`,
	}}},
	// A node leaves while another copies its state. The run waits for it to return.
	{"donor-leaves-at-once", "internal/node/replica/handover.go", []edit{{
		`if nodes, _ := n.successors(); nodes == nil {`,
		`if len(n.views.Standbys()) == 0 {`,
	}}},
	// The copy of a checkpoint has no time limit. dlnode stop never ends.
	{"stop-waits-for-a-hung-disk", "internal/node/replica/health.go", []edit{{
		`if !n.snapshots.writing && !fetching {`,
		`if !n.snapshots.writing {`,
	}}},
	// join resumes a stopped run. A run that the user has ended is trained.
	{"stopped-run-resumed", "internal/node/joining/joining.go", []edit{{
		` && (!last.Stopped || resumeStopped):`,
		`:`,
	}}},
	// join stays in its run. The next run waits for that machine.
	{"second-run-ignored", "internal/node/joining/joining.go", []edit{{
		`there != nil && there.Fingerprint != current`,
		`there == nil && current == [32]byte{}`,
	}}},
}
