package task

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// SameInputs reports whether data with the preprocessing own has the inputs that a model was trained on.
func SameInputs(model, own *dataset.Preprocessing) bool {
	return inputCoding(model) == nil || sameJSON(inputCoding(model), inputCoding(own))
}

// inputCoding returns the part of m that gives the input values their meaning, or nil if there is none. It leaves out the sizes of
// images and the lengths of sequences, and is the same for a subword tokenizer in a corpus and in labeled texts.
func inputCoding(m *dataset.Preprocessing) any {
	switch p := m.WithoutLabels().Preprocess; {
	case p.Table != nil:
		p.Table.ValueNumerics = 0 // data that was packed for the model by its own version has none
		return p.Table
	case p.Array.Normalizes():
		return p.Array.Features
	case p.Windows != nil:
		return p.Windows.Tokenizer
	case p.Text != nil && p.Text.Subwords != nil:
		return p.Text.Subwords
	case p.Text != nil:
		words := *p.Text
		words.MaxLen = 0
		return words
	case p.Image != nil && p.Image.Levels != 0:
		return p.Image.Levels
	}
	return nil
}

// Preprocessing returns the preprocessing that the checkpoints of the task store, which may be nil. A run that does not
// describe its arrays also accepts data that has been packed or opened with their description.
func (t *Task) Preprocessing() *dataset.Preprocessing {
	info := t.Train.Info()
	if p := info.Preprocess; p != nil && p.Array != nil && numerics.UndescribedArrays.In(t.Job.Numerics) {
		switch {
		case p.Array.Normalizes() || p.Array.Targets != nil: // inference needs it
		case p.Image != nil:
			info.Preprocess = &dataset.Preprocess{Image: p.Image}
		default:
			info.Preprocess = nil
		}
	}
	return dataset.PreprocessingOf(info)
}
