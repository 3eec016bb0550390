package optim

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// excluded says which tensors don't decay: those whose names have one of its words in them, as with Keras'
// exclude_from_weight_decay(var_names=...). The word "vectors" stands for all biases, and all other tensors with fewer than two
// axes, such as the scales of normalizations.
type excluded []string

// vectors is the word of excluded that is no part of a name.
const vectors = "vectors"

// excludedBy returns what a spec excludes.
func excludedBy(spec Spec) excluded {
	switch s := spec.(type) {
	case *AdamW:
		return s.Exclude
	case *Lamb:
		return s.Exclude
	}
	return nil
}

// CheckExcluded returns an error if a word of exclude_from_weight_decay is in the name of no tensor of a model.
func CheckExcluded(spec Spec, windows []Window) error {
	for _, word := range excludedBy(spec) {
		if word != vectors && !slices.ContainsFunc(windows, excluded{word}.has) {
			return field.Check(false, "exclude_from_weight_decay", word, "a part of the name of a tensor, such as %s", windows[0].Name)
		}
	}
	return nil
}

func (e excluded) has(w Window) bool {
	return slices.ContainsFunc(e, func(word string) bool {
		if word == vectors {
			return w.Axes < 2 || strings.HasSuffix(w.Name, "/bias")
		}
		return strings.Contains(w.Name, word)
	})
}

func (e excluded) validate() error {
	return field.Check(!slices.Contains(e, ""), "exclude_from_weight_decay", []string(e), "parts of the names of tensors, such as [embedding, bias], or [vectors]")
}
