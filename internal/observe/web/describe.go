package web

import (
	"bytes"
	"encoding/json"
	"math/big"
	"strings"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/observe"
)

// Layers lists the top-level layers of a model. The parameters of nested layers are counted in the enclosing layer.
func Layers(m *nn.Model) (all []observe.Layer) {
	inside := 0 // parameters of the nested layers that precede the enclosing one
	for _, r := range m.Summary() {
		if r.Depth > 1 {
			inside += r.Params
			continue
		}
		all = append(all, observe.Layer{
			Name: r.Name, Kind: r.Kind, Shape: r.Output, Parameters: r.Params + inside, Inputs: r.Inputs, Frozen: isFrozen(m, r.Name),
		})
		inside = 0
	}
	return all
}

// isFrozen reports whether a layer has weights, all of which are frozen.
func isFrozen(m *nn.Model, layer string) (frozen bool) {
	for _, t := range m.Tensors() {
		if !strings.HasPrefix(t.Name, layer+"/") {
			continue
		}
		if t.Use == nn.Weight {
			return false
		}
		frozen = frozen || t.Use == nn.Frozen
	}
	return frozen
}

// notSettings are the sections of a job that are not listed as settings.
var notSettings = []string{"name", "model", "data"}

// Settings extracts the hyperparameters from a canonical job (job.Job.Canonical), with keys such as "epochs", "optimizer" (the name of its
// kind) and "optimizer.learning_rate". Disabled settings are omitted. Numbers are float64, except that an integer too large for that, such
// as a seed, is a string.
func Settings(canonical []byte) (map[string]any, error) {
	var sections map[string]any
	d := json.NewDecoder(bytes.NewReader(canonical))
	d.UseNumber()
	if err := d.Decode(&sections); err != nil {
		return nil, err
	}
	for _, name := range notSettings {
		delete(sections, name)
	}
	all := map[string]any{}
	for name, value := range sections {
		addSettings(all, name, value)
	}
	delete(all, "pretrained.origin") // it holds whole files
	return legend.WithoutProgram(all), nil
}

// addSettings adds a value and its nested values.
func addSettings(all map[string]any, name string, value any) {
	switch v := value.(type) {
	case nil:
	case json.Number:
		all[name] = numberOf(v)
	case []any:
		if len(v) > 0 {
			all[name] = v
		}
	case map[string]any:
		kind, fields := kindOf(v)
		if kind != "" {
			all[name] = kind
		}
		for field, value := range fields {
			addSettings(all, name+"."+field, value)
		}
	default:
		all[name] = v
	}
}

// numberOf returns a number as a float64, or as a string if it is an integer that a browser would round.
func numberOf(n json.Number) any {
	const exact = 1 << 53 // every smaller integer is exact as a float64
	if i, ok := new(big.Int).SetString(n.String(), 10); ok && i.CmpAbs(big.NewInt(exact)) > 0 {
		return n.String()
	}
	f, _ := n.Float64() // the job was validated, so its numbers are in range
	return f
}

// kindOf returns the kind of a section such as {"adam": {"learning_rate": 0.001}}, and its fields.
func kindOf(section map[string]any) (kind string, fields map[string]any) {
	if len(section) == 1 {
		for kind, body := range section {
			if fields, ok := body.(map[string]any); ok {
				return kind, fields
			}
		}
	}
	return "", section
}
