package diagnose

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
)

// A sampleHash identifies the input and the label of a sample.
type sampleHash struct{ input, label uint64 }

// repeats counts how often the inputs and the labels of held-out samples occur in the training set.
type repeats struct {
	heldOut  [2][]sampleHash // of the validation set and the test set
	training []sampleHash

	// These count training samples. Their keys are those of the held-out samples whose inputs are in the training set.
	samples        map[sampleHash]int32
	inputs, labels map[uint64]int32
}

func newRepeats() *repeats {
	return &repeats{samples: map[sampleHash]int32{}, inputs: map[uint64]int32{}, labels: map[uint64]int32{}}
}

func (r *repeats) addHeldOut(split int, h sampleHash) { r.heldOut[split] = append(r.heldOut[split], h) }

func (r *repeats) addTraining(h sampleHash) { r.training = append(r.training, h) }

func inputsOf(samples []sampleHash) []record.Key {
	keys := make([]record.Key, len(samples))
	for i, h := range samples {
		keys[i] = record.Key(h.input)
	}
	return keys
}

// count fills the maps, and drops the held-out samples whose inputs are new.
func (r *repeats) count() {
	shared := record.Among(inputsOf(slices.Concat(r.heldOut[:]...)), inputsOf(r.training))
	for i := range r.heldOut {
		r.heldOut[i] = slices.DeleteFunc(r.heldOut[i], func(h sampleHash) bool { return !shared[record.Key(h.input)] })
		for _, h := range r.heldOut[i] {
			r.samples[h], r.inputs[h.input], r.labels[h.label] = 0, 0, 0
		}
	}
	for _, h := range r.training {
		incrementIfPresent(r.labels, h.label)
		if incrementIfPresent(r.inputs, h.input) {
			incrementIfPresent(r.samples, h)
		}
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
	r.count()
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
			agreement := float64(r.samples[h]) / float64(r.inputs[h.input])
			same += agreement
			different += 1 - agreement
			chance := float64(r.labels[h.label]) / float64(len(r.training))
			sameByChance += chance
			otherByChance += 1 - chance
		}
	}
	// If nearly all labels are equal, a few agreements without any difference are no evidence of copies. Hence the 1.
	allowed := float64(maxOddsRatio*different) + 1
	return otherByChance > 0 && same*otherByChance <= allowed*sameByChance
}
