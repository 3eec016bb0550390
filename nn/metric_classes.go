package nn

import "math"

// softmaxed reports whether the outputs of a classifier are those of a softmax.
func (h *head) softmaxed() bool { return h.lossKind.labels != BinaryLabels }

// twoClasses reports whether the head is one sigmoid unit or two softmax units.
func (h *head) twoClasses() bool {
	return h.lossKind.labels == BinaryLabels && h.units == 1 || h.hasProbabilities() && h.softmaxed() && h.units == 2
}

// hasProbabilities reports whether the loss is a cross-entropy.
func (h *head) hasProbabilities() bool { return h.lossKind.fused() || h.clips }

// countedClasses returns the number of classes that have sums of their own. With a class index for each step, the
// stored states have unused sums for all steps, if these are within the limit.
func (h *head) countedClasses() int {
	if h.target.Sequence && !h.followsKeras && 3*h.output <= maxSums {
		return h.output
	}
	return h.units
}

// labels reads the outputs p and the label y of one sample as pairs of a probability and a label from 0 to 1.
type labels struct {
	*head
	onlyPositive bool // there is one pair, for the positive class, instead of one for each output
}

func (h *head) labels() labels { return labels{head: h} }

// positives returns the pairs of a metric that describes the positive class if there is one, and otherwise pools all outputs.
func (h *head) positives() labels { return labels{h, h.binary} }

// pooled returns a metric that adds all pairs to the same sums.
func (l labels) pooled(sums int, c counter) Metric {
	m := counted(sums, c)
	m.Averaging = MicroAverage
	if l.onlyPositive {
		m.Averaging = BinaryAverage
	}
	return m
}

// pairs returns the number of pairs.
func (l labels) pairs(p []float32) int {
	if l.onlyPositive {
		return 1
	}
	return len(p)
}

func (l labels) pair(p, y []float32, j int) (probability, label float32) {
	if l.onlyPositive && len(p) == 2 {
		j = l.decision.Positive()
	}
	switch {
	case l.lossKind.labels == ClassLabels:
		return p[j], float32(hit(classOf(y) == j))
	case l.onlyPositive:
		return l.decision.probability(p), l.decision.probability(y)
	}
	return p[j], y[j]
}

// class returns the class of a label.
func (l labels) class(y []float32) int {
	switch {
	case l.lossKind.labels == ClassLabels:
		return classOf(y)
	case len(y) == 1:
		return int(hit(y[0] > 0.5))
	}
	return argmax(y)
}

// predicted returns the class that a single-label classifier predicts.
func (h *head) predicted(p []float32) int {
	if h.binary {
		return h.decision.Class(p)
	}
	return argmax(p)
}

// classCounter counts true positives, predicted positives and actual positives, per class or over all classes: sums [classes, 3], in
// this order.
type classCounter struct {
	labels
	classes int  // 1: all pairs count as one class
	top     bool // one class is predicted, instead of all whose probability exceeds the threshold
	shares  bool // labels count by their value, as in Keras' F1Score; else by whether they are nonzero, as in its Precision and Recall
	support bool // classes are weighted by their support

	score classScore
}

// classScore computes a metric of one class from its counts. 0/0 is NaN.
type classScore func(both, predicted, actual float64) float64

func precisionOf(both, predicted, _ float64) float64 { return both / predicted }
func recallOf(both, _, actual float64) float64       { return both / actual }
func f1Of(both, predicted, actual float64) float64   { return 2 * both / (predicted + actual) }

// ofPositives returns a score of the positive class, or of all outputs pooled.
func (h *head) ofPositives(score classScore, shares bool) Metric {
	l := h.positives()
	return l.pooled(3, &classCounter{labels: l, classes: 1, shares: shares, score: score})
}

// macro returns the unweighted mean of a score over the classes.
func (h *head) macro(score classScore) Metric {
	classes := h.countedClasses()
	return counted(3*classes, &classCounter{labels: h.labels(), classes: classes, top: h.softmaxed(), score: score})
}

// f1 returns an F1 score over all units. Without a threshold, Keras predicts the greatest output, even of sigmoids.
func (h *head) f1(classes int, support bool) Metric {
	c := &classCounter{labels: h.labels(), classes: classes, shares: true, support: support, score: f1Of}
	c.top = (h.softmaxed() || h.followsKeras) && !h.ownThreshold
	return counted(3*classes, c)
}

// leastPredicted is the magnitude up to which Keras' F1Score does not predict the greatest output.
const leastPredicted = 1e-9

func (a *classCounter) maxMarks(outputs int) int { return 3 * min(a.classes, outputs) }

func (a *classCounter) count(t *tally, p, y []float32) {
	greatest, class := p[0], a.predicted(p)
	for _, v := range p[1:] {
		greatest = max(greatest, v) // NaN if there is one: then nothing is predicted
	}
	for j := range a.pairs(p) {
		v, label := a.pair(p, y, j)
		predicted, actual := a.decision.Exceeds(v), float64(label)
		switch {
		case !a.top:
		case a.followsKeras:
			predicted = v >= greatest && max(v, -v) > leastPredicted
		case a.keras && !a.binary: // all classes of a tie
			predicted = v >= greatest
		default:
			predicted = j == class && greatest == greatest
		}
		if !a.shares {
			actual = hit(actual != 0)
		}
		at := 3 * min(j, a.classes-1)
		if predicted {
			t.add(at, actual)
			t.add(at+1, 1)
		}
		t.add(at+2, actual)
	}
}

func (a *classCounter) perUnit(sums []float64, _ float64) (scores []float64) {
	for ; len(sums) > 0; sums = sums[3:] {
		scores = append(scores, a.score(sums[0], sums[1], sums[2]))
	}
	return scores
}

// value averages as scikit-learn does: a class that is neither a label nor a prediction is left out, and any other undefined score
// counts as 0. The average is undefined if all scores are.
func (a *classCounter) value(sums []float64, _ float64) float64 {
	var total, weights float64
	defined := a.keras
	for ; len(sums) > 0; sums = sums[3:] {
		weight := hit(a.keras || !a.top || sums[1]+sums[2] > 0)
		if a.support {
			weight = sums[2]
		}
		if score := a.score(sums[0], sums[1], sums[2]); !math.IsNaN(score) {
			total += float64(weight * score)
			defined = defined || weight > 0
		}
		weights += weight
	}
	if !defined {
		return math.NaN()
	}
	return quotient(total, weights)
}

// confusionCounter counts a confusion matrix: sums [classes, classes], indexed by the true class first.
type confusionCounter struct {
	labels
	classes int
}

func confusionMatrix(h *head) Metric {
	k := max(2, h.units)
	m := counted(k*k, confusionCounter{h.labels(), k})
	m.Classes = k
	return m
}

func (confusionCounter) maxMarks(int) int { return 1 }

func (c confusionCounter) count(t *tally, p, y []float32) {
	t.add(c.class(y)*c.classes+c.predicted(p), 1)
}

func (confusionCounter) value([]float64, float64) float64 {
	panic("nn: a confusion matrix has no scalar value")
}
