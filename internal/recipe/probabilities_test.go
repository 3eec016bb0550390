package recipe

import (
	"context"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/nn"
)

// classifier is a binary classifier with given predictions. Its records are also its training set.
type classifier struct {
	Model
	labels  []float32
	p       []float32 // the probability of class 1
	softmax bool      // it has a unit for each class
	weights confidence.Weights
}

func (c classifier) Len() int { return len(c.p) }

func (c classifier) Weights(context.Context) (confidence.Weights, error) { return c.weights, nil }

func (c classifier) TrainingWeights(context.Context) (confidence.Weights, error) {
	return c.weights, nil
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
	all := slices.Concat(card.Scores, card.WeightedScores)
	i := slices.IndexFunc(all, func(s scorecard.Score) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("there is no score %s in %+v", name, card)
	}
	return all[i]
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

// weighted returns the classifier with weights, of which some are 0.
func (c classifier) weighted() classifier {
	for i, label := range c.labels {
		c.weights = append(c.weights, float64(i%5)*(2.5-1.5*float64(label))+binaryValue(i%3 == 0))
	}
	return c
}

// The values are those of scikit-learn 1.9.1 with sample_weight: log_loss, roc_auc_score, accuracy_score,
// balanced_accuracy_score, and log_loss for the weighted rate. The rate and the mean prediction follow.
func TestWeightedScoresEqualThoseOfScikitLearn(t *testing.T) {
	longtest.Only(t)
	for _, c := range []struct {
		n, every int
		want     []float64
	}{
		{1000, 50, []float64{0.3726927, 0.3926091, 0.8744844, 0.4378168, 0.0100201, 0.0013123, 0.2872864}},
		{30000, 7, []float64{0.3962549, 0.7801439, 0.8520745, 0.6867624, 0.2483125, 0.0679534, 0.3005272}},
	} {
		card := patterned(c.n, c.every).weighted().results(t).Card(nil)
		var got []float64
		for _, name := range []string{"log_loss", "auc", "accuracy", "balanced_accuracy"} {
			got = append(got, scoreNamed(t, card, "weighted_"+name).Tuned.Value)
		}
		rate := card.WeightedRates[0]
		got = append(got, scoreNamed(t, card, "weighted_log_loss").Baseline.Value, rate.Observed, rate.Predicted)
		if !slices.EqualFunc(got, c.want, func(a, b float64) bool { return math.Abs(a-b) < 1e-6 }) {
			t.Errorf("%d records: got %v, want %v", c.n, got, c.want)
		}
	}
}

func TestWeightsChangeNoUnweightedScore(t *testing.T) {
	plain, weighted := patterned(1000, 50).results(t).Card(nil), patterned(1000, 50).weighted().results(t).Card(nil)
	if !reflect.DeepEqual(plain.Scores, weighted.Scores) || plain.WeightedScores != nil {
		t.Errorf("got %+v without weights, and %+v with them", plain, weighted)
	}
}

func TestWeightsThatAreAllZeroAreIgnoredWithANote(t *testing.T) {
	model := patterned(30, 2)
	model.weights = make(confidence.Weights, 30)
	card := model.results(t).Card(nil)
	if card.WeightedScores != nil || !strings.Contains(strings.Join(card.Notes, "\n"), "all of them are 0") {
		t.Errorf("got %+v", card)
	}
}

// subsampled returns a calibrated model of rare clicks, and a model with ten times its odds, which fits the records as
// they are. Nine in ten negatives were dropped, and only the first model knows the weights.
func subsampled() (calibrated, inflated classifier) {
	for i := range 2000 {
		odds, every := float32(0.01), 11
		if i%2 == 1 {
			odds, every = 0.1, 2
		}
		label := binaryValue(i/2%every == 0)
		calibrated.labels = append(calibrated.labels, float32(label))
		calibrated.weights = append(calibrated.weights, 10-9*label)
		calibrated.p, inflated.p = append(calibrated.p, odds/(1+odds)), append(inflated.p, 10*odds/(1+10*odds))
	}
	inflated.labels = calibrated.labels
	return calibrated, inflated
}

func TestAComparisonUsesTheWeightsOfEitherModel(t *testing.T) {
	calibrated, inflated := subsampled()
	for _, c := range []struct {
		own, base       classifier
		plain, weighted scorecard.Verdict
		whose           string
	}{
		{calibrated, inflated, scorecard.Worse, scorecard.Better, "this model"},
		{inflated, calibrated, scorecard.Better, scorecard.Worse, "other model"},
	} {
		card := c.own.results(t).Card(c.base.results(t))
		plain, weighted := scoreNamed(t, card, "log_loss"), scoreNamed(t, card, "weighted_log_loss")
		const entropy = 0.1687 // of the weighted rate, 591 in 14,681
		isFitted := math.Abs(weighted.Baseline.Value-entropy) < 0.001
		if plain.Verdict != c.plain || weighted.Conclusion != c.weighted || !isFitted {
			t.Errorf("got %+v and %+v", plain, weighted)
		}
		if got := card.Notes[len(card.Notes)-1]; got != "both models are scored with the sample weights of "+c.whose {
			t.Errorf("got the note %q", got)
		}
	}
}

func TestAModelThatNeverPredictsTheRareClassIsJudgedByItsProbabilities(t *testing.T) {
	calibrated, _ := subsampled()
	want := []string{
		"baseline (most frequent class): weighted balanced accuracy 0.5, weighted accuracy 0.96",
		"baseline (class frequencies): weighted log loss 0.169, weighted AUC 0.5",
		"weighted rate of class 1: observed 0.0403, mean prediction 0.0402",
	}
	if got := calibrated.results(t).Card(nil).Notes; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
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
		b := &Probabilities{classes: slices.Concat(slices.Repeat([]int{1}, positives), make([]int, negatives))}
		for _, class := range b.classes {
			b.margins = append(b.margins, float32(random.NormFloat64()+distance*float64(class)))
		}
		auc := b.meanPlacement(b.placements(nil), nil, 0)
		if auc.Low <= truth && truth <= auc.High {
			covered++
		}
		width += (auc.High - auc.Low) / trials
	}
	if covered < 0.95*trials || width > 0.75 {
		t.Errorf("%d of %d intervals cover the truth; their mean width is %.2f", covered, trials, width)
	}
}
