package recipe

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// supervised holds what the tasks with one answer for each sample share: the data that encoders and image models read, and how these models
// are fine-tuned.
type supervised struct{}

func (supervised) Usage() Usage { return predictUsage }

func (supervised) ShowsScores() bool { return false }

// textLength is the number of tokens of a text in a first job, unless the model accepts fewer.
const textLength = 256

func (supervised) adapt(spec dataset.Spec, b *Base) bool {
	if b.Input == Image {
		return adaptImages(spec, b)
	}
	if b.Input != Text || !reads(spec, trait.Texts) {
		return false
	}
	*trait.Of(spec).Text = b.textOptions()
	return true
}

func adaptImages(spec dataset.Spec, b *Base) bool {
	image, own := b.Preprocessing.Preprocess.Image, trait.Of(spec).Resize
	if own == nil {
		return false
	}
	*own.Size, *own.Color = []int{image.Height, image.Width}, image.Color
	table, isTable := spec.(*dataset.CSV)
	return !isTable || (table.Pictures != nil && table.Targets == nil)
}

func (b *Base) textOptions() text.Options {
	o := text.Default()
	o.MaxLen = cmp.Or(b.MaxLength, min(b.Preprocessing.Input[0], textLength))
	return o
}

// fineTuning adds the method and the notes for a published model to a plan. b may be nil.
func (supervised) fineTuning(p Plan, d Data, b *Base) Plan {
	if b == nil {
		return p
	}
	p.Method = methodFor(d, b)
	if b.Outputs > 0 && (b.Labels != nil || b.Input != Image) {
		p.Notes = []string{headNote(d, b)}
	}
	return p
}

// headNote says what becomes of the classifier that a model was published with.
func headNote(d Data, b *Base) string {
	classes, labels := d.Info.ClassNames, d.Info.Preprocess.TargetNames()
	switch {
	case b.Outputs == 1 && len(classes) == 2:
		return "The model keeps its trained head, whose score becomes the probability of the class " + classes[1]
	case b.Outputs == 1 && classes == nil && d.Info.Target == 1:
		return "The model keeps its trained head, which predicts a score"
	case b.KnowsNames(classes), labels != nil && slices.Equal(labels, b.Labels):
		return "The model keeps its trained head, which has the labels of the data"
	case b.KnowsIDs(classes), b.KnowsIDs(labels):
		return fmt.Sprintf("The model keeps its trained head, and the labels of the data are taken for the IDs of its outputs (%s)", b.DescribeHead())
	}
	return fmt.Sprintf("The model's trained head (%s) does not have the labels of the data, so a new one is trained", b.DescribeHead())
}

// The numbers of samples per class that decide the method. bench/firstjobs/pretrained.py compares the results with logistic regression.
const (
	enoughToValidate = 30  // with fewer, holding out a tenth costs accuracy, and measures little
	enoughToAdapt    = 100 // with fewer, adapters do not beat a frozen backbone
)

// loraHint is the Method.Fields of full fine-tuning.
const loraHint = "# lora: {rank: 8, alpha: 16} # needs less memory and less bandwidth; use a learning rate of 0.001"

// methodFor returns the method for an encoder or an image model. The features of image models and of embedding models transfer well, and
// those of a frozen backbone are computed only once. Other encoders must learn to summarize a text, and are small enough to be trained
// as a whole.
func methodFor(d Data, b *Base) Method {
	perClass := d.Samples / max(2, d.Info.Classes, d.Info.Target) // a regression counts as two classes
	m := Method{Command: predictUsage.Command, Frozen: true, Batch: 16, Micro: 8}
	m.holdOut(d, 0.1, perClass >= enoughToValidate)
	if b.Embeds {
		m.Pretrained = "\n  head: embedding # the head reads the model's sentence embeddings"
	}
	switch {
	case b.Input == Image:
		m.Command = predict("IMAGE...")
		m.linearProbe(d, b)
		m.Fields += " # to train all layers, remove this line and use a learning rate of 0.0001"
	case b.Embeds && perClass < enoughToAdapt:
		m.linearProbe(d, b)
		m.Fields += fmt.Sprintf(" # with %d samples per class or more, lora: {rank: 8, alpha: 1} is better", enoughToAdapt)
	case b.Embeds:
		m.Name = "LoRA and a new head"
		m.Fields = "lora: {rank: 8, alpha: 1} # the small alpha lets the adapters learn more slowly than the head"
		m.Rate, m.Epochs = "0.01", 2
		m.shrink(d, 100)
		if m.run(d) >= LongRun { // the gradient is small, so it needs no quantization
			m.Micro = m.Batch / DealtUnits
		}
	default:
		m.Name = fullTuning
		m.Fields = loraHint
		m.Rate, m.Epochs = "0.00005", 3
		m.StopsEarly = true
		m.Frozen, m.Int8 = false, true
		m.shrink(d, 150)
	}
	return m
}

// linearProbe makes m train only the output layer. With the penalty, a new one converges to a regularized logistic or ridge regression,
// so it needs no early stopping.
func (m *Method) linearProbe(d Data, b *Base) {
	const batch, minSteps = 32, 50
	m.Name = "the head on the frozen backbone"
	m.Fields = "trainable_from: " + b.OutputLayer
	m.Rate, m.Epochs = "0.001", 20
	m.Batch, m.Micro = batch, batch/4
	if !b.KnowsNames(d.Info.ClassNames) && !b.KnowsIDs(d.Info.ClassNames) {
		m.Name, m.Rate = "a new head on the frozen backbone", "0.01"
		if d.Samples > 0 { // the loss is a mean over the samples and the targets
			l2 := strconv.FormatFloat(1/(m.samples(d)*float64(d.Info.Target)), 'g', 2, 64)
			m.Pretrained += "\n  head_l2: " + l2 + " # the L2 penalty of the new head; lower it if you add samples"
		}
	}
	if d.Samples == 0 {
		return
	}
	steps := m.steps(d)
	m.Batch = int(math.Ceil(m.samples(d) / steps)) // a short last batch would have a noisy gradient
	m.Micro = (m.Batch + 3) / 4
	if steps < minSteps {
		m.StepsPerEpoch = minSteps
	}
}

// shrink adapts a method to a small number of training samples: the batch shrinks to as little as a quarter, and the number of epochs
// grows up to fivefold, for a run of minSteps steps.
func (m *Method) shrink(d Data, minSteps float64) {
	const stepsPerEpoch = 10
	if d.Samples == 0 {
		return
	}
	for least := m.Batch / 4; m.Batch > least && m.steps(d) < stepsPerEpoch; {
		m.Batch /= 2
	}
	m.Micro = min(m.Micro, m.Batch/2)
	m.Epochs = min(max(m.Epochs, int(math.Ceil(minSteps/m.steps(d)))), 5*m.Epochs)
}
