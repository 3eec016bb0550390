package fit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// layer is a layer of the model, with what determines the layout of its tensors.
type layer struct {
	name    string
	kind    string
	tensors []nn.Tensor
	in, out permutation // of its input and output vectors
}

// layersOf returns the layers that have tensors.
func layersOf(m *nn.Model, input []int, parts []nn.Input) (all []layer) {
	whole := network{m.Summary(), input, parts}
	for _, t := range m.Tensors() {
		name, _, _ := strings.Cut(t.Name, "/")
		if n := len(all); n == 0 || all[n-1].name != name {
			l := layer{name: name}
			if i := slices.IndexFunc(whole.rows, func(r nn.Row) bool { return r.Name == name }); i >= 0 {
				l.kind, l.out = whole.rows[i].Kind, whole.vector(i)
				if from := whole.sources(i); l.kind == "dense" {
					l.in = whole.vector(from[0])
				}
			}
			all = append(all, l)
		}
		last := &all[len(all)-1]
		last.tensors = append(last.tensors, t)
	}
	return all
}

// uninitialized returns the layer with nothing to load, and the reason.
func (l layer) uninitialized(why string) Layer {
	out := Layer{Name: l.name, Anew: why}
	for _, t := range l.tensors {
		out.Tensors = append(out.Tensors, Tensor{Tensor: t})
	}
	return out
}

// choose returns what the layer loads, given the options. parts are the file's tensors under the layer's name.
func (l layer) choose(parts []part, o Options) (Layer, error) {
	if !selected(o.Layers, l.name) {
		return l.uninitialized("not listed in weights.layers"), nil
	}
	taken, err := l.assign(parts)
	if err != nil && o.SkipMismatch {
		return l.uninitialized(err.Error()), nil
	}
	return taken, err
}

// isCounter reports whether a tensor holds bookkeeping state and not weights.
func isCounter(part string) bool {
	return part == "num_batches_tracked" || part == "seed_generator_state"
}

// assign finds a source in the file for each of the layer's tensors. It fails if a shape differs, or if the file has extra tensors for
// the layer, without which it would compute something else.
func (l layer) assign(parts []part) (Layer, error) {
	if len(parts) == 0 {
		return l.uninitialized("no layer of this name in the file"), nil
	}
	if !slices.ContainsFunc(parts, func(p part) bool { return p.part == "weight" || p.part == "running_mean" }) { // not from PyTorch
		l.in, l.out = nil, nil
	}
	out := Layer{Name: l.name}
	used := make([]bool, len(parts))
	var errs []error
	for _, t := range l.tensors {
		got, err := l.find(t, parts, used)
		out.Tensors = append(out.Tensors, got)
		errs = append(errs, err)
	}
	for i, p := range parts {
		if !used[i] && strings.HasPrefix(p.part, "lora_kernel_") {
			return out, fmt.Errorf("the file has LoRA adapters, such as %s, but the layer has none (add lora to the job, or merge them with dlnode export RUN FILE.safetensors)", p.Name)
		}
		if !used[i] && !isCounter(p.part) {
			errs = append(errs, fmt.Errorf("unexpected tensor %s %v in the file: the layer has no such parameter", p.Name, p.Shape))
		}
	}
	return out, errors.Join(errs...)
}

// find returns the sources of a tensor, if any. If a name allows several shapes, such as a bias per head or a flat one, the shape that
// matches is used.
func (l layer) find(t nn.Tensor, parts []part, used []bool) (Tensor, error) {
	inside := insideOf(t.Name)
	var mismatch error
	for _, r := range l.recipes(t) {
		var from []weights.Tensor
		var at []int
		for _, name := range r.parts {
			i := slices.IndexFunc(parts, func(p part) bool {
				return p.part == name && (p.inside == inside || p.inside == "" && inside == "forward")
			})
			if i >= 0 {
				from, at = append(from, parts[i].Tensor), append(at, i)
			}
		}
		if len(from) < len(r.parts) {
			continue
		}
		for _, i := range at {
			used[i] = true
		}
		err := r.check(t, from)
		if err == nil {
			return Tensor{t, from, r}, nil
		}
		mismatch = cmp.Or(mismatch, err)
	}
	return Tensor{Tensor: t}, mismatch
}
