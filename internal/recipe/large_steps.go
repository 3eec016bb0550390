package recipe

import (
	"cmp"
	"fmt"
	"math"
)

// The optimizers of a first job that fine-tunes a published model, by their names in the job file.
const (
	AdamW        = "adamw"
	WhitenedMuon = "whitened_muon"
)

// With WhitenedMuon, adapters learn in large steps as much as with AdamW in small ones, so a step has work for more
// machines. bench/pretrained/large_steps.py measures these constants.
const (
	// LargeStep is the batch size for WhitenedMuon, divided by that for AdamW.
	LargeStep = 4
	// labelStep replaces it if the answers are labels. The exact match of these is higher with smaller steps.
	labelStep = 2

	usualMachines    = 8    // a step has a microbatch for each, if the run is long enough
	fewestLargeSteps = 23   // a shorter run gets a smaller batch
	largeStepRate    = 1.25 // the learning rate, divided by that for AdamW
	fullRateBatch    = 32   // a smaller batch has a noisier gradient, and gets a lower rate
)

// Within these limits, a microbatch of more than two chats needs little memory.
const (
	shortChat   = 256  // tokens, as sequence_length
	narrowModel = 1024 // hidden size
)

// WhitenedMuon is the default only within these limits. They cover the measured batch sizes and models.
const (
	mostMeasuredEpochs  = 2      // in six epochs, WhitenedMuon overfitted more than AdamW
	shortestRun         = 750    // samples in all epochs
	longestRun          = 48_000 // likewise; four times the longest that was measured
	widestMeasuredModel = 2048   // hidden size
)

// suitsLargeSteps reports whether WhitenedMuon is the default for a language model, unless a flag speaks against it.
func (m *Method) suitsLargeSteps(d Data, b *Base) bool {
	isChats := d.Info.Padded
	hasMeasuredBatch := m.run(d) >= shortestRun && m.run(d) < longestRun
	needsManyEpochs := b.Epochs == 0 && m.Epochs > mostMeasuredEpochs
	return isChats && hasMeasuredBatch && !needsManyEpochs && b.Width <= widestMeasuredModel
}

// reasonForAdamW returns why the user's flags speak against WhitenedMuon for a language model, or "" if they do not.
func (m *Method) reasonForAdamW(d Data, b *Base) string {
	switch {
	case b.Epochs > mostMeasuredEpochs:
		return "it overfits less in many --epochs"
	case b.SlowLink && m.run(d) >= LongRun: // a shorter run has too few steps for rounds
		return "a slow --link may need rounds of local steps"
	}
	return b.NeedsAdamW
}

// chooseOptimizer enlarges the steps of a method with AdamW if the user asks for that, or if it is the default. It
// returns a note if a flag has overridden the default.
func (m *Method) chooseOptimizer(d Data, b *Base) (notes []string) {
	isDefault := b.Optimizer == "" && m.suitsLargeSteps(d, b)
	if reason := m.reasonForAdamW(d, b); isDefault && reason != "" {
		const text = "the optimizer is AdamW, because %s; --optimizer %s chooses the one for large batches"
		return []string{fmt.Sprintf(text, reason, WhitenedMuon)}
	}
	if isDefault {
		m.ForLabels = new(m.largerSteps(d, b, labelStep))
	}
	if isDefault || b.Optimizer == WhitenedMuon {
		m.Optimizer = WhitenedMuon
		m.use(m.largerSteps(d, b, LargeStep))
	}
	return nil
}

// StepSize has the fields of a [Method] that depend on the batch size.
type StepSize struct {
	Batch, Micro int
	Rate         string
	Quantized    bool
}

// largerSteps returns the steps for WhitenedMuon, with some times the batch of a language model's method for AdamW.
func (m *Method) largerSteps(d Data, b *Base, times int) StepSize {
	s := StepSize{Batch: cmp.Or(b.Batch, growBatch(m.Batch, times*m.Batch, int(m.samples(d)), m.Epochs)), Micro: m.Micro}
	if d.Info.Padded { // a pair of chats shares the beginning of the template
		s.Micro = 2
		// Two short chats have too few tokens for fast matrix products.
		if d.Info.InputLen() <= shortChat && b.Width <= narrowModel {
			s.Micro = max(s.Micro, s.Batch/DealtUnits)
		}
	}
	s.Micro = min(s.Micro, s.Batch)
	s.Quantized = s.Batch/s.Micro >= DealtUnits
	s.Rate = rateForBatch(largeStepRate*loraRate(m.run(d), b.Width), s.Batch)
	return s
}

func (m *Method) use(s StepSize) {
	m.Batch, m.Micro, m.Rate, m.Quantized = s.Batch, s.Micro, s.Rate, s.Quantized
}

// UseStepsForLabels halves large steps that are the default, and reports whether the method has such steps.
func (m *Method) UseStepsForLabels() bool {
	if m.ForLabels != nil {
		m.use(*m.ForLabels)
	}
	return m.ForLabels != nil
}

// rateForBatch returns the learning rate of WhitenedMuon for a batch size, given that for a large batch.
func rateForBatch(rate float64, batch int) string {
	return fmt.Sprintf("%.2g", rate*math.Sqrt(float64(min(batch, fullRateBatch))/fullRateBatch))
}

// LargeBatch returns the batch size for a job with WhitenedMuon that needs large microbatches. The batch grows until a
// step has work for eight machines, as far as the length of the run allows.
func LargeBatch(batch, microbatch, samples, epochs int) int {
	return growBatch(batch, usualMachines*microbatch, samples, epochs)
}

// growBatch doubles a batch size until it reaches the wanted one, or the run would have too few steps.
func growBatch(batch, wanted, samples, epochs int) int {
	largest := min(samples, samples*epochs/fewestLargeSteps)
	for batch < wanted && 2*batch <= largest {
		batch *= 2
	}
	return batch
}
