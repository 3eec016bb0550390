package step

import (
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// A process that is alone sums large dense layers band by band: directly with one or two microbatches, and in integers with more.
// A recomputer works as a rank among others does.
func TestBandsDoNotChangeABit(t *testing.T) {
	const last = "dense: {units: 3, activation: softmax}"
	for name, c := range map[string]struct {
		features int
		model    string
	}{
		"narrow":      {45001, last},
		"one unit":    {140001, "dense: {units: 1}, " + last},
		"eleven":      {13417, "dense: {units: 11, use_bias: false}, " + last},
		"very wide":   {3, "dense: {units: 2}, dense: {units: 9}, dense: {units: 15001, activation: relu}, " + last},
		"frozen":      {450, "dense: {units: 301}, dense: {units: 451, trainable: false}, dense: {units: 303, kernel_regularizer: {l2: 0.1}}, batch_normalization: {}, " + last},
		"adapter":     {450, "dense: {units: 301}, dense: {units: 451, lora_rank: 2}, dense: {units: 303}, " + last},
		"branches":    {450, "dense: {units: 401, name: a}, dense: {units: 401, name: b}, dense: {units: 401, name: c, inputs: [a]}, add: {inputs: [b, c]}, " + last},
		"transformer": {512, "reshape: {target_shape: [2, 256]}, transformer_encoder: {intermediate_dim: 601, num_heads: 2}, flatten: {}, " + last},
	} {
		for _, micro := range []int{8, 4, 3} {
			t.Run(fmt.Sprint(name, micro), func(t *testing.T) {
				if testing.Short() && (name != "one unit" || micro != 4) {
					t.Skip("an emulator takes minutes for all")
				}
				if micro != 4 || name == "very wide" || name == "adapter" || name == "branches" {
					longtest.Only(t)
				}
				t.Parallel()
				task := textTask(t, `data: {synthetic: {samples: 21, test_samples: 4, features: %d, classes: 3}}
model: [%s]
loss: sparse_categorical_crossentropy
batch: {global: 8, microbatch: %d}
epochs: 1
`, c.features, c.model, micro)
				whole := must(NewRecomputer(task, nil, 1))(t)
				defer whole.Close()
				got, want := must(Fit(t.Context(), task, 3, nil))(t), must(whole.fit(t.Context(), nil))(t)
				if got.State != want.State {
					t.Errorf("the state is %x, and %x without bands", got.State, want.State)
				}
			})
		}
	}
}
