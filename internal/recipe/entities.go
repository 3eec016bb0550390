package recipe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tagged"
)

// entities is named-entity recognition: an encoder predicts a tag for the first token of each word, and runs of tags are entities.
type entities struct{ steps }

func (entities) String() string { return "a model that finds entities" }

func (entities) Usage() Usage { return Usage{"find entities", predictUsage.Command} }

func (entities) ShowsScores() bool { return true }

func (k entities) is(o Output) bool { return k.steps.is(o) && o.data != nil && o.data.Text != nil }

// Baseline is nil, since the trivial answer has no entities and an F1 of 0. Its accuracy is high, and says nothing.
func (entities) Baseline(Output) *Baseline { return nil }

func (entities) Head(o Output) Head {
	return Head{Activation: "softmax", Content: "the probability of each tag, for each token; a word has the tag of its first token", Names: o.Label.ClassNames}
}

func (entities) adapt(spec dataset.Spec, b *Base) bool {
	s, ok := spec.(*dataset.Tagged)
	if !ok || b.Input != Text {
		return false
	}
	s.MaxLen = cmp.Or(b.MaxLength, min(b.Length, s.MaxLen))
	b.Tags = true
	return true
}

func (entities) suits(d Data, b *Base) bool { return b != nil && b.Tags }

// plan does not stop early: the validation loss rises with the model's confidence while its F1 still improves.
func (k entities) plan(d Data, b *Base) (Plan, error) {
	m := Method{
		Name: "full fine-tuning for named entities", Command: predictUsage.Command,
		Pretrained: "\n  dropout: 0.1",
		Fields:     "# lora: {rank: 8, alpha: 16} # needs less memory and less bandwidth; use a learning rate of 0.002\nclip_norm: 1",
		Rate:       "0.00005", Batch: 32, Micro: 16, Epochs: 4, Validation: 0.1, Int8: true,
	}
	const smallWidth = 384 // such encoders need, and tolerate, a higher rate
	if b.Width <= smallWidth {
		m.Rate = "0.0003"
	}
	if !d.Held && d.Samples < enoughToValidate {
		m.Validation = 0
	}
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
}

// Tagging interprets a sample and the values of an output of the kind Entities.
func (o Output) Tagging(x, label, values []float32) (t Tagging) {
	var positions []int
	var expected, given []string
	for at, step := range o.Kind.Decode(o, values, 0).Steps {
		if label[at] != dataset.Padding {
			positions = append(positions, at)
			expected = append(expected, nameOf(o.Label.ClassNames, label[at]))
			given = append(given, nameOf(o.Label.ClassNames, float32(step.Class)))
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
	t.Expected, t.Given = tagged.Decode(expected), tagged.Decode(given)
	return t
}

// Quote returns each of some entities as its words and its type.
func (t Tagging) Quote(entities []tagged.Span) (all []string) {
	for _, e := range entities {
		all = append(all, fmt.Sprintf("%s (%s)", strings.Join(t.Words[e.Start:e.End], " "), e.Type))
	}
	return all
}

// Score counts an entity as right if its type and both its ends are, as seqeval does.
func (entities) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	results := &Results{Measures: []Measure{{"entity_errors", "missed or false entities per record", Error}}}
	var found entityList
	err := s.Predict(ctx, func(x, label, values []float32) {
		t := o.Tagging(x, label, values)
		result := listed(t.Quote(t.Expected), t.Quote(t.Given), float64(found.add(len(results.Records), t)))
		result.Expected, result.Given = cmp.Or(result.Expected, "none"), cmp.Or(result.Given, "none")
		result.Input = strings.Join(t.Words, " ")
		results.Records = append(results.Records, result)
	})
	results.Statistics = found.statistics()
	return results, err
}

// An entityList holds the entities of all records.
type entityList []entity

// An entity is in the label of a record, in the model's answer, or in both.
type entity struct {
	record          int
	kind            string
	expected, given bool
}

// add adds the entities of a record, and returns how many of them are missed or false.
func (l *entityList) add(record int, t Tagging) (wrong int) {
	for i, span := range slices.Concat(t.Expected, t.Given) {
		e := entity{record, span.Type, slices.Contains(t.Expected, span), slices.Contains(t.Given, span)}
		if i < len(t.Expected) || !e.expected {
			*l = append(*l, e)
		}
		if e.expected != e.given {
			wrong++
		}
	}
	return wrong
}

// statistics returns F1, precision and recall of all entities, and then of each type if there are several.
func (l entityList) statistics() []Statistic {
	of := func(some entityList, suffix, title string) []Statistic {
		return []Statistic{
			{"entity_f1" + suffix, title + " F1", some.shareRight(1, 1)},
			{"entity_precision" + suffix, title + " precision", some.shareRight(0, 1)},
			{"entity_recall" + suffix, title + " recall", some.shareRight(1, 0)},
		}
	}
	all, byType := of(l, "", "entity"), map[string]entityList{}
	for _, e := range l {
		byType[e.kind] = append(byType[e.kind], e)
	}
	if len(byType) > 1 {
		for _, kind := range slices.Sorted(maps.Keys(byType)) {
			expected := slices.DeleteFunc(slices.Clone(byType[kind]), func(e entity) bool { return !e.expected })
			all = append(all, of(byType[kind], "_"+kind, fmt.Sprintf("%s (%d):", kind, len(expected)))...)
		}
	}
	return all
}

// shareRight returns the share of the right entities among the expected and the given ones, which have weights. It is 0 if there are none.
func (l entityList) shareRight(expected, given int) func(counts []int) float64 {
	return func(counts []int) float64 {
		right, all := 0, 0
		for _, e := range l {
			switch n := counts[e.record]; {
			case e.expected && e.given:
				right += n * (expected + given)
				all += n * (expected + given)
			case e.expected:
				all += n * expected
			default:
				all += n * given
			}
		}
		return float64(right) / float64(max(1, all))
	}
}
