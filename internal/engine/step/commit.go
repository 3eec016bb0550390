package step

import "github.com/dlnode/dlnode/train/report"

// Commit applies a successful attempt to the state, identically on every node. It can't fail. It overwrites mean.
func Commit(t *Task, s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	s.Transition++
	if a.Overflow != nil { // other retries depend on the hardware, so they don't count here
		s.Repeats++
	}
	if !a.ValidatesBase() { // in which some ranks may compute nothing
		t.commitRowGroups(s, vd)
	}
	if a.Fed != nil {
		s.Feed.consume(a.Fed)
	}
	switch a.Kind {
	case Update:
		t.update(s, a, vd, mean, parallel)
	case Evaluate:
		switch {
		case t.HasPeriods():
			t.beginPeriod(s, a, vd, parallel)
		case a.ValidatesBase():
			t.commitBase(s, a, vd)
		case s.Next == Update:
			t.skipTraining(s)
			fallthrough
		default:
			t.validateBatch(s, a, vd, mean, parallel)
		}
	case Restore:
		t.restore(s)
		s.setNext(Finish)
	case Finish:
		s.setNext(Done)
	case Pause:
		s.Feed.Pauses, s.Feed.Saves = false, false
	}
	if t.HasFeed() && (s.Feed.Saves || EpochComplete(t, s, a.Kind) != nil) {
		s.Feed.Pauses = true
	}
}

func (t *Task) update(s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	steps := Steps(t, a)
	if vd.Skip {
		s.Skipped += steps
	} else {
		t.trainer.update(t, s, a, vd, mean, parallel)
		commitGrids(s.GradExps, vd.grad, t.slacksOf(Update).grad)
	}
	s.Samples += vd.Count
	s.Step += steps
	s.Absent += t.absentBatches(a)
	if EndsEpoch(t, a) {
		t.endEpochs(s)
	}
}

// endEpochs adds the epoch that has ended to the history, and any that ended within the same round.
func (t *Task) endEpochs(s *State) {
	means := EpochMeans(t, s)
	for epoch := len(s.History) + 1; epoch <= t.Epochs(); epoch++ {
		end := t.endOf(s, epoch)
		if end > s.Step {
			break
		}
		e := report.Epoch{Epoch: len(s.History) + 1, Step: end, Samples: s.Samples, LR: report.Number(t.rate(s, end-1)), Train: means, WithinRound: end < s.Step}
		if e.WithinRound {
			first := t.EpochEnd(epoch - 1)
			e.Samples = t.plannedCount(first, end-first)
		}
		if len(s.Periods) > 0 {
			e.Validation = s.Periods[len(s.Periods)-1].Scores
		}
		s.Samples -= e.Samples
		s.History = append(s.History, e)
	}
	clear(s.Running)
	t.endCall(s)
	s.setNext(Evaluate) // also without validation, so that the best weights are those of the model
	if !t.Validates() {
		t.decideNext(s)
	}
}
