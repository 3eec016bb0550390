package family

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestKeysThatTransformersDoesNotReadAreOnlyReported(t *testing.T) {
	t.Parallel()
	m, err := Open(changed(t, "bert", tokenizerConfigFile, `{"init_inputs": [], "made_by": "a tool"}`), Options{})
	if err != nil || !slices.Equal(m.Unread, []string{"made_by in tokenizer_config.json"}) {
		t.Errorf("got %+v, %v", m, err)
	}
	checkRejects(t, "llama", ConfigFile, `{"sliding_window": 4, "is_causal": false, "quantization_config": {"load_in_4bit": true}}`)
	checkRejects(t, "bert", tokenizerConfigFile, `{"auto_map": {"AutoTokenizer": ["own.Tokenizer"]}}`)
	_, err = FromConfig([]byte(`{"model_type": "phi3", "architectures": ["Phi3ForCausalLM"]}`), Options{})
	if text := fmt.Sprint(err); !strings.Contains(text, `"phi3" is not supported`) || !strings.Contains(text, "Qwen/Qwen3-0.6B") {
		t.Errorf("got %v", err)
	}
}

func TestAnEncoderMayStateTheTokensThatItAdds(t *testing.T) {
	t.Parallel()
	_, err := Open(changed(t, "bert", tokenizerConfigFile, `{"add_bos_token": true, "add_eos_token": true}`), Options{})
	must(t, err)
	checkRejects(t, "bert", tokenizerConfigFile, `{"add_bos_token": false, "add_eos_token": false}`)
}

func TestAMissingFileIsNotGuessed(t *testing.T) {
	t.Parallel()
	unknown := errors.New("unknown")
	if _, err := Open("testdata/bert", Options{Head: Embedding, Absent: func(name string) error { return map[string]error{modulesFile: unknown}[name] }}); !errors.Is(err, unknown) {
		t.Errorf("got %v", err)
	}
}

func TestATiedHeadMustBeACopy(t *testing.T) {
	t.Parallel()
	dir := changed(t, "qwen2", ConfigFile, `{"tie_word_embeddings": true}`)
	m, err := Open(dir, Options{})
	must(t, err)
	must(t, withFile(filepath.Join(dir, weightsFile), func(f tensorFile) error {
		if err := m.match(f); !strings.Contains(fmt.Sprint(err), "lm_head.weight differs") {
			t.Errorf("got %v", err)
		}
		table, _ := f.Find("model.embed_tokens.weight")
		return checkTied(f, table, table)
	}))
}
