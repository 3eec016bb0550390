package inference

import (
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
)

// BesideTraining is like OfTask, with microbatches that take little memory from the training that continues meanwhile.
func BesideTraining(t *task.Task, params []float32) *Predictor {
	p := OfTask(t, params)
	p.micro = microbatchSize(p.Model, p.micro)
	return p
}

// WorkingBytes estimates the memory beside the weights: that of generating one sequence of some tokens if the model can, and otherwise
// that of Predict on some threads.
func (p *Predictor) WorkingBytes(threads, tokens int) int64 {
	if p.text != nil {
		if d, err := nn.NewDecoder(p.spec, []int{tokens}, 1); err == nil {
			pass, _ := p.Model.WorkspaceBytes(1, p.defaultLimits().rows)
			return int64(d.Bytes() + pass)
		}
	}
	const liveOutputs = 3 // of an inference workspace: the input and the output of a layer, and a skip connection
	var widest int64
	for _, layer := range p.Model.Summary() {
		widest = max(widest, layer.Memory)
	}
	return int64(threads*p.micro) * liveOutputs * widest
}
