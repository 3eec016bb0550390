package step

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// With Keras' definitions, a masked loss is the mean over the unmasked timesteps of a batch: a step, or as many
// consecutive validation samples as a step may have. Each node counts them by reading the whole batch, which needs no
// communication.

// maskedMean provides nn.Batch.MeanSteps.
type maskedMean struct {
	of       microbatch // the batch that means describes; in validation, its index counts batches
	means    []float64  // [WeighedOutputs]
	bySample []float64
	x, y     []float32
	indices  []int // of the batch
	part     []int // of one of its microbatches
}

// setMeanSteps completes the loaded microbatch. One for validation may have samples of two batches.
func (s *samples) setMeanSteps(mb microbatch) error {
	if s.task.Model.WeighedOutputs() == 0 {
		return nil
	}
	m := &s.masked
	m.bySample = m.bySample[:0]
	for _, i := range s.indices {
		batch := microbatch{kind: mb.kind, step: s.task.scheme.inPlan(mb).step, index: 0, fed: mb.fed}
		if mb.kind == Evaluate && mb.fed == nil {
			batch.index = i / s.task.Job.Batch.Global
		}
		if m.of != batch {
			if err := s.countUnmasked(batch); err != nil {
				return err
			}
		}
		m.bySample = append(m.bySample, m.means...)
	}
	s.batch.MeanSteps = m.bySample
	return nil
}

// countUnmasked makes s.masked describe a batch.
func (s *samples) countUnmasked(batch microbatch) error {
	t, m := s.task, &s.masked
	if m.means == nil {
		m.means = make([]float64, t.Model.WeighedOutputs())
		m.x, m.y = make([]float32, t.Model.InputLen()), make([]float32, t.Model.TargetLen())
	}
	m.of = microbatch{}
	clear(m.means)
	data := m.list(t, batch)
	for _, i := range m.indices {
		if _, err := t.readRaw(s.ctx, batch, data, i, m.x, m.y); err != nil {
			return fmt.Errorf("dataset %s: sample %d: %w", diag.DataName(data.Info().Name), i, err)
		}
		t.Model.AddUnmaskedSteps(m.means, m.x)
		if s.work != nil {
			s.work.Add(1)
		}
	}
	for k := range m.means {
		m.means[k] /= float64(len(m.indices))
	}
	m.of = batch
	return nil
}

// list sets indices to the samples of a batch, and returns their dataset.
func (m *maskedMean) list(t *Task, batch microbatch) dataset.Dataset {
	m.indices = m.indices[:0]
	if batch.fed != nil {
		for i := range batch.fed.Len() {
			m.indices = append(m.indices, i)
		}
		return batch.fed
	}
	if batch.kind == Update {
		for index := range t.Plan.Microbatches(batch.step) {
			_, m.part = t.samplesOf(microbatch{kind: Update, step: batch.step, index: index}, m.part)
			m.indices = append(m.indices, m.part...)
		}
		return t.Train
	}
	size := t.Job.Batch.Global
	for i := batch.index * size; i < min((batch.index+1)*size, t.EvalPlan.N); i++ {
		m.indices = append(m.indices, i)
	}
	return t.Validation
}
