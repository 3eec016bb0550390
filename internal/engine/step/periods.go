package step

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// A task with periods scores each period, and then learns it as an epoch. The table's last period may still grow, so
// the next run, or night, has to learn that one again. The state therefore holds a copy of itself from the start of
// its current period, and any checkpoint can start a night:
//
//	night 1   ─ score 1 ─ learn 1 ─┬─ score 2 ─ learn 2
//	night 2                        └─ score 2 ─ learn 2, with more rows ─┬─ score 3 ─ learn 3
//	night 3                                                              └─ ...
//
// A night is a fork, whose steps and epochs count from 0. All that decides the bits of a step carries over.

// PeriodStart is the part of [Meta] that a night takes from the start of a period. It is never modified.
type PeriodStart struct {
	Period    int     `json:"period"` // the number of periods before it, in all nights
	Steps     uint64  `json:"steps"`  // likewise
	GradExps  []int16 `json:"grad_exponents"`
	TrainExps []int16 `json:"train_exponents"`
	EvalExps  []int16 `json:"evaluation_exponents"`
}

const (
	keptPeriods       = 100 // whose scores a state has
	periodStartPrefix = "period_start/"
)

// scoredSteps returns the number of steps whose samples score the period that begins at a step. They are full steps,
// unless the period has none.
func (t *Task) scoredSteps(first uint64) int {
	return max(1, min(t.MostScoredSteps(), t.Plan.PeriodOf(first).Samples.Len()/t.Plan.Global))
}

// evalMicrobatches returns the number of microbatches of the evaluation after so many steps.
func (t *Task) evalMicrobatches(step uint64) int {
	if t.HasPeriods() {
		return t.scoredSteps(step) * t.Plan.Microbatches(step)
	}
	return t.EvalPlan.Microbatches()
}

// scoredSamples is [Task.samplesOf] for the evaluation of a period. Consecutive microbatches are from one shard.
func (t *Task) scoredSamples(mb microbatch, list []int) []int {
	steps := t.scoredSteps(mb.step)
	return t.Plan.Samples(mb.step+uint64(mb.index%steps), mb.index/steps, list)
}

// scorePeriod returns the result of the successful evaluation of a period.
func (t *Task) scorePeriod(s *State, a *Attempt, vd *Verdict) report.Period {
	planned := t.Plan.PeriodOf(a.Step)
	period := t.Supply.Periods.All[planned.Index]
	scored := report.Period{
		Number: t.Supply.Periods.First + planned.Index + 1, From: period.From, To: period.To,
		LastGroup: period.LastGroup, Rows: planned.Samples.Len(), Samples: vd.Count,
		WeightedScores: t.weightedScores(a, vd), Accepted: period.Accepted,
	}
	for _, x := range t.validated(s, a, vd).Scalars {
		scored.Scores = append(scored.Scores, report.Number(x))
	}
	return scored
}

// checkPeriod returns an error if the night must stop before the period that an attempt has scored. The night then
// never finishes, so the model of the night before it stays.
func (t *Task) checkPeriod(s *State, a *Attempt, vd *Verdict) error {
	period := t.Supply.Periods.All[t.Plan.PeriodOf(a.Step).Index]
	if period.Fresh == "" || period.Accepted {
		return nil
	}
	if vd.Count == 0 && diagnose.MaySelectNone(int(vd.found.skipped), t.Supply.Unselected) {
		return nil
	}
	scored := t.scorePeriod(s, a, vd)
	var err error
	if period.EndsFirstNight {
		err = firstNight(&s.Meta, t.Night().First, t.Scalars(), t.Supply.Unselected).CheckEnd(scored, period.Fresh)
	} else {
		err = diagnose.CheckPeriod(scored, period.Fresh, s.Periods, t.Scalars())
	}
	if err != nil {
		return err
	}
	valid := float64(vd.Count) / float64(max(1, vd.Count+vd.found.skipped))
	return t.checkSpans(s, scored, valid, period.Spans)
}

// firstNight returns what a state has learned. earlier is the number of periods before its night.
func firstNight(m *Meta, earlier int, scalars []string, unselected float64) diagnose.FirstNight {
	losses := map[int]float64{}
	for _, e := range m.History {
		losses[earlier+e.Epoch] = float64(e.Train[0])
	}
	return diagnose.FirstNight{Learned: m.Periods, TrainingLosses: losses, Scalars: scalars, Unselected: unselected}
}

