package family

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// testdata/ollama/qwen3_5.gguf is what "ollama create" of version 0.24 makes of testdata/qwen3_5. Its matrices are float16.
func TestOllamasFileOfQwen35HasThePublishedWeights(t *testing.T) {
	t.Parallel()
	weights := func(dir, file string) (all []float32) {
		m, err := Open(dir, Options{})
		must(t, err)
		snap, err := m.Snapshot(file)
		must(t, err)
		for _, x := range snap.Widened().Model {
			all = append(all, x.Data...)
		}
		return all
	}
	published, file, dir := filepath.Join("testdata", "qwen3_5"), filepath.Join("testdata", "ollama", "qwen3_5.gguf"), t.TempDir()
	must(t, UnpackGGUF(dir, file, hub.Modelfile{}, 0))
	got, want := weights(dir, file), weights(published, filepath.Join(published, weightsFile))
	if !slices.EqualFunc(got, want, func(a, b float32) bool { return math.Abs(float64(a-b)) <= 1e-3*math.Abs(float64(b))+1e-6 }) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

func TestAQwen35ThatOllamaHasConvertedNeedsNoInterval(t *testing.T) {
	t.Parallel()
	published := filepath.Join("testdata", "qwen3_5")
	f := ggufOf(t, published)
	delete(f.Metadata, "qwen35.full_attention_interval")
	delete(f.Metadata, "qwen35.attention.recurrent_layers")
	dir, err := unpacked(t, f)
	must(t, err)
	checkOutputs(t, dir, readJSON[[]recorded](t, filepath.Join(published, "want.json"))...)
}

func TestBlocksForMultiTokenPredictionAreDropped(t *testing.T) {
	t.Parallel()
	published := filepath.Join("testdata", "qwen3_5")
	f := ggufOf(t, published)
	maps.Copy(f.Metadata, gguf.Metadata{"qwen35.block_count": 3, "qwen35.nextn_predict_layers": 1})
	for _, name := range []string{"blk.2.nextn.enorm.weight", "blk.2.attn_norm.weight", "mtp.norm.weight"} {
		f.Tensors = append(f.Tensors, gguf.Tensor{Name: name, Shape: []int{8}, Data: func() ([]float32, error) { return make([]float32, 8), nil }})
	}
	dir, err := unpacked(t, f)
	must(t, err)
	checkOutputs(t, dir, readJSON[[]recorded](t, filepath.Join(published, "want.json"))...)
}

// The keys are those of gemma3:1b and gemma3:4b in Ollama's library, and of its later converter.
func TestOllamasFilesOfGemma3GetWhatOllamaHasBuiltIn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		keys gguf.Metadata
		want string // a part of config.json
	}{
		{
			gguf.Metadata{"rope.global.freq_base": 5e5, "rope.local.freq_base": 5e3, "final_logit_softcapping": 30.0, "attention.layer_norm_rms_epsilon": 0.5},
			`{"rope_theta": 5e5, "rope_local_base_freq": 5e3, "rope_scaling": null, "rms_norm_eps": 0.5}`,
		},
		{
			gguf.Metadata{"vision.block_count": 27, "mm.tokens_per_image": 256},
			`{"rope_theta": 1e6, "rope_local_base_freq": 1e4, "rope_scaling": {"factor": 8, "rope_type": "linear"}, "rms_norm_eps": 1e-6}`,
		},
		{
			gguf.Metadata{"rope.local.freq_base": 1e4, "context_length": 131072},
			`{"rope_scaling": {"factor": 8, "rope_type": "linear"}}`,
		},
		{
			gguf.Metadata{"rope.freq_base": 5e5, "rope.local.freq_base": 5e3, "attention.sliding_window_pattern": []bool{true, false}},
			`{"rope_theta": 5e5, "layer_types": ["sliding_attention", "full_attention"]}`,
		},
	} {
		f := ggufOf(t, filepath.Join("testdata", "gemma3"))
		maps.DeleteFunc(f.Metadata, func(key string, _ any) bool {
			return strings.HasPrefix(key, "gemma3.rope.") || strings.HasSuffix(key, "_epsilon") || key == templateKey
		})
		for key, value := range c.keys {
			f.Metadata["gemma3."+key] = value
		}
		dir, err := unpacked(t, f)
		must(t, err)
		got, want := readJSON[map[string]any](t, filepath.Join(dir, ConfigFile)), map[string]any{}
		must(t, json.Unmarshal([]byte(c.want), &want))
		for key := range want {
			if !reflect.DeepEqual(got[key], want[key]) {
				t.Errorf("%v: %s is %v, want %v", c.keys, key, got[key], want[key])
			}
		}
		if template, err := os.ReadFile(filepath.Join(dir, templateFile)); string(template) != gemmaTemplate {
			t.Errorf("%v: the template is %q (%v)", c.keys, template, err)
		}
	}
}

