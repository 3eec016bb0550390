package recipe

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/nn"
)

// classifier is a binary classifier with given predictions. Its records are also its training set.
type classifier struct {
	Model
	labels  []float32
	p       []float32 // the probability of class 1
	softmax bool      // it has a unit for each class
}

func (c classifier) Forecasts(context.Context) ([]Forecast, error) { return nil, nil }

func (c classifier) Training(ctx context.Context, visit func(x, label []float32)) error {
	return c.Predict(ctx, func(x, label, _ []float32) { visit(x, label) })
}

func (c classifier) Predict(_ context.Context, visit func(x, label, values []float32)) error {
	for i, p := range c.p {
		values := []float32{p}
		if c.softmax {
			values = []float32{1 - p, p}
		}
		visit(nil, c.labels[i:i+1], values)
	}
	return nil
}

func (c classifier) results(t *testing.T) *Results {
	t.Helper()
	o := Output{Kind: Classes, Units: 1, Label: dataset.Label{Len: 1, Classes: 2}, loss: nn.LossOf(binaryLoss)}
	if c.softmax {
		o.Units, o.loss = 2, nn.LossOf(classLoss)
	}
	results, err := o.Kind.Score(t.Context(), o, c)
	if err != nil {
		t.Fatal(err)
	}
	return results
}

// patterned returns a classifier of n records, of which one in every is positive. Many predictions are tied, and the
// first one is wrong with certainty.
func patterned(n, every int) classifier {
	c := classifier{labels: make([]float32, n), p: make([]float32, n)}
	for i := range n {
		level := i * 37 % 41
		if i%every == 0 {
			c.labels[i] = 1
			level += i * 11 % 30
		}
		c.p[i] = float32(level) / 70
	}
	return c
}

func scoreNamed(t *testing.T, card *scorecard.Card, name string) scorecard.Score {
	t.Helper()
	i := slices.IndexFunc(card.Scores, func(s scorecard.Score) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("there is no score %s in %+v", name, card)
	}
	return card.Scores[i]
}

// The values are those of roc_auc_score and log_loss in scikit-learn 1.9.1, for probabilities in float32.
func TestAUCAndLogLossEqualThoseOfScikitLearn(t *testing.T) {
	for _, c := range []struct {
		n, every              int
		auc, logLoss, trivial float64
	}{
		{200, 2, 0.74005, 0.7056435942649841, 0.6931471805599452},
		{1000, 50, 0.6460714285714286, 0.3948921263217926, 0.098039113279732},
	} {
		for _, softmax := range []bool{false, true} {
			model := patterned(c.n, c.every)
			model.softmax = softmax
			card := model.results(t).Card(nil)
			auc, loss := scoreNamed(t, card, "auc"), scoreNamed(t, card, "log_loss")
			got := []float64{auc.Tuned.Value, loss.Tuned.Value, loss.Baseline.Value}
			want := []float64{c.auc, c.logLoss, c.trivial}
			if !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 1e-6 }) {
				t.Errorf("%d records, softmax %t: got %v, want %v", c.n, softmax, got, want)
			}
		}
	}
}

func TestBinaryScoresOfTwoModelsAreCompared(t *testing.T) {
	model, constant := patterned(200, 2), patterned(200, 2)
	constant.p = slices.Repeat([]float32{0.01}, 200)
	for _, c := range []struct {
		own, base classifier
		want      scorecard.Verdict
	}{{model, constant, scorecard.Better}, {constant, model, scorecard.Worse}, {model, model, scorecard.Same}} {
		card := c.own.results(t).Card(c.base.results(t))
		for _, name := range []string{"auc", "log_loss"} {
			if s := scoreNamed(t, card, name); s.Verdict != c.want {
				t.Errorf("%s: got %q, want %q", name, s.Verdict, c.want)
			}
		}
	}
}

func TestTheAUCNeedsBothClassesAndFinitePredictions(t *testing.T) {
	diverged := patterned(30, 2)
	diverged.p[3] = float32(math.NaN())
	for _, model := range []classifier{patterned(30, 1), diverged} {
		card := model.results(t).Card(nil)
		shown := slices.ContainsFunc(card.Scores, func(s scorecard.Score) bool { return s.Name == "auc" })
		if shown || !strings.Contains(strings.Join(card.Notes, "\n"), "AUC is not shown") {
			t.Errorf("got %+v", card)
		}
	}
}

func TestTheIntervalOfTheAUCCoversTheTruthWithARareClass(t *testing.T) {
	const seed, trials, positives, negatives, distance = 1, 400, 5, 200, 1.5
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	truth := (1 + math.Erf(distance/2)) / 2 // for two normal distributions with the variance 1
	covered, width := 0, 0.0
	for range trials {
		b := &binaryResults{classes: slices.Concat(slices.Repeat([]int{1}, positives), make([]int, negatives))}
		for _, class := range b.classes {
			b.margins = append(b.margins, float32(random.NormFloat64()+distance*float64(class)))
		}
		auc := b.meanPlacement(b.placements(), 0)
		if auc.Low <= truth && truth <= auc.High {
			covered++
		}
		width += (auc.High - auc.Low) / trials
	}
	if covered < 0.95*trials || width > 0.75 {
		t.Errorf("%d of %d intervals cover the truth; their mean width is %.2f", covered, trials, width)
	}
}