// Harm describes the bad period from which the model of an unfinished night has not recovered, or returns "".
func (m *Meta) Harm(scalars []string) string {
	if m.PeriodStart == nil {
		return ""
	}
	const anyShare = 1 // a period without rows does no harm
	return firstNight(m, max(0, m.PeriodStart.Period-len(m.History)), scalars, anyShare).Harm()
}

// checkSpans scores each span of a period alone, and returns an error if some are bad. Each node does all of that, so
// that neither the headers nor the state need more sums. The scores do not depend on the node. valid is the share of
// the rows that are not skipped.
func (t *Task) checkSpans(s *State, period report.Period, valid float64, spans []supply.Span) error {
	const mostScored = 20_000 // samples of a span
	if t.Backbone != nil {    // the state lacks its weights
		return nil
	}
	var scored []report.Period
	for _, span := range slices.Backward(spans) {
		data := dataset.Slice(t.Train, max(span.Lo, span.Hi-mostScored), span.Hi)
		v, err := t.Evaluate(context.Background(), s.params, data)
		if err != nil {
			return fmt.Errorf("scoring the rows of %s: %w", span.From, err)
		}
		own := report.Period{From: span.From, To: span.To, LastGroup: span.To}
		own.Samples = uint64(valid * float64(data.Len()))
		for _, x := range v.Scalars {
			own.Scores = append(own.Scores, report.Number(x))
		}
		scored = append(scored, own)
	}
	return diagnose.CheckSpans(period, scored, s.Periods, t.Scalars())
}

// beginPeriod commits the evaluation of a period, after it has copied the state.
func (t *Task) beginPeriod(s *State, a *Attempt, vd *Verdict, parallel ParallelFor) {
	scored := t.scorePeriod(s, a, vd)
	s.PeriodStart = s.startOfPeriod(scored.Number - 1)
	s.allocatePeriodStart()
	copyVectors(parallel, s.periodStart, s.learned())
	s.Periods = append(slices.Clone(s.Periods[max(0, len(s.Periods)-keptPeriods+1):]), scored)
	t.commitExponents(s, vd)
	s.setNext(Update)
}

// startOfPeriod returns what a night takes from this state, if it begins with the period of a number.
func (m *Meta) startOfPeriod(number int) *PeriodStart {
	own := m.Clone()
	return &PeriodStart{number, m.Inherited + m.Step, own.GradExps, own.TrainExps, own.EvalExps}
}

// learned returns the parameters and the optimizer state, not copies.
func (s *State) learned() [][]float32 {
	all := append([][]float32{s.params}, s.slots...)
	if s.stability != nil {
		all = append(all, s.stability)
	}
	return all
}

// allocatePeriodStart allocates or drops the vectors of the copy, as the metadata says.
func (s *State) allocatePeriodStart() {
	if s.PeriodStart == nil {
		s.periodStart = nil
		return
	}
	for _, v := range s.learned()[len(s.periodStart):] {
		s.periodStart = append(s.periodStart, pages.Float32s(len(v)))
	}
}

// periodStartTensors returns the copy as the tensors of a checkpoint.
func (t *Task) periodStartTensors(s *State) []checkpoint.Tensor {
	if s.periodStart == nil {
		return nil
	}
	start := &State{params: s.periodStart[0], dense: s.dense, denseSlots: s.denseSlots}
	start.slots = s.periodStart[1:][:len(s.slots)]
	if s.stability != nil {
		start.stability = s.periodStart[1+len(s.slots)]
	}
	start.Next, start.averaged = Evaluate, s.averaged
	start.findTables(t)
	all := slices.Concat(tensors.Of(t.Trained, "", start.params), t.slotTensors(start), start.rawTensors())
	for i := range all {
		all[i].Name = periodStartPrefix + all[i].Name
	}
	return all
}

// periodsChecksum updates crc with the metadata on periods.
func (m *Meta) periodsChecksum(crc uint32) uint32 {
	if p := m.PeriodStart; p != nil {
		crc = crc32.Update(crc, castagnoli, tensors.Bytes([]uint64{uint64(p.Period), p.Steps}))
		crc = crc32.Update(crc, castagnoli, tensors.Bytes(slices.Concat(p.GradExps, p.TrainExps, p.EvalExps)))
	}
	for _, p := range m.Periods {
		crc = crc32.Update(crc, castagnoli, tensors.Bytes([]uint64{uint64(p.Number), p.Samples}))
		crc = crc32.Update(crc, castagnoli, tensors.Bytes(p.Scores))
		crc = crc32.Update(crc, castagnoli, tensors.Bytes(p.WeightedScores))
	}
	return crc
}

