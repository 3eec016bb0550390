package family

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

// bench/pretrained/gguf_readers.py runs the files in llama.cpp and Ollama.

func openGGUF(t testing.TB, dir string) *GGUF {
	t.Helper()
	m, err := Open(dir, Options{})
	must(t, err)
	g, err := m.GGUF()
	must(t, err)
	must(t, g.UseWeights(filepath.Join(dir, weightsFile), "float32"))
	return g
}

func TestGGUFTensorsHaveTheLayoutsOfLlamaCpp(t *testing.T) {
	t.Parallel()
	same := func(x []float32, i int) float32 { return x[i] }
	interleaved := func(x []float32, i int) float32 { return x[i/64*64+[]int{0, 4, 1, 5, 2, 6, 3, 7}[i/8%8]*8+i%8] }
	for _, c := range []struct {
		model, name, published string
		shape                  []int
		element                func(published []float32, i int) float32
	}{
		{"llama", "blk.1.attn_q.weight", "layers.1.self_attn.q_proj.weight", []int{16, 8}, interleaved},
		{"llama", "blk.0.attn_k.weight", "layers.0.self_attn.k_proj.weight", []int{8, 8}, interleaved},
		{"llama", "blk.0.attn_v.weight", "layers.0.self_attn.v_proj.weight", []int{8, 8}, same},
		{"llama", "rope_freqs.weight", "", []int{4}, func(_ []float32, i int) float32 { return []float32{1, 2.48364, 4, 4}[i] }},
		{"qwen2", "blk.0.attn_q.bias", "layers.0.self_attn.q_proj.bias", []int{8}, same},
		{"qwen2", "output.weight", "lm_head.weight", []int{24, 8}, same},
		{"qwen3", "blk.0.attn_k_norm.weight", "layers.0.self_attn.k_norm.weight", []int{6}, same},
		{"gemma3", "blk.0.ffn_norm.weight", "layers.0.pre_feedforward_layernorm.weight", []int{8}, func(x []float32, i int) float32 { return 1 + x[i] }},
		{"gemma3", "blk.0.attn_q_norm.weight", "layers.0.self_attn.q_norm.weight", []int{6}, func(x []float32, i int) float32 { return (1 + x[i]) * math.Sqrt2 }},
		{"mistral", "blk.0.attn_k.weight", "layers.0.self_attn.k_proj.weight", []int{8, 8}, interleaved},
		{"granite-hybrid", "blk.1.ffn_gate.weight", "layers.1.shared_mlp.input_linear.weight", []int{10, 8}, same},
		{"granite-hybrid", "blk.1.ffn_up.weight", "layers.1.shared_mlp.input_linear.weight", []int{10, 8}, func(x []float32, i int) float32 { return x[80+i] }},
		{"gpt2", "blk.0.attn_qkv.weight", "h.0.attn.c_attn.weight", []int{24, 8}, func(x []float32, i int) float32 { return x[i%8*24+i/8] }},
		{"gpt2", "position_embd.weight", "wpe.weight", []int{48, 8}, same},
	} {
		dir := changed(t, c.model, ConfigFile, `{"attention_bias": null}`)
		f, err := openGGUF(t, dir).file()
		must(t, err)
		at := slices.IndexFunc(f.Tensors, func(x gguf.Tensor) bool { return x.Name == c.name })
		if at < 0 || !slices.Equal(f.Tensors[at].Shape, c.shape) {
			t.Fatalf("%s has no %s of shape %v: %v", c.model, c.name, c.shape, f.Tensors)
		}
		got, err := f.Tensors[at].Data()
		must(t, err)
		all := readTensors(t, dir)
		published := all[slices.IndexFunc(all, func(x checkpoint.Tensor) bool { return strings.HasSuffix(x.Name, c.published) })]
		for i, v := range got {
			if want := c.element(published.Data, i); math.Abs(float64(v-want)) > 1e-5 {
				t.Errorf("%s: %s[%d] is %v, want %v", c.model, c.name, i, v, want)
			}
		}
	}
}

func TestGGUFMetadataStatesTheSettings(t *testing.T) {
	t.Parallel()
	for model, want := range map[string]gguf.Metadata{
		"llama":   {"general.architecture": "llama", "llama.attention.head_count_kv": 1, "llama.rope.dimension_count": 8, "llama.rope.scaling.factor": nil},
		"qwen2":   {"tokenizer.ggml.pre": "qwen2", "qwen2.attention.layer_norm_rms_epsilon": 0.01, "qwen2.vocab_size": 24, "qwen2.context_length": 48},
		"gpt2":    {"tokenizer.ggml.pre": "gpt-2", "gpt2.attention.layer_norm_epsilon": 1e-5, "gpt2.feed_forward_length": 12, "tokenizer.ggml.eos_token_id": 0},
		"mistral": {"general.architecture": "llama", "llama.context_length": 4},
		"granite-hybrid": {"granite.embedding_scale": 3.0, "granite.attention.scale": 0.2, "granite.residual_scale": 0.6, "granite.logit_scale": 1.5,
			"granite.feed_forward_length": 10},
		"gemma3": {"gemma3.attention.sliding_window": 4, "gemma3.attention.sliding_window_pattern": 2,
			"gemma3.rope.freq_base": 50.0, "gemma3.rope.freq_base_swa": 20.0, "gemma3.rope.scaling.factor": 2.0},
	} {
		f, err := openGGUF(t, filepath.Join("testdata", model)).file()
		must(t, err)
		for key, value := range want {
			if f.Metadata[key] != value {
				t.Errorf("%s: %s is %v, want %v", model, key, f.Metadata[key], value)
			}
		}
	}
}

