package family

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"text/template"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/nn"
)

func TestAnExportWritesOnlyTheFilesOfAModel(t *testing.T) {
	t.Parallel()
	for _, name := range strings.Fields(".git/config .docker/config.json a/../.config.json ../config.json model.py") {
		dir, r := t.TempDir(), adaptedRun(t, "testdata/llama", nn.Lora{Rank: 1})
		r.Files[name] = "{}"
		for _, export := range []func(string) ([]string, error){r.Export, r.ExportAdapter} {
			if _, err := export(dir); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if written, err := os.ReadDir(dir); len(written) > 0 || err != nil {
			t.Errorf("%s: the export has written %v, %v", name, written, err)
		}
	}
}

func TestAnExportDoesNotFollowALinkInItsDestination(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), t.TempDir()
	if link := filepath.Join(dir, "1_Pooling"); os.Symlink(outside, link) != nil || !files.IsLink(link) {
		t.Skip("no symbolic links")
	}
	err := writeDirectory(dir, contents{"1_Pooling/config.json": strings.NewReader("{}")})
	if written, _ := os.ReadDir(outside); !files.IsRefusal(err) || len(written) > 0 {
		t.Errorf("the export has written %v: %v", written, err)
	}
}

func TestAnExportStatesTheSettingsThatReadersWouldAssume(t *testing.T) {
	t.Parallel()
	const config, tokens = ConfigFile, tokenizerConfigFile
	for _, c := range []struct{ model, file, published, want string }{
		{"llama", config, `{"rms_norm_eps": null, "mlp_bias": null}`, `{"rms_norm_eps": 1e-6, "mlp_bias": false, "rope_theta": 100, "torch_dtype": "float32"}`},
		{"llama-biases", config, `{"head_dim": null}`, `{"head_dim": 4, "rope_scaling": {"rope_type": "linear", "type": "linear", "factor": 2}}`},
		{"gpt2", tokens, `{"chat_template": "{{ messages }}"}`, `{"chat_template": "{{ messages }}", "tokenizer_class": "PreTrainedTokenizerFast",
			"model_input_names": ["input_ids", "attention_mask"], "add_bos_token": false, "add_prefix_space": false, "model_max_length": 48}`},
		{"bert", tokens, `{"do_lower_case": null}`, `{"do_lower_case": true, "model_input_names": null}`},
		{"bert", tokens, `{"tokenizer_class": "TokenizersBackend", "extra_special_tokens": ["[MASK]"]}`, `{"tokenizer_class": "PreTrainedTokenizerFast",
			"model_input_names": ["input_ids", "attention_mask"], "extra_special_tokens": null, "additional_special_tokens": ["[MASK]"]}`},
	} {
		dir, want := t.TempDir(), map[string]any{}
		_, err := adaptedRun(t, changed(t, c.model, c.file, c.published), nn.Lora{Rank: 1}).Export(dir)
		must(t, err)
		must(t, json.Unmarshal([]byte(c.want), &want))
		got := readJSON[map[string]any](t, filepath.Join(dir, c.file))
		for key, value := range want {
			if !reflect.DeepEqual(got[key], value) {
				t.Errorf("%s with %s: %s is %v, want %v", c.model, c.published, key, got[key], value)
			}
		}
		_, err = Open(dir, Options{})
		must(t, err)
	}
}

func TestWeightsOf16BitsAreRoundedToTheNearestEvenNumber(t *testing.T) {
	t.Parallel()
	for kind, infinity := range map[*ndarray.DType]uint16{&ndarray.Float16: 0x7c00, &ndarray.BFloat16: 0x7f80} {
		write := func(x ...float32) ([]byte, error) {
			var file bytes.Buffer
			tensor := safetensors.Lazy{Name: "x", Shape: []int{len(x)}, Data: func() ([]float32, error) { return x, nil }}
			_, err := safetensors.Stream{Tensors: []safetensors.Lazy{tensor}, DType: kind.Name}.WriteTo(&file)
			return file.Bytes(), err
		}
		var x []float32
		var want []byte
		for bits := range infinity - 1 {
			low, high := kind.Convert(uint64(bits)), kind.Convert(uint64(bits+1))
			tie := float32((low + high) / 2)
			x = append(x, float32(-low), math.Nextafter32(tie, 0), tie, math.Nextafter32(tie, float32(high)))
			want, _ = binary.Append(want, binary.LittleEndian, []uint16{bits | 1<<15, bits, bits + bits&1, bits + 1})
		}
		if got, err := write(x...); err != nil || !bytes.HasSuffix(got, want) {
			t.Errorf("%s: wrong bits, or the error %v", kind.Name, err)
		}
		if _, err := write(math.MaxFloat32); err == nil || !strings.Contains(err.Error(), "out of the range of "+kind.Name) {
			t.Errorf("%s: got %v for an overflow", kind.Name, err)
		}
	}
}

