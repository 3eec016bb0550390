package fit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/interop/weights"
)

// Rule renames a layer or tensor. From is its name in the file and To its name in the model. Each * in From matches any text, which
// replaces the corresponding * in To.
type Rule struct{ From, To string }

// match matches a name against a pattern and returns the text that each * matched.
func match(pattern, name string) (texts []string, ok bool) {
	expression := "^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, "(.*?)") + "$"
	found := regexp.MustCompile(expression).FindStringSubmatch(name)
	if found == nil {
		return nil, false
	}
	return found[1:], true
}

// apply returns the new name, and whether the rule matches.
func (r Rule) apply(name string) (string, bool) {
	texts, ok := match(r.From, name)
	if !ok {
		return name, false
	}
	plain := strings.Split(r.To, "*")
	to := plain[0]
	for i, next := range plain[1:] {
		if i < len(texts) {
			to += texts[i]
		}
		to += next
	}
	return to, true
}

// name is the parsed name of a tensor in a file.
type name struct {
	layer string // "layer1.0.conv1"
	// inside is the path within a composite layer, such as "self_attention_layer/query". For a bidirectional layer it is "forward" or
	// "backward", or "" if the name has no direction.
	inside string
	part   string // "weight"
}

// recurrentPart matches the tensors of PyTorch's LSTM and GRU, which may be stacked: weight_ih_l0_reverse.
var recurrentPart = regexp.MustCompile(`^((?:weight|bias)_(?:ih|hh))_l(\d+)(_reverse)?$`)

// parse splits the name of a tensor. PyTorch separates components with dots. Keras and Flax prefix the layer with model names,
// separated by slashes, and Keras adds a cell to recurrent layers: sequential/lstm/lstm_cell/kernel.
func parse(tensor string) name {
	path, part := split(strings.TrimSuffix(tensor, ":0")) // TensorFlow's suffix
	if m := recurrentPart.FindStringSubmatch(part); m != nil {
		n := name{layer: path, part: m[1]}
		if m[2] != "0" { // a later layer of a stack
			n.layer += "_l" + m[2]
		}
		if m[3] != "" {
			n.inside = "backward"
		}
		return n
	}
	scopes := strings.Split(path, "/")
	last := len(scopes) - 1
	if last > 0 && strings.HasSuffix(scopes[last], "_cell") {
		last--
	}
	n := name{layer: scopes[last], part: part}
	if way, _, ok := strings.Cut(scopes[last], "_"); last > 0 && ok && (way == "forward" || way == "backward") {
		n.layer, n.inside = scopes[last-1], way // bidirectional/forward_lstm/kernel
	}
	return n
}

// split returns the path of a layer and the name of a tensor in it.
func split(tensor string) (path, part string) {
	at := strings.LastIndexAny(tensor, "/.")
	return tensor[:max(at, 0)], tensor[at+1:]
}

// ownNames returns the parsed names of the model's tensors. In a file, they follow no other framework's convention.
func ownNames(layers []layer) map[string]name {
	names := map[string]name{}
	for _, l := range layers {
		for _, t := range l.tensors {
			names[t.Name] = name{l.name, insideOf(t.Name), t.Name[strings.LastIndexByte(t.Name, '/')+1:]}
		}
	}
	return names
}

// withoutState returns the tensors of a file, except those that [Options.StatePrefix] describes.
func withoutState(file []weights.Tensor, prefix string, layers []layer) []weights.Tensor {
	if prefix == "" {
		return file
	}
	own := ownNames(layers)
	return slices.DeleteFunc(slices.Clone(file), func(t weights.Tensor) bool {
		rest, hasPrefix := strings.CutPrefix(t.Name, prefix)
		_, tensor, _ := strings.Cut(rest, "/")
		_, isOwn := own[tensor]
		return hasPrefix && isOwn
	})
}

// rename returns the tensors of a file by layer, under their new names. If several rules match a name, the longest pattern wins. A
// rule that matches nothing is an error.
func rename(file []weights.Tensor, rules []Rule, layers []layer) (map[string][]part, error) {
	rules = slices.Clone(rules)
	slices.SortStableFunc(rules, func(a, b Rule) int { return cmp.Compare(len(b.From), len(a.From)) })
	used := make([]bool, len(rules))
	parts := map[string][]part{}
	own := ownNames(layers)
	for _, t := range file {
		n, full := renamed(t.Name, rules, used)
		if n, ok := own[full]; ok {
			parts[n.layer] = append(parts[n.layer], part{t, n})
			continue
		}
		for _, n := range targetsOf(n, full, layers) {
			parts[n.layer] = append(parts[n.layer], part{t, n})
		}
	}
	if i := slices.Index(used, false); i >= 0 {
		return nil, fmt.Errorf("weights.rename: %s: the file has no such layer or tensor", rules[i].From)
	}
	return parts, nil
}

// renamed applies the first rule that matches the tensor, or its layer with or without the leading path, or else an enclosing module.
// It also returns the full new name, or "" if the rule matched only the layer name.
func renamed(tensor string, rules []Rule, used []bool) (n name, full string) {
	n = parse(tensor)
	path, _ := split(tensor)
	for i, r := range rules {
		if to, ok := r.apply(tensor); ok {
			used[i] = true
			return parse(to), to
		}
		if to, ok := r.apply(path); ok {
			used[i] = true
			to += tensor[len(path):]
			return parse(to), to
		}
		if to, ok := r.apply(n.layer); ok {
			used[i], n.layer = true, to
			return n, ""
		}
	}
	for at := strings.LastIndexAny(path, "/."); at > 0; at = strings.LastIndexAny(path[:at], "/.") {
		for i, r := range rules {
			if to, ok := r.apply(path[:at]); ok {
				used[i] = true
				to += tensor[at:]
				return parse(to), to
			}
		}
	}
	return n, tensor
}
