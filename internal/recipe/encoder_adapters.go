package recipe

import (
	"fmt"
	"strings"
)

// The learning rates for the adapters of a text encoder. bench/pretrained/eight_machines.py measures their scores.
const (
	smallEncoderRate = 0.0015 // up to smallEncoderWidth
	wideEncoderRate  = 0.001
)

// fullTuning is the name of a method that trains all layers.
const fullTuning = "full fine-tuning"

// smallEncoderWidth is the hidden size up to which an encoder needs, and tolerates, a higher learning rate.
const smallEncoderWidth = 384

// tradeForAdapters changes a plan that trains all layers of a text encoder, if the job is for several machines or the
// user asks for WhitenedMuon. The plan then trains adapters in large steps, so that the machines have more to compute
// and far less to exchange. This is not the default, because the score can be lower.
func (p *Plan) tradeForAdapters(d Data, b *Base) {
	m := &p.Method
	if b == nil || b.Input != Text || m.Frozen {
		return
	}
	if b.Optimizer == "" && b.ForMachines && b.NeedsAdamW == "" {
		const text = "for several machines, the job trains adapters in large steps, which can lower the score a little; " +
			"--optimizer %s trains all layers"
		p.Notes = append(p.Notes, fmt.Sprintf(text, AdamW))
	} else if b.Optimizer != WhitenedMuon {
		return
	}
	m.Name = strings.Replace(m.Name, fullTuning, "LoRA", 1)
	m.Fields, m.Frozen = adapterFields(b), true
	rate := smallEncoderRate
	if b.Width > smallEncoderWidth {
		rate = wideEncoderRate
	}
	m.enlargeSteps(d, b, rate)
	if NeedsMicrobatch(p.Kind) {
		m.Batch = LargeBatch(m.Batch, m.Micro, int(m.samples(d)), m.Epochs)
	} else {
		m.Micro = min(m.Micro, max(1, m.Batch/usualMachines))
	}
	m.Quantized = true
}
