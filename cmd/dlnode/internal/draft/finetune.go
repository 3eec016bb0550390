package draft

import (
	"fmt"
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/family"
)

// method is a way to fine-tune a model.
type method struct {
	name         string
	fields       string // select what is trained
	rate         string // learning rate
	batch, micro int
	epochs       int
	steps        int    // minimum length of the run, for small datasets
	use          string // the command that uses the result, with a verb for the run directory
}

// methodFor returns the method that suits a CPU. The features of an image model transfer well and can be cached, a text encoder
// is small enough to be trained as a whole, and a language model is not.
func methodFor(m *family.Model) method {
	switch {
	case m.Head == family.Language:
		return method{
			name: "LoRA", rate: "0.001", batch: 8, micro: 2, epochs: 3, steps: 60, use: "generate %s --prompt 'The'",
			fields: "lora: {rank: 8, layers: [query, key, value, attention_output]} # trains low-rank adapters; the model stays frozen",
		}
	case m.Length == 0:
		return method{
			name: "a new head on the frozen backbone", rate: "0.003", batch: 32, micro: 8, epochs: 20, steps: 300, use: "predict %s IMAGE...",
			fields: fmt.Sprintf("trainable_from: %s # to train all layers, remove this line and use a learning rate of 0.0001", m.HeadLayers[0]),
		}
	}
	return method{
		name: "full fine-tuning", rate: "0.00005", batch: 16, micro: 8, epochs: 3, steps: 150, use: "predict %s FILE...",
		fields: "# lora: {rank: 8} # needs less memory and less bandwidth; use a learning rate of 0.001",
	}
}

// shrink adapts a method to a small number of training samples: the batch shrinks to as little as a quarter, and the number of epochs
// grows up to fivefold.
func (m *method) shrink(samples float64) {
	const stepsPerEpoch = 10
	steps := func() float64 { return math.Ceil(samples / float64(m.batch)) }
	for least := m.batch / 4; m.batch > least && steps() < stepsPerEpoch; {
		m.batch /= 2
	}
	m.micro = min(m.micro, m.batch/2)
	m.epochs = min(max(m.epochs, int(math.Ceil(float64(m.steps)/steps()))), 5*m.epochs)
}

// FineTuning returns the text of a job that fine-tunes a published model. from is its name or directory. If d.Samples is 0, the data
// is a placeholder.
func FineTuning(d Data, from string, m *family.Model) string {
	b, how := &writer{published: true}, methodFor(m)
	if _, ok := d.Spec.(*dataset.Chats); ok {
		how.use = "generate %s --chat 'Hello'"
	}
	summary := how.name + ". Replace the data with your own."
	if d.Samples > 0 {
		summary = fmt.Sprintf("%s, with %d training samples.", how.name, d.Samples)
	}
	b.header(d, summary, fmt.Sprintf("To use:      dlnode "+how.use+"\n# To export:   dlnode export %[1]s tuned/", "runs/"+d.Name))
	b.line("pretrained: %s", Quote(from))
	b.data(d)
	b.line("%s", how.fields)
	h := publishedHead(d)
	rest := h.rareClasses(d)
	b.line("loss: %s\nmetrics: [%s]", h.loss, h.metrics)
	for _, line := range rest {
		b.line("%s", line)
	}
	b.line("optimizer: {adamw: {learning_rate: {schedule: linear, initial: %s, warmup_ratio: 0.1}}}", how.rate)
	split := validationFor(d.Samples)
	if d.Samples > 0 {
		how.shrink(float64(d.Samples) * (1 - split))
	}
	b.line("batch: {global: %d, microbatch: %d} # enough microbatches for %d nodes", how.batch, how.micro, how.batch/how.micro)
	b.line("epochs: %d", how.epochs)
	if d.Samples == 0 || d.Samples >= fewWindows || d.Held {
		b.line("validation: {split: %v}", split)
		b.line("early_stopping: {monitor: val_loss, patience: %d, restore_best: true}", max(2, how.epochs/4))
	}
	return b.String()
}

// publishedHead is like headFor, but two classes have an output each, as in Transformers and timm.
func publishedHead(d Data) head {
	table, _ := d.Spec.(*dataset.TextCSV)
	classes, labels := d.Info.Classes, d.Info.Preprocess.MultiLabel() || table != nil && table.MultiLabel != ""
	if classes == 2 {
		classes++
	}
	return headFor(classes, d.Info.Target, labels, false)
}