// NightStart returns the checkpoint that the next night is forked from. It has the state from the start of the period
// that snap is in. With atEnd, it has the state after that period, which must be the last of a finished night.
func NightStart(snap *checkpoint.Snapshot, atEnd bool) (*checkpoint.Snapshot, error) {
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil {
		return nil, fmt.Errorf("meta.json: %w", err)
	}
	from := m.PeriodStart
	if from == nil { // it is the start of a night
		return snap, nil
	}
	start := &checkpoint.Snapshot{Job: snap.Job, Data: snap.Data, Model: snap.Model}
	var copied []checkpoint.Tensor
	for _, x := range snap.State {
		name, isCopy := strings.CutPrefix(x.Name, periodStartPrefix)
		x.Name = name
		if isCopy {
			copied = append(copied, x)
		} else {
			start.State = append(start.State, x)
		}
	}
	if atEnd {
		from = m.startOfPeriod(from.Period + 1)
	} else {
		start.Model, start.State = replaced(start.Model, copied), replaced(start.State, copied)
	}
	isLater := func(p report.Period) bool { return p.Number > from.Period }
	var err error
	start.Meta, err = json.Marshal(Meta{
		Inherited: from.Steps, GradExps: from.GradExps, TrainExps: from.TrainExps, EvalExps: from.EvalExps,
		Periods: slices.DeleteFunc(m.Periods, isLater),
	})
	return start, err
}

// replaced returns some tensors, each replaced by the one of its name among others, if there is one.
func replaced(all, others []checkpoint.Tensor) []checkpoint.Tensor {
	all = slices.Clone(all)
	for i := range all {
		if x, ok := checkpoint.Find(others, all[i].Name); ok {
			all[i] = x
		}
	}
	return all
}

// beginNight completes the initial state of a task with periods.
func (t *Task) beginNight(s *State) error {
	s.setNext(Evaluate)
	if isOwnStart := t.from != nil && t.from.Transition == 0 && bytes.Equal(t.from.Job, t.canonical); isOwnStart {
		var m Meta
		if err := json.Unmarshal(t.from.Meta, &m); err != nil {
			return fmt.Errorf("the start of the run: meta.json: %w", err)
		}
		if len(m.GradExps) != len(s.GradExps) || len(m.TrainExps) != len(s.TrainExps) ||
			len(m.EvalExps) != len(s.EvalExps) {
			return fmt.Errorf("the start of the run: meta.json has the exponents of another model")
		}
		s.Inherited, s.Periods = m.Inherited, m.Periods
		s.GradExps, s.TrainExps, s.EvalExps = m.GradExps, m.TrainExps, m.EvalExps
	} else if t.from != nil && t.Night().First > 0 {
		if err := t.inheritScores(s); err != nil {
			return fmt.Errorf("fork: %w", err)
		}
	}
	t.earlierSteps = s.Inherited
	return nil
}

// inheritScores gives a night the scores of the earlier periods, if another job has computed the same ones.
func (t *Task) inheritScores(s *State) error {
	earlier, err := job.Restore(t.from.Job)
	if err != nil || !slices.Equal((&job.Job{Maths: *earlier}).Named().Figures(), t.Job.Named().Figures()) {
		return err
	}
	var m Meta
	err = json.Unmarshal(t.from.Meta, &m)
	s.Periods = m.Periods
	return err
}

// IsOtherNight reports whether a run with a canonical job, which is not this run, is a night of the same job.
func (t *Task) IsOtherNight(run [32]byte, canonical []byte) bool {
	return t.HasPeriods() && run != t.Trajectory && bytes.Equal(canonical, t.canonical)
}

// stepKey returns the number that keys the random numbers of a step.
func (t *Task) stepKey(step uint64) uint64 { return t.earlierSteps + step }

// LacksStart reports whether the task is a night after the first that was built without its initial state. It must not
// be trained.
func (t *Task) LacksStart() bool { return t.Night().First > 0 && t.from == nil }
