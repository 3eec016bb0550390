package recipe

import (
	"cmp"
	"fmt"
	"strings"
)

// The learning rates for the adapters of a text encoder. docs/results.md has their scores.
const (
	smallEncoderRate = 0.0015 // up to smallEncoderWidth
	wideEncoderRate  = 0.0003
)

// fullTuning is the name of a method that trains all layers.
const fullTuning = "full fine-tuning"

// smallEncoderWidth is the hidden size up to which an encoder needs, and tolerates, a higher learning rate.
const smallEncoderWidth = 384

// tradeForAdapters changes a plan that trains all layers of a text encoder, if the job is for several machines or the
// user asks for WhitenedMuon. The plan then trains adapters in large steps, so that the machines have more to compute
// and far less to exchange. This is not the default, because the score can be lower.
func (p *Plan) tradeForAdapters(d Data, b *Base) {
	if b == nil || b.Input != Text || p.Method.Frozen {
		return
	}
	adapted := p.Method
	adapted.adaptEncoder(p.Kind, d, b)
	isDivisible := adapted.Batch > adapted.Micro // retrieval on few pairs keeps a single microbatch
	isDefault := b.Optimizer == "" && b.ForMachines && isDivisible
	switch {
	case isDefault && b.NeedsAdamW != "":
		const text = "all layers are trained with AdamW, because %s; --optimizer %s trains adapters, " +
			"which suit several machines better"
		p.Notes = append(p.Notes, fmt.Sprintf(text, b.NeedsAdamW, WhitenedMuon))
	case isDefault:
		const text = "for several machines, the job trains adapters in large batches, which can lower the score; " +
			"--optimizer %s trains all layers, as does a job for one machine"
		p.Notes = append(p.Notes, fmt.Sprintf(text, AdamW))
		p.Method = adapted
	case b.Optimizer == WhitenedMuon:
		p.Method = adapted
	}
}

// adaptEncoder changes a method from training all layers with AdamW to training adapters with WhitenedMuon.
func (m *Method) adaptEncoder(k Kind, d Data, b *Base) {
	m.Name = strings.Replace(m.Name, fullTuning, "LoRA", 1)
	m.Fields, m.Frozen = adapterFields(b), true
	m.Epochs = cmp.Or(b.Epochs, m.Epochs) // they limit the batch
	rate := smallEncoderRate
	if b.Width > smallEncoderWidth {
		rate = wideEncoderRate
	}
	if NeedsMicrobatch(k) {
		m.Micro = cmp.Or(b.Batch, m.Micro) // for such a task, the user's batch size is that of the microbatch
		m.Batch = LargeBatch(m.Micro, m.Micro, int(m.samples(d)), m.Epochs)
	} else {
		m.Batch = cmp.Or(b.Batch, growBatch(m.Batch, LargeStep*m.Batch, int(m.samples(d)), m.Epochs))
		m.Micro = min(m.Micro, max(1, m.Batch/usualMachines))
	}
	m.Optimizer, m.Rate, m.Quantized = WhitenedMuon, rateForBatch(rate, m.Batch), true
}
