package recipe

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
)

// The defaults of LoRA for a published language model. bench/pretrained/chats.py measures the epochs.
const (
	minLoraSteps  = 100 // few samples get more epochs, to reach this many steps
	minLoraEpochs = 2
	maxLoraEpochs = 10
	EnoughToStop  = 30  // validation samples; with fewer, their loss is too noisy to select an epoch
	enoughToHold  = 200 // validation samples; more would take time, and not change the result
)

// The batch size and the learning rate depend on the length of the run, which is the number of samples in all epochs.
// bench/pretrained/defaults.py measures them.
const (
	// LongRun is the run length, in samples, from which a LoRA job has work for up to eight machines of any speeds.
	LongRun = 3000
	// DealtUnits is the number of microbatches in a step of such a job.
	DealtUnits = 16

	smallestBatch, largestBatch = 4, 32

	highestRate  = 0.0012 // for runs of up to tunedSamples, and models of up to tunedWidth
	steadyRate   = 0.0004 // suits runs and models of any size, and rounds of local steps
	tunedSamples = 4096
	tunedWidth   = 576
)

// loraBatch returns the batch size for a run of the given number of samples. A run that is four times as long gets
// twice the batch size and twice the steps.
func loraBatch(run float64) int {
	batch := smallestBatch
	for batch < largestBatch && run*DealtUnits*DealtUnits >= float64(LongRun*4*batch*batch) {
		batch *= 2
	}
	return batch
}

// loraRate returns the learning rate. It falls with the fourth root of the run's length, and with the square root of the model's width.
func loraRate(run float64, width int) float64 {
	longer, wider := max(1, run/tunedSamples), max(1, float64(width)/tunedWidth)
	return max(steadyRate, highestRate/math.Sqrt(math.Sqrt(longer)*wider))
}

// heldFraction returns the validation split: a tenth, or the fraction with two significant digits that gives about enoughToHold samples.
func heldFraction(samples int) float64 {
	if samples <= 10*enoughToHold {
		return 0.1
	}
	scale := 1.0
	for scale*enoughToHold < 10*float64(samples) {
		scale *= 10
	}
	return math.Floor(scale*enoughToHold/float64(samples)) / scale
}

// adapterFields returns the Method.Fields that train adapters for all projections of a transformer.
func adapterFields(b *Base) string {
	const text = "lora: # trains low-rank adapters; the model stays frozen\n  rank: 8\n  alpha: 48\n  layers: [%s]"
	layers := append([]string{"query", "key", "value", "attention_output", "feedforward_*"}, b.Projections...)
	return fmt.Sprintf(text, strings.Join(layers, ", "))
}

// languageTuning returns the plan that fine-tunes a language model with LoRA.
func languageTuning(k Kind, d Data, b *Base, command func(model string) advice.Command) Plan {
	m := Method{
		Name: "LoRA", Command: command, Batch: 8, Micro: 2, Epochs: minLoraEpochs, Frozen: true, Int8: true,
		Rate: fmt.Sprint(steadyRate), RateInRounds: fmt.Sprint(steadyRate),
		Fields: adapterFields(b),
	}
	m.holdOut(d, heldFraction(d.Samples), d.Samples >= FewSequences)
	m.StopsEarly = d.Split(m.Validation).Validation >= EnoughToStop
	if d.Samples > 0 {
		if m.samples(d)*maxLoraEpochs < float64(m.Batch*minLoraSteps) {
			m.Batch /= 2
		}
		m.Epochs = cmp.Or(b.Epochs, min(max(int(math.Ceil(minLoraSteps/m.steps(d))), minLoraEpochs), maxLoraEpochs))
		m.Batch, m.Rate = loraBatch(m.run(d)), fmt.Sprintf("%.2g", loraRate(m.run(d), b.Width))
	}
	if m.run(d) >= LongRun {
		m.Micro, m.Quantized = 1, true
		if d.Info.Padded { // a pair shares the beginning of the template, and uneven lengths even out the nodes' shares
			m.Micro = m.Batch / DealtUnits
		}
	}
	notes := m.chooseOptimizer(d, b)
	return Plan{Kind: k, Loss: classLoss, Metrics: []string{"accuracy"}, Notes: notes, Method: m}
}
