package recipe

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// embedding holds what retrieval and similarity share: a text encoder without a head, which embeds each text of a sample on its own.
type embedding struct{}

// Embeds reports whether a task trains an embedding model.
func Embeds(k Kind) bool { return k == Retrieval || k == Similarity }

// OfPairs returns the task that samples of dataset.Pairs have.
func OfPairs(info dataset.Info) Kind {
	if info.Target == 1 {
		return Similarity
	}
	return Retrieval
}

func (embedding) String() string { return "an embedding model" }

func (embedding) Usage() Usage {
	return Usage{"compute embeddings", func(model string) advice.Command {
		return advice.Dlnode("embed", model, "FILE...")
	}}
}

func (embedding) ShowsScores() bool { return true }

// Baseline returns nil, since no metric of such a job has a baseline. Only the scores have a baseline.
func (embedding) Baseline(Output) *Baseline { return nil }

func (embedding) Decode(Output, []float32, int) Answer { return Answer{} }

func (embedding) Head(Output) Head {
	return Head{Content: "the embedding, of unit length", UnitLength: true}
}

func (embedding) Check(o Output) error {
	if o.texts == 0 {
		return errors.New(o.lossName + " compares texts, and needs data of the kind pairs")
	}
	if k := OfPairs(dataset.Info{Target: o.Label.Len}); k != o.Kind {
		return fmt.Errorf("%s is for pairs with a score, and %s for those without (use %s)", similarityLoss, retrievalLoss, Loss(k))
	}
	return nil
}

// passageLength is the number of tokens of a text in a first job, unless the model accepts fewer.
const passageLength = 512

func (embedding) adapt(spec dataset.Spec, b *Base) bool {
	t := trait.Of(spec)
	if t.Samples != trait.Pairs || b.Input != Text {
		return false
	}
	*t.Length = cmp.Or(b.MaxLength, min(b.Preprocessing.Input[0], passageLength))
	return true
}

// tuning returns the plan of full fine-tuning. Its batch is one microbatch.
func (e embedding) tuning(k Kind, purpose string, d Data, b *Base) Plan {
	const batch, minSteps, maxEpochs = 32, 200, 5
	m := Method{
		Name: "embeddings for " + purpose, Command: e.Usage().Command, Fields: loraHint,
		Rate: "0.0001", Batch: batch, Micro: batch, Int8: true,
	}
	if b.Width > smallEncoderWidth {
		m.Rate = "0.00003"
	}
	m.holdOut(d, 0.1, d.Samples >= enoughToValidate)
	m.Epochs = min(int(math.Ceil(minSteps/m.steps(d))), maxEpochs)
	return Plan{Kind: k, Loss: Loss(k), Method: m}
}

// excerpt returns the beginning of text j of a sample.
func (o Output) excerpt(x []float32, j int) string {
	const shown = 64 // tokens
	tokenizer := o.data.Text
	tokens := x[j*tokenizer.MaxLen:][:tokenizer.MaxLen]
	if len(tokens) <= shown+1 || slices.Contains(tokens[:shown+2], float32(tokenizer.PaddingID())) {
		return o.text(tokens)
	}
	return o.text(tokens[:shown]) + "…"
}

// Cosine returns the cosine of the first two texts of a sample, given the values of an embedding model.
func (o Output) Cosine(values []float32) (sum float64) {
	width := o.Units / o.texts
	for j, v := range values[:width] {
		sum += float64(float64(v) * float64(values[width+j]))
	}
	return sum
}
