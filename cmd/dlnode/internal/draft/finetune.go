package draft

import (
	"fmt"
	"math"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/family"
)

// method is a way to fine-tune a model.
type method struct {
	name         string
	pretrained   string // the fields of that section other than from, as indented lines
	fields       string // select what is trained
	rate         string // learning rate
	batch, micro int
	epochs       int
	steps        int     // minimum length of the run, for small datasets
	perEpoch     int     // steps; 0 means one pass
	validation   float64 // the fraction that is held out
	stopsEarly   bool    // if there is a validation set
	frozen       bool    // most of the published weights are not trained
	int8         bool    // bench/pretrained/precision.py shows a gain without a loss
	use          string  // the command that uses the result, with a verb for the run directory
}

// The numbers of samples per class that decide the method. bench/firstjobs/pretrained.py compares the results with logistic regression.
const (
	enoughToValidate = 30  // with fewer, holding out a tenth costs accuracy, and measures little
	enoughToAdapt    = 100 // with fewer, adapters do not beat a frozen backbone
)

// samplesPerClass returns the mean number of samples per class or label. A regression counts as two classes.
func samplesPerClass(d Data) int { return d.Samples / max(2, d.Info.Classes, d.Info.Target) }

// Validates reports whether the job that fine-tunes an encoder or an image model on some data has a validation set.
func Validates(d Data) bool {
	return d.Held || d.Samples == 0 || samplesPerClass(d) >= enoughToValidate
}

// methodFor returns the method for an encoder or an image model. The features of image models and of embedding models transfer well, and
// those of a frozen backbone are computed only once. Other encoders must learn to summarize a text, and are small enough to be trained
// as a whole.
func methodFor(d Data, m *family.Model) method {
	how := method{use: "predict %s FILE...", frozen: true}
	if Validates(d) {
		how.validation = 0.1
	}
	if m.Head == family.Embedding {
		how.pretrained = "\n  head: embedding # the head reads the model's sentence embeddings"
	}
	switch {
	case m.Length == 0:
		how.use = "predict %s IMAGE..."
		how.linearProbe(d, m)
		how.fields += " # to train all layers, remove this line and use a learning rate of 0.0001"
	case m.Head == family.Embedding && samplesPerClass(d) < enoughToAdapt:
		how.linearProbe(d, m)
		how.fields += fmt.Sprintf(" # with %d samples per class or more, lora: {rank: 8, alpha: 1} is better", enoughToAdapt)
	case m.Head == family.Embedding:
		how.name, how.rate, how.batch, how.micro, how.epochs, how.steps = "LoRA and a new head", "0.01", 16, 8, 2, 100
		how.fields = "lora: {rank: 8, alpha: 1} # the small alpha lets the adapters learn more slowly than the head"
		how.shrink(d)
	default:
		how.name, how.rate, how.batch, how.micro, how.epochs, how.steps = "full fine-tuning", "0.00005", 16, 8, 3, 150
		how.fields, how.stopsEarly = "# lora: {rank: 8} # needs less memory and less bandwidth; use a learning rate of 0.001", true
		how.frozen, how.int8 = false, true
		how.shrink(d)
	}
	return how
}

// linearProbe makes m train only the output layer. With the penalty, a new one converges to a regularized logistic or ridge regression,
// so it needs no early stopping.
func (m *method) linearProbe(d Data, model *family.Model) {
	const batch, minSteps = 32, 50
	m.name, m.fields = "the head on the frozen backbone", "trainable_from: "+family.OutputLayer
	m.rate, m.batch, m.micro, m.epochs = "0.001", batch, batch/4, 20
	if !model.KnowsNames(d.Info.ClassNames) && !model.KnowsIDs(d.Info.ClassNames) {
		m.name, m.rate = "a new head on the frozen backbone", "0.01"
		if d.Samples > 0 { // the loss is a mean over the samples and the targets
			l2 := strconv.FormatFloat(1/(m.samples(d)*float64(d.Info.Target)), 'g', 2, 64)
			m.pretrained += "\n  head_l2: " + l2 + " # the L2 penalty of the new head; lower it if you add samples"
		}
	}
	if d.Samples == 0 {
		return
	}
	steps := math.Ceil(m.samples(d) / batch)
	m.batch = int(math.Ceil(m.samples(d) / steps)) // a short last batch would have a noisy gradient
	m.micro = (m.batch + 3) / 4
	if steps < minSteps {
		m.perEpoch = minSteps
	}
}

