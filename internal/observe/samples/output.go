package samples

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// output is an output of a model, with its part of the labels.
type output struct {
	recipe.Output
	lo, hi  int               // its part of a label
	names   []string          // of its classes or values
	text    *dataset.Windows  // of a language model, else nil
	restore func(y []float32) // converts a label or a prediction to the original units
}

const (
	maxClasses = 3 // most likely classes to show
	maxNumbers = 4 // predicted values to show
)

// outputsOf lists the outputs of a task's model.
func outputsOf(t *train.Task, p *train.Predictor) (all []*output) {
	info := t.Train.Info()
	data := dataset.PreprocessingOf(info)
	at := 0
	for _, part := range (*bridge.Of(p)).All() {
		l := part.Label
		o := &output{Output: part, lo: at, hi: at + l.Len, names: l.ClassNames, restore: data.Restore}
		if o.Name != "" {
			o.restore = func(y []float32) { data.RestoreLabel(l.Name, y) }
		} else if parts := info.LabelParts(); len(parts) == info.Target && len(parts) > 1 {
			o.names = namesOf(parts)
		} else if o.Kind == recipe.Corpus {
			o.text = info.Preprocess.Windows
		} else {
			o.names = o.Head().Names
		}
		at += l.Len
		all = append(all, o)
	}
	return all
}

func namesOf(parts []dataset.Label) (names []string) {
	for _, p := range parts {
		names = append(names, p.Name)
	}
	return names
}

// class returns the class of a label, which is an index or a one-hot vector.
func (o *output) class(y []float32) int {
	y = y[o.lo:o.hi]
	if len(y) == 1 {
		return min(max(0, int(y[0]+0.5)), o.Classes()-1) // a probability may be given as any number
	}
	return slices.Index(y, slices.Max(y))
}

// className returns the name of a class or value, or its index if the name is not printable.
func (o *output) className(i int) string {
	if i < len(o.names) {
		if name := short(o.names[i], 60); name != "" {
			return name
		}
	}
	return strconv.Itoa(i)
}

// classNames returns the names of n classes.
func (o *output) classNames(n int) (all []string) {
	for i := range n {
		all = append(all, o.className(i))
	}
	return all
}

// answer compares the prediction for a sample with its label.
func (o *output) answer(out, y []float32) observe.Answer {
	if o.text != nil {
		return next(o.text, out, y)
	}
	a := observe.Answer{Name: o.Name}
	if recipe.Embeds(o.Kind) {
		a.Label, a.Output = "match", []observe.Choice{{Class: "cosine", Value: rounded(float32(o.Cosine(out)))}}
		if o.Kind == recipe.Similarity {
			a.Label = o.label(y)
		}
		return a
	}
	decoded := o.Decode(out, maxClasses)
	if decoded.Steps != nil {
		a.Label, a.Output = o.sequence(y[o.lo:o.hi], decoded.Steps)
		return a
	}
	if decoded.Classes == nil {
		y = slices.Clone(y[o.lo:o.hi])
		values := slices.Clone(o.Of(out))
		o.restore(y)
		o.restore(values)
		a.Label, a.Output = o.label(y), o.predicted(values)
		return a
	}
	class := o.class(y)
	a.Label = o.className(class)
	for _, c := range decoded.Classes {
		a.Output = append(a.Output, observe.Choice{Class: o.className(c.Class), Value: rounded(c.Probability)})
	}
	a.Right = new(decoded.Classes[0].Class == class)
	return a
}

// maxSteps is the number of time steps of a sequence that are shown.
const maxSteps = 24

// sequence returns the true and the predicted classes of the last time steps, with the accuracy over all steps.
func (o *output) sequence(y []float32, steps []recipe.Choice) (label string, predicted []observe.Choice) {
	var have, want []string
	right := 0
	for i, c := range steps {
		if y[i] == dataset.Padding {
			continue
		}
		if c.Class == int(y[i]) {
			right++
		}
		want = append(want, o.className(int(y[i])))
		have = append(have, o.className(c.Class))
	}
	first, accuracy := max(0, len(want)-maxSteps), float32(right)/float32(max(1, len(want)))
	return strings.Join(want[first:], " "), []observe.Choice{{Class: strings.Join(have[first:], " "), Value: rounded(accuracy)}}
}

// label formats a regression target, or the tags of a multi-label target.
func (o *output) label(y []float32) string {
	var parts []string
	for i, v := range y {
		switch {
		case o.Kind == recipe.Labels && v > 0.5:
			parts = append(parts, o.className(i))
		case o.Kind == recipe.Labels:
		case len(y) == 1:
			return column.Decimal(float64(v))
		case i < maxNumbers:
			parts = append(parts, o.className(i)+" "+column.Decimal(float64(v)))
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// predicted returns the most likely tags, or the first predicted values.
func (o *output) predicted(values []float32) (all []observe.Choice) {
	for i, v := range values {
		c := observe.Choice{Value: rounded(v)}
		if len(values) > 1 {
			c.Class = o.className(i)
		}
		all = append(all, c)
	}
	if o.Kind == recipe.Labels {
		slices.SortStableFunc(all, func(a, b observe.Choice) int { return cmp.Compare(b.Value, a.Value) })
	}
	return all[:min(len(all), maxNumbers)]
}

func rounded(v float32) train.Number { return train.Number(column.Rounded(float64(v))) }
