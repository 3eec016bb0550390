package recipe

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// entities is named-entity recognition: an encoder predicts a tag for the first token of each word, and runs of tags are entities.
type entities struct{ steps }

func (entities) String() string { return "a model that finds entities" }

func (entities) Usage() Usage { return Usage{"find entities", predictUsage.Command} }

func (entities) ShowsScores() bool { return true }

func (k entities) is(o Output) bool { return k.steps.is(o) && o.data != nil && o.data.Text != nil }

// Baseline returns nil, since predicting no entities has a high accuracy that says nothing. The scores use that
// prediction as their baseline.
func (entities) Baseline(Output) *Baseline { return nil }

func (entities) Head(o Output) Head {
	return Head{Activation: "softmax", Content: "the probability of each tag, for each token; a word has the tag of its first token", Names: o.Label.ClassNames}
}

func (entities) adapt(spec dataset.Spec, b *Base) bool {
	t := trait.Of(spec)
	if t.Samples != trait.Tagged || b.Input != Text {
		return false
	}
	*t.Length = cmp.Or(b.MaxLength, min(b.Length, *t.Length))
	b.Tags = true
	return true
}

func (entities) suits(d Data, b *Base) bool { return b != nil && b.Tags }

// plan does not stop early: the validation loss rises with the model's confidence while its F1 still improves.
func (k entities) plan(d Data, b *Base) (Plan, error) {
	m := Method{
		Name: fullTuning + " for named entities", Command: predictUsage.Command,
		Pretrained: "\n  dropout: 0.1",
		Fields:     "# lora: {rank: 8, alpha: 16} # needs less memory and less bandwidth; use a learning rate of 0.002\nclip_norm: 1",
		Rate:       "0.00005", Batch: 32, Micro: 16, Epochs: 4, Int8: true,
	}
	if b.Width <= smallEncoderWidth {
		m.Rate = "0.0003"
	}
	m.holdOut(d, 0.1, d.Samples >= enoughToValidate)
	m.shrink(d, 200)
	p := Plan{Kind: k, Method: m}
	p.Loss, p.Metrics = k.Objective()
	if b.Outputs > 0 {
		p.Notes = []string{headNote(d, b)}
	}
	return p, nil
}

// A Tagging is a sample of tagged text, with the entities in its label and those that a model finds.
type Tagging struct {
	Words           []string // as the model reads them
	Expected, Given []tagged.Span

	expected, given []string // the tags of the words
}

// Tagging interprets a sample and the values of an output of the kind Entities.
func (o Output) Tagging(x, label, values []float32) (t Tagging) {
	t.addWindow(o, x, label, values)
	t.decode()
	return t
}

// addWindow appends the words and the tags of a sample.
func (t *Tagging) addWindow(o Output, x, label, values []float32) {
	var positions []int
	for at, step := range o.Kind.Decode(o, values, 0).Steps {
		if label[at] != dataset.Padding {
			positions = append(positions, at)
			t.expected = append(t.expected, nameOf(o.Label.ClassNames, label[at]))
			t.given = append(t.given, nameOf(o.Label.ClassNames, float32(step.Class)))
		}
	}
	for i, at := range positions {
		if i+1 < len(positions) {
			t.Words = append(t.Words, strings.ReplaceAll(o.text(x[at:positions[i+1]]), " ", ""))
		} else { // the context of the window may follow
			last, _, _ := strings.Cut(strings.TrimSpace(o.text(x[at:])), " ")
			t.Words = append(t.Words, last)
		}
	}
}

func (t *Tagging) decode() { t.Expected, t.Given = tagged.Decode(t.expected), tagged.Decode(t.given) }

// Quote returns each of some entities as its words and its type.
func (t Tagging) Quote(entities []tagged.Span) (all []string) {
	for _, e := range entities {
		all = append(all, fmt.Sprintf("%s (%s)", strings.Join(t.Words[e.Start:e.End], " "), e.Type))
	}
	return all
}
