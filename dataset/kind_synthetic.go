package dataset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Synthetic generates a random dataset and requires no files. The inputs are drawn uniformly from [-1, 1), and the labels are
// computed by a fixed, randomly initialized teacher network. The samples are bit-identical on every machine.
type Synthetic struct {
	Samples     int    `yaml:"samples" json:"samples"`           // number of training samples
	TestSamples int    `yaml:"test_samples" json:"test_samples"` // number of test samples
	Features    int    `yaml:"features" json:"features"`         // number of input features
	Classes     int    `yaml:"classes" json:"classes"`           // number of classes; 0 generates a single regression target
	Seed        uint64 `yaml:"seed" json:"seed"`                 // seed for the teacher network and the samples
	// If not 0, a sample is a token sequence for an embedding layer: integers from 1 to Vocabulary-1, padded with zeros.
	Vocabulary int `yaml:"vocabulary,later" json:"vocabulary,omitempty"`
	// The shape of a sample, such as [5, 4, 3]. By default, a sample is a vector of length Features.
	Shape []int `yaml:"shape,later" json:"shape,omitempty"`
}

const (
	maxSyntheticValues  = 1 << 26 // inputs of one set: 256 MiB of float32
	maxSyntheticClasses = 1 << 12
	maxVocabulary       = 1 << 24 // integers below it are exact in float32
)

// Kind returns "synthetic".
func (s *Synthetic) Kind() string { return "synthetic" }

func (s *Synthetic) descriptor() descriptor { return descriptor{open: s.open} }

// Validate implements [Spec].
func (s *Synthetic) Validate() error {
	most := maxSyntheticValues / max(1, s.Features)
	const want = "1 to %d, for at most %d values in total"
	return errors.Join(
		field.Between("features", s.Features, 1, maxSyntheticValues),
		field.Check(s.Samples >= 1 && s.Samples <= most, "samples", s.Samples, want, most, maxSyntheticValues),
		field.Check(s.TestSamples >= 1 && s.TestSamples <= most, "test_samples", s.TestSamples, want, most, maxSyntheticValues),
		field.Check(s.Classes == 0 || s.Classes >= 2 && s.Classes <= maxSyntheticClasses, "classes", s.Classes,
			"0 for regression, or 2 to %d", maxSyntheticClasses),
		field.Check(s.Vocabulary == 0 || s.Vocabulary >= 2 && s.Vocabulary <= maxVocabulary, "vocabulary", s.Vocabulary,
			"0 for continuous inputs in [-1, 1), or 2 to %d", maxVocabulary),
		field.Check(s.Shape == nil || s.shaped(), "shape", s.Shape, "dimensions whose product is features = %d", s.Features))
}

// shaped reports whether the product of the shape equals the number of features.
func (s *Synthetic) shaped() bool {
	left := s.Features
	for _, side := range s.Shape {
		if side < 1 || left%side != 0 {
			return false
		}
		left /= side
	}
	return left == 1
}

// input returns the shape of x.
func (s *Synthetic) input() []int {
	if s.Shape == nil {
		return []int{s.Features}
	}
	return slices.Clone(s.Shape)
}

func (s *Synthetic) open(context.Context, Env) (train, test Dataset, err error) {
	tr, te, err := s.Generate()
	if err != nil {
		return nil, nil, err
	}
	return tr, te, nil
}

// Generate returns the training and test sets. Training samples have the IDs 0 to Samples-1, and test samples the IDs after them.
func (s *Synthetic) Generate() (train, test *Memory, err error) {
	if err := s.Validate(); err != nil {
		return nil, nil, fmt.Errorf("dataset synthetic: %w", err)
	}
	t := newTeacher(s)
	if train, err = t.samples(0, s.Samples); err != nil {
		return nil, nil, err
	}
	if test, err = t.samples(uint64(s.Samples), s.TestSamples); err != nil {
		return nil, nil, err
	}
	return train, test, nil
}

// teacherUnits is the width of the teacher's hidden layer.
const teacherUnits = 16

// teacher is the network out = w2·clip(w1·x, ±1) that computes the targets. Sums are float64
// in the order of the indices, and each product is rounded before it is added.
type teacher struct {
	spec Synthetic
	outs int       // classes, or 1 for regression
	w1   []float64 // [teacherUnits, features], uniform in [-1, 1)
	w2   []float64 // [outs, teacherUnits], uniform in [-1, 1)
}

// The random streams, as coordinate b of rng.Data. Shuffling uses 3.
const (
	drawSample = iota // a = sample id
	drawHidden
	drawOut
)

func newTeacher(s *Synthetic) *teacher {
	outs := max(s.Classes, 1)
	return &teacher{
		spec: *s,
		outs: outs,
		w1:   weights(rng.New(s.Seed, rng.Data, 0, drawHidden, 0), teacherUnits*s.Features),
		w2:   weights(rng.New(s.Seed, rng.Data, 0, drawOut, 0), outs*teacherUnits),
	}
}

func weights(s rng.Stream, n int) []float64 {
	w := make([]float64, n)
	for i := range w {
		w[i] = float64(centered(s.Uint32(uint64(i))))
	}
	return w
}

// centered maps a random word to [-1, 1) without rounding.
func centered(u uint32) float32 { return float32(2*rng.Unit32(u)) - 1 }

// samples generates n samples with IDs starting at first.
func (t *teacher) samples(first uint64, n int) (*Memory, error) {
	info := Info{Name: "synthetic", Input: t.spec.input(), Target: 1, Classes: t.spec.Classes}
	ids := make([]uint64, n)
	x := make([]float32, n*t.spec.Features)
	y := make([]float32, n)
	out := make([]float64, t.outs)
	for i := range ids {
		ids[i] = first + uint64(i)
		row := x[i*t.spec.Features : (i+1)*t.spec.Features]
		draw := rng.New(t.spec.Seed, rng.Data, ids[i], drawSample, 0)
		for j := range row {
			row[j] = centered(draw.Uint32(uint64(j)))
		}
		t.forward(row, out)
		y[i] = t.target(out)
		if t.spec.Vocabulary > 0 {
			t.toTokens(row, draw)
		}
	}
	return NewMemory(info, ids, x, y)
}

// toTokens replaces the inputs by token IDs derived from the same random numbers. One more draw sets the sequence length.
func (t *teacher) toTokens(row []float32, draw rng.Stream) {
	below := func(u uint32, n int) int { return int(uint64(u) * uint64(n) >> 32) }
	there := 1 + below(draw.Uint32(uint64(len(row))), len(row))
	for j := range row {
		row[j] = 0
		if j < there {
			row[j] = float32(1 + below(draw.Uint32(uint64(j)), t.spec.Vocabulary-1))
		}
	}
}

// forward computes out [outs] of x.
func (t *teacher) forward(x []float32, out []float64) {
	var hidden [teacherUnits]float64
	for u := range hidden {
		for j, v := range x {
			hidden[u] += float64(t.w1[u*len(x)+j] * float64(v))
		}
		hidden[u] = max(-1, min(1, hidden[u]))
	}
	for c := range out {
		out[c] = 0
		for u, h := range hidden {
			out[c] += float64(t.w2[c*teacherUnits+u] * h)
		}
	}
}

// target returns the first class with the greatest output, or the only output.
func (t *teacher) target(out []float64) float32 {
	if t.spec.Classes == 0 {
		return float32(out[0])
	}
	return float32(slices.Index(out, slices.Max(out)))
}
