package fit

import (
	"fmt"
	"slices"
	"strings"
)

// Lines summarizes the plan: how much is loaded, which layers stay randomly initialized and why, and which tensors are unused.
func (p *Plan) Lines() []string {
	loaded, params, adapters := 0, 0, 0
	var random []string
	for _, l := range p.Layers {
		if l.Anew != "" {
			random = append(random, l.Name+" ("+firstLine(l.Anew)+")")
		} else {
			loaded++
		}
		for _, t := range l.Tensors {
			params += t.Len
			switch {
			case l.Anew != "" || len(t.From) > 0:
			case isAdapter(t.Name):
				adapters++
			default:
				random = append(random, t.Name+" (not in the file)")
			}
		}
	}
	lines := []string{fmt.Sprintf("%d of %d layers load %d of %d parameters from the file", loaded, len(p.Layers), p.Params(), params)}
	if adapters > 0 {
		random = append(random, fmt.Sprintf("%d LoRA adapter tensors", adapters))
	}
	if len(random) > 0 {
		lines = append(lines, "randomly initialized: "+abbreviate(random))
	}
	if unused := withoutCounters(p.Unused); len(unused) > 0 {
		lines = append(lines, "unused tensors in the file: "+abbreviate(unused))
	}
	return lines
}

// isAdapter reports whether a tensor belongs to a LoRA adapter. Pretrained files have none.
func isAdapter(name string) bool {
	return strings.HasPrefix(name[strings.LastIndexByte(name, '/')+1:], "lora_kernel_")
}

// hasAdapters reports whether the model has LoRA adapters.
func (p *Plan) hasAdapters() bool {
	return slices.ContainsFunc(p.Layers, func(l Layer) bool {
		return slices.ContainsFunc(l.Tensors, func(t Tensor) bool { return isAdapter(t.Name) })
	})
}

// Takers maps the name of each used tensor in the file to the name of the model tensor that loads it.
func (p *Plan) Takers() map[string]string {
	takers := map[string]string{}
	for _, t := range p.loaded() {
		for _, from := range t.From {
			takers[from.Name] = t.Name
		}
	}
	return takers
}

// withoutCounters drops the names of bookkeeping tensors, which no layer ever loads.
func withoutCounters(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return isCounter(parse(n).part) })
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
