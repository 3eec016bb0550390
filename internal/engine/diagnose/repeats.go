package diagnose

// A sampleHash identifies the input and the label of a sample.
type sampleHash struct{ input, label uint64 }

// repeats counts how often the inputs and the labels of held-out samples occur in the training set. All held-out
// samples must be added first.
type repeats struct {
	heldOut [2][]sampleHash // of the validation set and the test set

	// These count training samples. Their keys are those of the held-out samples.
	samples        map[sampleHash]int32
	inputs, labels map[uint64]int32

	trained int // the number of training samples
}

func newRepeats() *repeats {
	return &repeats{samples: map[sampleHash]int32{}, inputs: map[uint64]int32{}, labels: map[uint64]int32{}}
}

func (r *repeats) addHeldOut(split int, h sampleHash) {
	r.heldOut[split] = append(r.heldOut[split], h)
	r.samples[h], r.inputs[h.input], r.labels[h.label] = 0, 0, 0
}

func (r *repeats) addTraining(h sampleHash) {
	r.trained++
	incrementIfPresent(r.labels, h.label)
	if incrementIfPresent(r.inputs, h.input) {
		incrementIfPresent(r.samples, h)
	}
}

func incrementIfPresent[K comparable](counts map[K]int32, key K) bool {
	n, present := counts[key]
	if present {
		counts[key] = n + 1
	}
	return present
}

// copies returns how many samples of each held-out split equal a training sample, unless that is a coincidence.
func (r *repeats) copies() (n [2]int) {
	if r.coincidental() {
		return n
	}
	for i, split := range r.heldOut {
		for _, h := range split {
			if r.samples[h] > 0 {
				n[i]++
			}
		}
	}
	return n
}

// maxOddsRatio is how much an equal input may raise the odds that two separate records have the same label.
const maxOddsRatio = 4

// coincidental reports whether samples with equal inputs are separate records, like the impressions of a click log with
// few features. Copies always have the same label. Separate records differ in it almost as often as random samples do.
func (r *repeats) coincidental() bool {
	var same, different float64             // labels of a held-out sample and a training sample with its input
	var sameByChance, otherByChance float64 // likewise with any training sample
	for _, split := range r.heldOut {
		for _, h := range split {
			if r.inputs[h.input] == 0 {
				continue
			}
			agreement := float64(r.samples[h]) / float64(r.inputs[h.input])
			same += agreement
			different += 1 - agreement
			chance := float64(r.labels[h.label]) / float64(r.trained)
			sameByChance += chance
			otherByChance += 1 - chance
		}
	}
	// If nearly all labels are equal, a few agreements without any difference are no evidence of copies. Hence the 1.
	allowed := float64(maxOddsRatio*different) + 1
	return otherByChance > 0 && same*otherByChance <= allowed*sameByChance
}