func TestAModelfileGivesThePromptsOfTheChatTemplate(t *testing.T) {
	t.Parallel()
	const turns, prompt = "{% for m in messages %}<turn>{{ m.role }}\n{{ m.content }}<end>\n{% endfor %}", "{% if add_generation_prompt %}<turn>assistant\n{% endif %}"
	const dir = "../data/chat/testdata/model" // its tokenizer adds <s>
	own, err := os.ReadFile(dir + "/chat_template.jinja")
	must(t, err)
	for _, c := range []struct{ source, system, warning string }{
		{string(own), "Be brief.", ""},
		{"<s>{% if messages[0].role != 'system' %}<turn>system\n{\"a\": \"\"\"}\t{{ '{{' }}<end>{% endif %}" + turns + prompt, "", ""},
		{"<s>{% for m in messages %}{% if m.role == 'system' %}{{ raise_exception('no') }}{% endif %}{% endfor %}" + turns + prompt, "", ""},
		{"<s>" + turns + prompt, "Say \"\"\"\nyes\tor no", ""},
		{"<s>{% if tools %}{{ tools }}{% endif %}" + turns + prompt, "", "does not cover tools"},
		{"<s>" + turns + prompt + "{% if enable_thinking %}!{% endif %}", "", "no choice of thinking"},
		{"<s>{% for m in messages if m.role != 'system' %}<turn>{% if loop.last and messages[0].role == 'system' %}{{ messages[0].content }}: {% endif %}" +
			"{{ m.content }}<end>{% endfor %}", "Be brief.", ""},
		{"<s>{% for m in messages %}{{ loop.index }}. {{ m.content }}{% endfor %}", "", "no TEMPLATE, so add one before you use Ollama: the text"},
		{"<s>{{ messages[-1].content }}", "", "does not write each message once"},
	} {
		w, err := dataset.OpenWindows(dir, 8)
		must(t, err)
		w.Model.Template, w.Model.System = c.source, c.system
		file, warnings := modelfile(".", w, 8192)
		if !strings.HasSuffix(file, "\n# PARAMETER num_ctx 8192\n") {
			t.Errorf("the model's context is missing from %s", file)
		}
		if got := strings.Join(warnings, "\n"); (got == "") != (c.warning == "") || !strings.Contains(got, c.warning) {
			t.Errorf("%q: got the warnings %q, want %q", c.source, got, c.warning)
		}
		if c.warning != "" {
			continue
		}
		if !strings.Contains(file, "\nPARAMETER stop \"<end>\"\n") || !strings.Contains(file, "\nPARAMETER temperature 0\n") {
			t.Errorf("%q: the parameters are missing from\n%s", c.source, file)
		}
		value := func(command string) string {
			_, rest, _ := strings.Cut(file, "\n"+command+` """`)
			text, _, _ := strings.Cut(rest, "\"\"\"\n")
			return text
		}
		type message struct {
			Role    string `json:"role"`
			Content string `json:"content"`
		}
		chat := []message{{"system", c.system}, {"user", "a"}, {"assistant", "b"}, {"user", "c"}, {"assistant", "d"}, {"user", "e"}}
		if c.system == "" {
			chat = chat[1:]
		}
		messages, _ := json.Marshal(chat)
		want, err := w.Render(messages, true)
		must(t, err)
		got := bytes.NewBufferString("<s>")
		must(t, template.Must(template.New("").Parse(value("TEMPLATE"))).Execute(got, map[string]any{"System": value("SYSTEM"), "Messages": chat}))
		if got.String() != want {
			t.Errorf("%q:\n got %q\nwant %q", c.source, got, want)
		}
	}
}

func TestAModelfileLetsOllamaSwitchAndSeparateThinking(t *testing.T) {
	t.Parallel()
	w, err := dataset.OpenWindows("../data/chat/testdata/model", 8)
	must(t, err)
	w.Model.Template = "{% for m in messages %}{{ m.content }}:{% endfor %}<think>{{ '\\n' }}"
	if source, _, err := ollamaTemplate(w); err != nil || strings.Contains(source, ".Think") {
		t.Errorf("a run without a choice of thinking: got %s (%v)", source, err)
	}
	w.Length = 0 // as published
	source, _, err := ollamaTemplate(w)
	must(t, err)
	for think, want := range map[bool]string{true: "a:<think>\n", false: "a:<think>\n\n</think>\n\n"} {
		var got strings.Builder
		request := map[string]any{"IsThinkSet": true, "Think": think, "Messages": []map[string]string{{"Role": "user", "Content": "a"}}}
		must(t, template.Must(template.New("").Parse(source)).Execute(&got, request))
		if got.String() != want || !strings.Contains(source, "<think>{{ .Thinking }}</think>") {
			t.Errorf("%s: got %q, want %q", source, got.String(), want)
		}
	}
}
