package optim

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// excluded lists substrings of the names of tensors that are excluded from weight decay, like Keras'
// exclude_from_weight_decay(var_names=...). The word "vectors" matches all biases and all other tensors with fewer than two axes,
// such as normalization scales. An entry such as "=dense/bias" matches only the tensor of that name.
type excluded []string

// vectors is the keyword of excluded that matches by shape, not by name.
const vectors = "vectors"

// excludedBy returns what a spec excludes.
func excludedBy(spec Spec) excluded {
	switch s := spec.(type) {
	case *AdamW:
		return s.Exclude
	case *Lamb:
		return s.Exclude
	case decaying:
		return s.excluded()
	}
	return nil
}

// CheckExcluded returns an error if an entry of exclude_from_weight_decay matches no tensor of the model.
func CheckExcluded(spec Spec, windows []Window) error {
	for _, word := range excludedBy(spec) {
		if word != vectors && !slices.ContainsFunc(windows, excluded{word}.has) {
			return field.Check(false, "exclude_from_weight_decay", word, "a substring of a tensor name, such as %s", windows[0].Name)
		}
	}
	return nil
}

func (e excluded) has(w Window) bool {
	return slices.ContainsFunc(e, func(word string) bool {
		if word == vectors {
			return w.Axes < 2 || strings.HasSuffix(w.Name, "/bias")
		}
		if name, whole := strings.CutPrefix(word, "="); whole {
			return w.Name == name
		}
		return strings.Contains(w.Name, word)
	})
}

func (e excluded) validate() error {
	return field.Check(!slices.Contains(e, ""), "exclude_from_weight_decay", []string(e), "substrings of tensor names, such as [embedding, bias], or [vectors]")
}
