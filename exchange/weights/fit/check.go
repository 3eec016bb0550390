package fit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/exchange/weights"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// checkFrozen returns an error for each layer that neither learns nor gets what it needs: it would compute something random
// until the end. Without scales and biases, layers compute what they should.
func (p *Plan) checkFrozen(file []weights.Tensor) error {
	var free []string // layers of the file that no layer of the model takes
	for _, name := range layersIn(file) {
		if slices.ContainsFunc(p.Unused, func(tensor string) bool { return parse(tensor).layer == name }) {
			free = append(free, name)
		}
	}
	var wrong []error
	var random []string // the names of these layers
	for _, l := range p.Layers {
		why := l.random()
		if why == "" {
			continue
		}
		if near := field.Nearest(l.Name, free); near != "" && near != l.Name {
			why += fmt.Sprintf("; did you mean %s?", near)
		}
		random = append(random, l.Name)
		wrong = append(wrong, fmt.Errorf("layer %s does not learn, and would keep random values: %s", l.Name, why))
	}
	if len(wrong) == 0 {
		return nil
	}
	want := "the names of the file, or weights.rename"
	if rule := p.missingRule(file); rule != "" {
		want = rule
	}
	const most = 5
	if more := len(wrong) - most; more > 0 {
		wrong = append(wrong[:most], fmt.Errorf("and %d more such layers", more))
	}
	learn := "see trainable_from and trainable"
	if p.hasAdapters() { // all layers keep their weights but those that lora names
		learn = fmt.Sprintf("lora: {trainable: [%s]}", strings.Join(random[:min(len(random), most)], ", "))
	}
	return fmt.Errorf("%w\nWant %s, or layers that learn: %s", errors.Join(wrong...), want, learn)
}

// random says why a layer that doesn't learn keeps random values; "" if it learns or has what it needs.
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

// missingRule returns a rule that removes what most names of the file begin with, such as the module. of PyTorch's
// DataParallel, if the model has the same names without it; "" if there is none.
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
	for _, name := range theirs { // in the order of the file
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
				return fmt.Sprintf("weights: {rename: {%q: \"*\"}}", prefix+"*")
			}
		}
	}
	return ""
}

// layersIn lists the layers of a file, each once.
func layersIn(file []weights.Tensor) (names []string) {
	for _, t := range file {
		if name := parse(t.Name).layer; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// checkTargets returns an error for a rule that gives everything names that the model doesn't have.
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
			for _, n := range placesOf(n, full, layers) {
				to, fits = n.layer, fits || slices.Contains(names, n.layer)
			}
		}
		if fits {
			continue
		}
		want := "one of " + some(names)
		if near := field.Nearest(to, names); near != "" {
			want = near
		}
		return fmt.Errorf("weights.rename: %s: %s: the model has no layer %s with parameters (want %s)", r.From, r.To, to, want)
	}
	return nil
}