// samples returns the approximate number of samples that remain for training.
func (m *method) samples(d Data) float64 { return math.Ceil(float64(d.Samples) * (1 - m.validation)) }

// shrink adapts a method to a small number of training samples: the batch shrinks to as little as a quarter, and the number of epochs
// grows up to fivefold.
func (m *method) shrink(d Data) {
	const stepsPerEpoch = 10
	if d.Samples == 0 {
		return
	}
	steps := func() float64 { return math.Ceil(m.samples(d) / float64(m.batch)) }
	for least := m.batch / 4; m.batch > least && steps() < stepsPerEpoch; {
		m.batch /= 2
	}
	m.micro = min(m.micro, m.batch/2)
	m.epochs = min(max(m.epochs, int(math.Ceil(float64(m.steps)/steps()))), 5*m.epochs)
}

// FineTuning returns the text of a job that fine-tunes an encoder or an image model. from is its name or directory. If d.Samples is 0,
// the data is a placeholder.
func FineTuning(d Data, from string, m *family.Model) string {
	return methodFor(d, m).job(d, from, publishedHead(d, m))
}

// job returns the text of a job that uses the method.
func (m method) job(d Data, from string, h head) string {
	b := &writer{published: true}
	summary := m.name + ". Replace the data with your own."
	if d.Samples > 0 {
		summary = fmt.Sprintf("%s, with %d training samples.", m.name, d.Samples)
	}
	b.header(d, summary, fmt.Sprintf("To use:      dlnode "+m.use+"\n# To export:   dlnode export %[1]s %[2]s-tuned/", "runs/"+d.Name, d.Name))
	if m.pretrained == "" {
		b.line("pretrained: %s", Quote(from))
	} else {
		b.line("pretrained:\n  from: %s%s", Quote(from), m.pretrained)
	}
	b.data(d)
	b.line("%s", m.fields)
	if m.frozen {
		b.line("checkpoint: {shared_base: true} # the run directory holds the frozen weights once, as they were published")
	}
	if m.int8 {
		b.line("precision: int8 # of the matrix products in training; the weights are never quantized")
	}
	rest := h.rareClasses(d)
	b.line("loss: %s\nmetrics: [%s]", h.loss, h.metrics)
	for _, line := range rest {
		b.line("%s", line)
	}
	b.line("optimizer: {adamw: {learning_rate: {schedule: linear, initial: %s, warmup_ratio: 0.1}}}", m.rate)
	b.line("batch: {global: %d, microbatch: %d} # enough microbatches for %d nodes", m.batch, m.micro, (m.batch+m.micro-1)/m.micro)
	b.line("epochs: %d", m.epochs)
	if m.perEpoch > 0 {
		b.line("steps_per_epoch: %d # more than one pass over the few samples", m.perEpoch)
	}
	if m.validation == 0 {
		b.line("# validation: {split: 0.2} # measures the model, which then learns from fewer samples")
		return b.String()
	}
	if d.Held {
		b.line("validation: {split: %v} # the dataset has its own validation set, which is used instead", m.validation)
	} else {
		b.line("validation: {split: %v}", m.validation)
	}
	if m.stopsEarly {
		b.line("early_stopping: {monitor: val_loss, patience: %d, restore_best: true}", max(2, m.epochs/4))
	}
	return b.String()
}

// publishedHead is like headFor, but two classes have an output each, as in Transformers and timm, unless the model has one output.
func publishedHead(d Data, m *family.Model) head {
	table, _ := d.Spec.(*dataset.TextCSV)
	classes, labels := d.Info.Classes, d.Info.Preprocess.MultiLabel() || table != nil && table.MultiLabel != ""
	if classes == 2 && m.Outputs != 1 {
		classes++
	}
	return headFor(classes, d.Info.Target, labels, false)
}
