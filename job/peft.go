package job

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
)

// peftSynonyms maps the names of PEFT's LoraConfig to the fields of the section lora.
var peftSynonyms = map[string]string{"r": "rank", "lora_alpha": "alpha", "lora_dropout": "dropout", "target_modules": "layers", "modules_to_save": "trainable"}

// peftLayers replaces each name by which PEFT selects modules of a published model, such as q_proj or all-linear, with the names of the
// layers that hold their weights. The name of a layer keeps its meaning. head says whether the layers of a classifier can be selected.
func peftLayers(names []string, origin string, head bool) (layers []string) {
	var o struct {
		Tensors []struct {
			Name  string
			Ours  []string
			Shape []int
			Head  bool
		}
	}
	_ = json.Unmarshal([]byte(origin), &o) // then it has no modules
	for _, name := range names {
		var found []string
		own := false
		for _, t := range o.Tensors {
			for _, tensor := range t.Ours {
				own = own || slices.Contains(strings.Split(tensor, "/"), name)
				linear := name == "all-linear" && path.Base(tensor) == "kernel" && len(t.Shape) == 2 && t.Name != "lm_head.weight"
				if (linear || strings.HasSuffix("."+t.Name, "."+name+".weight")) && (head || !t.Head) {
					found = append(found, path.Dir(tensor))
				}
			}
		}
		if own || found == nil {
			found = []string{name}
		}
		layers = append(layers, found...)
	}
	return layers
}
