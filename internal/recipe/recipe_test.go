package recipe

import (
	"math"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

func init() {
	nn.RegisterLoss("hinge", nn.CustomLoss{Classes: true})
	nn.RegisterLoss("pinball", nn.CustomLoss{})
}

func TestTheTaskFollowsFromTheLabelsOfTheLossAndFromTheData(t *testing.T) {
	t.Parallel()
	text := &dataset.Preprocess{Windows: &dataset.Windows{}}
	for _, c := range []struct {
		loss string
		info dataset.Info
		want Kind
	}{
		{classLoss, dataset.Info{Target: 1, Classes: 3}, Classes},
		{"categorical_crossentropy", dataset.Info{Target: 3, Classes: 3}, Classes},
		{"hinge", dataset.Info{Target: 1, Classes: 3}, Classes},
		{binaryLoss, dataset.Info{Target: 1}, Classes},
		{binaryLoss, dataset.Info{Target: 2}, Labels},
		{"huber", dataset.Info{Target: 1, Classes: 2}, Regression},
		{"pinball", dataset.Info{Target: 1}, Regression},
		{classLoss, dataset.Info{Sequence: true}, Steps},
		{classLoss, dataset.Info{Sequence: true, Padded: true}, Steps},
		{"hinge", dataset.Info{Sequence: true, Preprocess: text}, Corpus},
		{classLoss, dataset.Info{Sequence: true, Padded: true, Preprocess: text}, Chat},
	} {
		if got := Of(&job.Maths{Loss: c.loss}, c.info); got != c.want {
			t.Errorf("%s on %+v: got %v, want %v", c.loss, c.info, got, c.want)
		}
	}
	for spec, want := range map[dataset.Spec]Kind{&dataset.Chats{}: Chat, &dataset.Corpus{}: Corpus, &dataset.CSV{}: Classes} {
		m := &job.Maths{Loss: classLoss, Data: spec}
		if got := OfJob(m); got != want {
			t.Errorf("a job on %s: got %v, want %v", spec.Kind(), got, want)
		}
	}
}

func TestAnswersAndBaselinesReadAnOutputAlike(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		loss      string
		info      dataset.Info
		threshold float64
		values    []float32
		answer    Answer
		predicted []float32
	}{
		"softmax":   {classLoss, dataset.Info{Target: 1}, 0, []float32{.25, .125, .625}, Answer{Classes: []Choice{{2, .625}, {0, .25}}}, []float32{2}},
		"threshold": {binaryLoss, dataset.Info{Target: 1}, .2, []float32{.25}, Answer{Classes: []Choice{{1, .25}, {0, .75}}}, []float32{1}},
		"scores":    {"hinge", dataset.Info{Target: 1}, 0, []float32{7, 3}, Answer{Classes: []Choice{{0, 7}, {1, 3}}}, []float32{0}},
		"labels":    {binaryLoss, dataset.Info{Target: 3}, 0, []float32{.75, .5, 1}, Answer{Labels: []Choice{{0, .75}, {2, 1}}}, []float32{1, 0, 1}},
		"steps":     {classLoss, dataset.Info{Target: 2, Sequence: true}, 0, []float32{.5, .5, 0, 1}, Answer{Steps: []Choice{{0, .5}, {1, 1}}}, []float32{0, 1}},
		"numbers":   {"huber", dataset.Info{Target: 2}, 0, []float32{3, -4}, Answer{}, []float32{3, -4}},
	} {
		o := Outputs(&job.Maths{Loss: c.loss}, c.info, nil)[0]
		o.Units = len(c.values)
		o.Decision.Threshold = c.threshold
		if diff := cmp.Diff(c.answer, o.Decode(c.values, 2)); diff != "" {
			t.Errorf("%s: the answer differs (-want +got):\n%s", name, diff)
		}
		if got := o.Kind.Baseline(o).Predicted(c.values); !slices.Equal(got, c.predicted) {
			t.Errorf("%s: the baseline is compared with %v, want %v", name, got, c.predicted)
		}
	}
}

func TestChoices(t *testing.T) {
	nan := float32(math.NaN())
	for _, c := range []struct {
		loss string
		out  []float32
		k    int
		want []Choice
	}{
		{"sparse_categorical_crossentropy", []float32{0.2, 0.5, 0.3}, 1, []Choice{{1, 0.5}}},
		{"sparse_categorical_crossentropy", []float32{0.2, 0.5, 0.3}, 2, []Choice{{1, 0.5}, {2, 0.3}}},
		{"sparse_categorical_crossentropy", []float32{nan, 0.5, nan}, 1, []Choice{{1, 0.5}}},
		{"categorical_crossentropy", []float32{0.2, 0.4, 0.4}, 9, []Choice{{1, 0.4}, {2, 0.4}, {0, 0.2}}},
		{"binary_crossentropy", []float32{0.75}, 1, []Choice{{1, 0.75}}},
		{"binary_crossentropy", []float32{0.5}, 1, []Choice{{0, 0.5}}},
		{"binary_crossentropy", []float32{0.25}, 2, []Choice{{0, 0.75}, {1, 0.25}}},
		{"binary_crossentropy", []float32{0.25, 0.75}, 1, nil},
		{"mean_squared_error", []float32{3}, 1, nil},
	} {
		p := Outputs(&job.Maths{Loss: c.loss}, dataset.Info{Target: len(c.out)}, nil)[0]
		p.Units = len(c.out)
		if got := p.Choices(c.out, c.k); !slices.Equal(got, c.want) {
			t.Errorf("%s, %v: got %v, want %v", c.loss, c.out, got, c.want)
		}
	}
}
