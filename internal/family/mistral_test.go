package family

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/nn"
)

func TestMistral(t *testing.T) {
	t.Parallel()
	checkFamily(t, "mistral")
	checkRejects(t, "mistral", ConfigFile, `{"sliding_window": 0, "layer_types": ["full_attention", "sliding_attention"]}`)
}

func TestOnlyANullTurnsTheWindowOfMistralOff(t *testing.T) {
	t.Parallel()
	const sizes = `{"model_type": "mistral", "hidden_size": 16, "intermediate_size": 8, "num_attention_heads": 8, "num_hidden_layers": 1, "vocab_size": 8`
	for rest, want := range map[string]int{`}`: 4096, `, "sliding_window": null}`: 0} {
		m, err := FromConfig([]byte(sizes+rest), Options{})
		must(t, err)
		got := -1
		for _, l := range m.Layers[1].(*nn.Block).Layers {
			if a, ok := l.(*nn.DotProductAttention); ok {
				got = a.Window
			}
		}
		if warns := strings.Contains(strings.Join(m.gguf.warnings, ""), "4096 tokens"); got != want || warns != (want > 0) {
			t.Errorf("%s: got the window %d and the warnings %q, want the window %d", rest, got, m.gguf.warnings, want)
		}
	}
}
