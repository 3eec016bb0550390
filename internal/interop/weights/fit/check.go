package fit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// checkFrozen returns an error for each frozen layer that loads no weights, since it would stay random for the whole run. Missing
// scales and biases are fine: their initial values are neutral.
func (p *Plan) checkFrozen(file []weights.Tensor) error {
	var free []string // unused layers of the file
	for _, name := range layersIn(file) {
		if slices.ContainsFunc(p.Unused, func(tensor string) bool { return parse(tensor).layer == name }) {
			free = append(free, name)
		}
	}
	var errs []error
	var random []string // names of the offending layers
	for _, l := range p.Layers {
		why := l.random()
		if why == "" {
			continue
		}
		if near := field.Nearest(l.Name, free); near != "" && near != l.Name {
			why += fmt.Sprintf("; did you mean %s?", near)
		}
		random = append(random, l.Name)
		errs = append(errs, fmt.Errorf("layer %s is frozen and would keep its random initial weights: %s", l.Name, why))
	}
	if len(errs) == 0 {
		return nil
	}
	want := cmp.Or(p.missingRule(file), "the layer names of the file, or weights.rename")
	const limit = 5
	if more := len(errs) - limit; more > 0 {
		errs = append(errs[:limit], fmt.Errorf("and %d more such layers", more))
	}
	learn := "see trainable_from and trainable"
	if p.hasAdapters() { // all layers are frozen except those in lora.trainable
		learn = advice.Set("lora.trainable", random[:min(len(random), limit)]).String()
	}
	return fmt.Errorf("%w\nUse %s, or make the layers trainable: %s", errors.Join(errs...), want, learn)
}

// random returns why a frozen layer would keep random weights, or "" if it is trainable or loads all it needs.
func (l Layer) random() string {
	for _, t := range l.Tensors {
		what := t.Name[strings.LastIndexByte(t.Name, '/')+1:]
		switch {
		case t.Use != nn.Frozen || len(t.From) > 0:
		case l.Anew != "":
			return firstLine(l.Anew)
		case !slices.Contains([]string{"bias", "gamma", "beta"}, what):
			return "the file has no " + t.Name
		}
	}
	return ""
}

// missingRule returns a rename rule that strips a prefix shared by most names in the file, such as the "module." of PyTorch's
// DataParallel, if the stripped names match the model's. Otherwise it returns "".
func (p *Plan) missingRule(file []weights.Tensor) string {
	theirs := layersIn(file)
	found := map[string]int{}
	for _, name := range theirs {
		for _, l := range p.Layers {
			if prefix, ok := strings.CutSuffix(name, "."+l.Name); ok {
				found[prefix+"."]++
			}
		}
	}
	for _, name := range theirs { // in file order
		for at, c := range name {
			prefix := name[:at+1]
			if c != '.' || found[prefix] == 0 {
				continue
			}
			having := 0
			for _, other := range theirs {
				if strings.HasPrefix(other, prefix) {
					having++
				}
			}
			if 2*having > len(theirs) {
				return advice.Set("weights.rename", map[string]string{prefix + "*": "*"}).String()
			}
		}
	}
	return ""
}

// layersIn lists the distinct layer names in a file.
func layersIn(file []weights.Tensor) (names []string) {
	for _, t := range file {
		if name := parse(t.Name).layer; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// checkTargets returns an error for a rule whose results match no layer of the model.
func checkTargets(file []weights.Tensor, rules []Rule, layers []layer) error {
	var names []string
	for _, l := range layers {
		names = append(names, l.name)
	}
	for _, r := range rules {
		fits, to := false, ""
		for _, t := range file {
			used := []bool{false}
			n, full := renamed(t.Name, []Rule{r}, used)
			if !used[0] {
				continue
			}
			for _, n := range targetsOf(n, full, layers) {
				to, fits = n.layer, fits || slices.Contains(names, n.layer)
			}
		}
		if fits {
			continue
		}
		want := cmp.Or(field.Nearest(to, names), "one of "+abbreviate(names))
		return fmt.Errorf("weights.rename: %s: %s: the model has no layer %s with parameters (expected %s)", r.From, r.To, to, want)
	}
	return nil
}