func TestGemmasTemplatePutsASystemPromptIntoTheFirstTurn(t *testing.T) {
	t.Parallel()
	template, err := chat.Compile(gemmaTemplate, map[string]string{"bos_token": "<bos>"})
	must(t, err)
	messages, err := chat.Parse(chat.Row{Messages: []byte(`[{"role": "system", "content": "S"}, {"role": "user", "content": " A "},
		{"role": "assistant", "content": "B"}, {"role": "user", "content": "C"}]`)})
	must(t, err)
	got, err := template.Render(messages, 4, true)
	const want = "<bos><start_of_turn>user\nS\n\nA<end_of_turn>\n<start_of_turn>model\nB<end_of_turn>\n<start_of_turn>user\nC<end_of_turn>\n<start_of_turn>model\n"
	if got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

func TestOllamasSettingsApplyIfTheVersionAndTheTemplateAllow(t *testing.T) {
	t.Parallel()
	const plain = "{{ bos_token + messages[0].content }}"
	const strict = plain + "{% if messages[0].role != 'user' %}{{ raise_exception('no') }}{% endif %}"
	stored := hub.Modelfile{System: "Be brief.", Parameters: map[string]any{"temperature": 0.6}}
	for _, c := range []struct {
		template, system string
		version, doubts  int
	}{{plain, stored.System, 8, 0}, {strict, "", 8, 1}, {plain, "", 7, 0}} {
		f, path, dir := ggufOf(t, filepath.Join("testdata", "gemma3")), filepath.Join(t.TempDir(), "a.gguf"), t.TempDir()
		maps.Copy(f.Metadata, gguf.Metadata{templateKey: c.template, "general.sampling.temp": 0.0})
		maps.Copy(f.Metadata, gguf.Metadata{"tokenizer.ggml.model": "llama", "tokenizer.ggml.scores": make([]float64, 100)}) // SentencePiece
		delete(f.Metadata, "tokenizer.ggml.add_space_prefix")
		must(t, files.Write(path, f))
		must(t, UnpackGGUF(dir, path, stored, c.version))
		w, err := dataset.OpenWindows(dir, 8)
		must(t, err)
		doubts, err := GGUFDoubts(path, stored)
		must(t, err)
		if chat.SystemOf(w.Model.Template) != c.system || len(doubts) != c.doubts || samplingOf(w).temperature != 0 {
			t.Errorf("%+v: got %+v and the doubts %q", c, w.Model, doubts)
		}
		if tokenizer, err := w.Tokenizer.MarshalJSON(); err != nil || strings.Contains(string(tokenizer), "Prepend") != (c.version == 7) {
			t.Errorf("%+v: only version 7 should add a space (%v)", c, err)
		}
	}
}

func TestAGemmaThatOllamaHasConvertedTakesSystemPrompts(t *testing.T) {
	t.Parallel()
	const converted = "{% if messages[0].role == 'system' %}" +
		"{{ raise_exception('System role not supported') }}{% endif %}<start_of_turn>"
	f, path := ggufOf(t, filepath.Join("testdata", "gemma3")), filepath.Join(t.TempDir(), "a.gguf")
	maps.Copy(f.Metadata, gguf.Metadata{templateKey: converted, "gemma3.final_logit_softcapping": 30.0})
	must(t, files.Write(path, f))
	for version, want := range map[int]string{8: converted, 9: gemmaTemplate} {
		dir := t.TempDir()
		must(t, UnpackGGUF(dir, path, hub.Modelfile{}, version))
		if got, err := os.ReadFile(filepath.Join(dir, templateFile)); string(got) != want {
			t.Errorf("numerics %d: the template is %q (%v)", version, got, err)
		}
	}
	if doubts, err := GGUFDoubts(path, hub.Modelfile{System: "Be brief."}); doubts != nil || err != nil {
		t.Errorf("got the doubts %q (%v)", doubts, err)
	}
}

func TestAConvertedGemmaWithItsOwnTemplateLosesOnlyTheSoftCapOfOllama(t *testing.T) {
	t.Parallel()
	for limit, want := range map[float64]string{30: softCapDoubt, 20: "use the original model"} {
		f, path := ggufOf(t, filepath.Join("testdata", "gemma3")), filepath.Join(t.TempDir(), "a.gguf")
		maps.Copy(f.Metadata, gguf.Metadata{templateKey: gemmaTemplate, "gemma3." + softCap: limit})
		f.Metadata["gemma3.rope.freq_base_swa"] = 1e4
		delete(f.Metadata, "gemma3.attention.sliding_window_pattern")
		must(t, files.Write(path, f))
		doubts, err := GGUFDoubts(path, hub.Modelfile{})
		if !strings.Contains(fmt.Sprint(doubts, err), want) || (err == nil) != (limit == 30) {
			t.Errorf("a soft cap of %v: got the doubts %q (%v)", limit, doubts, err)
		}
	}
}

func TestALongGemmaThatOllamaHasConvertedStaysUnscaledInOlderRuns(t *testing.T) {
	t.Parallel()
	f, path := ggufOf(t, filepath.Join("testdata", "gemma3")), filepath.Join(t.TempDir(), "a.gguf")
	maps.DeleteFunc(f.Metadata, func(key string, _ any) bool { return strings.HasPrefix(key, "gemma3.rope.") })
	maps.Copy(f.Metadata, gguf.Metadata{"gemma3.rope.local.freq_base": 1e4, "gemma3.context_length": 131072})
	must(t, files.Write(path, f))
	for version, scaled := range map[int]bool{8: false, 9: true} {
		dir := t.TempDir()
		must(t, UnpackGGUF(dir, path, hub.Modelfile{}, version))
		if got := readJSON[map[string]any](t, filepath.Join(dir, ConfigFile))["rope_scaling"]; (got != nil) != scaled {
			t.Errorf("numerics %d: the scaling is %v", version, got)
		}
	}
}

func TestRecurrentLayersMustAgreeWithTheTensors(t *testing.T) {
	t.Parallel()
	published := filepath.Join("testdata", "qwen3_5")
	for want, list := range map[string][]bool{"": {true, false}, "block 1 is listed with linear_attention": {true, true}, "1 values for 2 blocks": {true}} {
		f := ggufOf(t, published)
		maps.Copy(f.Metadata, gguf.Metadata{"qwen35.attention.recurrent_layers": list, "qwen35.full_attention_interval": 4})
		if dir, err := unpacked(t, f); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", list, err, want)
		} else if err == nil {
			checkOutputs(t, dir, readJSON[[]recorded](t, filepath.Join(published, "want.json"))...)
		}
	}
}
