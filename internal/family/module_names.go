package family

import (
	"slices"
	"strings"
)

var attentionModules = []string{
	"attention.attention.query", "attention.q_proj", "attention.attention.key", "attention.k_proj",
	"attention.attention.value", "attention.v_proj", "attention.output.dense", "attention.o_proj",
}

// renamedModules maps a model_type to the replacements that transformers 5 makes in the names of the tensors that it loads.
var renamedModules = map[string][]string{
	"dinov2": attentionModules,
	"vit":    slices.Concat(attentionModules, []string{"encoder.layer.", "layers.", "intermediate.dense", "mlp.fc1", "output.dense", "mlp.fc2"}),
}

// loaded returns a row of the table under the name that its tensor has in a loaded model. PEFT finds modules by those names.
func (o *Origin) loaded(t Tensor) Tensor {
	t.Name = strings.NewReplacer(renamedModules[o.Type]...).Replace(t.Name)
	return t
}