func TestARunAndItsDirectoryGiveTheSameGGUF(t *testing.T) {
	t.Parallel()
	content := func(g *GGUF) []byte {
		path := filepath.Join(t.TempDir(), "a.gguf")
		_, _, errWrite := g.Write(t.Context(), path)
		b, err := os.ReadFile(path)
		must(t, cmp.Or(errWrite, err))
		return b
	}
	for _, model := range []string{"llama", "qwen2", "qwen3", "gemma3", "gpt2", "granite-hybrid", "qwen3_5"} {
		base, exported := changed(t, model, ConfigFile, `{"attention_bias": null}`), t.TempDir()
		run := adaptedRun(t, base, nn.Lora{Rank: 1})
		g, err := run.GGUF()
		must(t, err)
		tuned := content(g)
		_, err = run.Export(exported) // afterwards, to notice if the run's weights were modified
		must(t, err)
		if !slices.Equal(tuned, content(openGGUF(t, exported))) || slices.Equal(tuned, content(openGGUF(t, base))) {
			t.Errorf("%s: the file differs from that of the directory, or equals that of the base", model)
		}
	}
}

func TestGGUFRejectsWhatLlamaCppWouldComputeDifferently(t *testing.T) {
	t.Parallel()
	const llama3 = `{"rope_type": "llama3", "factor": 2, "low_freq_factor": 1, "high_freq_factor": 2, "original_max_position_embeddings": 8}`
	for _, c := range []struct{ model, config, want string }{
		{"llama-biases", `{}`, "hidden_act"},
		{"qwen2", `{"head_dim": 2}`, "head_dim"},
		{"qwen2", `{"rope_parameters": ` + llama3 + `}`, "rope_type"},
		{"qwen3", `{}`, "attention_bias"},
		{"gemma3", `{"layer_types": ["full_attention", "sliding_attention"]}`, "layer_types"},
		{"gemma3", `{"hidden_activation": "relu"}`, "hidden_activation"},
		{"gpt2", `{"activation_function": "relu"}`, "activation_function"},
		{"bert", `{}`, "only language models"},
	} {
		m, err := Open(changed(t, c.model, ConfigFile, c.config), Options{})
		must(t, err)
		if _, err := m.GGUF(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want an error about %s", c.model, c.config, err, c.want)
		}
	}
}

func TestGGUFAddsTheStartTokenOnlyIfPromptsHaveIt(t *testing.T) {
	t.Parallel()
	w, err := dataset.OpenWindows("../data/chat/testdata/model", 8) // its tokenizer adds <s>
	must(t, err)
	for template, want := range map[string]bool{"": true, "<s>{{ messages[0].content }}": true, "{{ messages[0].content }}": false} {
		w.Model.Template = template
		if got := generationMetadata(w)["tokenizer.ggml.add_bos_token"]; got != want {
			t.Errorf("%q: add_bos_token is %v", template, got)
		}
	}
}

func TestACanceledGGUFLeavesNoFile(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	dir := t.TempDir()
	if _, _, err := openGGUF(t, "testdata/llama").Write(ctx, filepath.Join(dir, "a.gguf")); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("got the files %v and the error %v", left, err)
	}
}

func TestADirectoryPointsToGGUFForOllama(t *testing.T) {
	t.Parallel()
	for _, model := range []string{"qwen2", "gemma3"} {
		run := adaptedRun(t, changed(t, model, ConfigFile, `{"attention_bias": null}`), nn.Lora{Rank: 1})
		run.Preprocessing.Preprocess.Windows.Model.Template = "{% for m in messages %}{{ m.content }}{% endfor %}"
		notes, err := run.Export(t.TempDir())
		must(t, err)
		if got := strings.Join(notes, "\n"); !strings.Contains(got, "for Ollama, export to FILE.gguf") {
			t.Errorf("%s: got the notes %q", model, got)
		}
	}
}

func TestExportedTemplatesHaveTheDateOfTraining(t *testing.T) {
	t.Parallel()
	const want = `{% if strftime_now is defined %}{{ "26 Jul 2024" }} {{ 'July 26' }}{% endif %}{{ messages[0].content }}`
	run, dir := adaptedRun(t, "testdata/qwen2", nn.Lora{Rank: 1}), t.TempDir()
	w := run.Preprocessing.Preprocess.Windows
	w.Model.Template = strings.NewReplacer(`"26 Jul 2024"`, `strftime_now("%d %b %Y")`, `'July 26'`, `strftime_now('%B %d')`).Replace(want)
	_, err := run.Export(dir)
	must(t, err)
	inDirectory, err := os.ReadFile(filepath.Join(dir, templateFile))
	must(t, err)
	if inGGUF := generationMetadata(w)["tokenizer.chat_template"]; inGGUF != want || string(inDirectory) != want {
		t.Errorf("got %q in a GGUF file and %q in a directory", inGGUF, inDirectory)
	}
}

func TestGemmaStatesItsRotaryScalingEvenIfItHasNone(t *testing.T) {
	t.Parallel()
	m, err := FromConfig([]byte(`{"model_type": "gemma3_text", "num_hidden_layers": 1}`), Options{})
	must(t, err)
	if got := m.gguf.settings["rope.scaling.factor"]; got != 1.0 {
		t.Errorf("got the factor %v", got)
	}
}
