package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// A GGUF file is read as the model directory that it could have been converted from. Its metadata become the files of
// settings, which the families then read as usual, and its tensors appear under their published names: see [ggufFile].

// ggufImport describes how a model family's settings and tensors are read from a GGUF file.
type ggufImport struct {
	configure  func(*ggufConfig)
	transposed bool // the matrices of blocks are the transposes of the published matrices
}

// ggufImports holds the supported values of general.architecture. The files of Mistral are those of Llama.
var ggufImports = map[string]ggufImport{
	"llama":   {configure: (*ggufConfig).llama},
	"granite": {configure: (*ggufConfig).granite},
	"qwen2":   {configure: func(c *ggufConfig) { c.rotaryDecoder("qwen2") }},
	"qwen3":   {configure: func(c *ggufConfig) { c.rotaryDecoder("qwen3") }},
	"gemma3":  {configure: (*ggufConfig).gemma3},
	"qwen35":  {configure: (*ggufConfig).qwen35},
	"gpt2":    {configure: (*ggufConfig).gpt2, transposed: true},
}

// ggufConfig is a config.json while it is derived from a file.
type ggufConfig struct {
	*gguf.Fields // the metadata under the architecture's prefix
	file         *ggufFile
	version      int // of the numerics
	values       map[string]any

	blocks, width, heads, headDim int
}

// harmlessKeys are prefixes of metadata keys that may be ignored. A file with experts, Mamba layers or another
// vocabulary is recognized by its tensors instead, and a vision part is dropped.
var harmlessKeys = []string{
	"vocab_size", "expert_", "ssm.", "vision.", "mm.",
	"rope.scaling.original_context_length", "rope.scaling.finetuned", "tensor_data_layout", "classifier.output_labels", // they only describe the model
}

// config returns the config.json of the file. It fails for any key of the architecture that it does not apply.
func (f *ggufFile) config(version int) (_ []byte, err error) {
	general := f.Metadata.Under("general.")
	name := gguf.Need[string](general, "architecture")
	var known bool
	switch f.ggufImport, known = ggufImports[name]; {
	case general.Err != nil:
		return nil, general.Err
	case f.Metadata["general.type"] == "adapter":
		return nil, errors.New("this is a LoRA adapter, not a model (merge it into its base with llama-export-lora)")
	case name == "clip":
		return nil, errors.New("this is the vision part of a model (use the file of its language model)")
	case !known:
		return nil, fmt.Errorf("the architecture %.100q is not supported (want one of %s)", name, strings.Join(slices.Sorted(maps.Keys(ggufImports)), ", "))
	}
	table, ok := f.entry("token_embd.weight")
	if !ok {
		return nil, errors.New("the tensor token_embd.weight is missing")
	}
	c := &ggufConfig{Fields: f.Metadata.Under(name + "."), file: f, version: version}
	c.values = map[string]any{"vocab_size": table.Shape[0], "tie_word_embeddings": !f.has("output.weight"), "dtype": "float32"}
	if t := gguf.TypeNamed(string(f.mainType())); t != nil && t != gguf.Q8 {
		c.values["dtype"] = t.DType
	}
	c.blocks, c.width, c.heads = c.size("block_count"), c.size("embedding_length"), c.size("attention.head_count")
	if c.blocks > len(f.Reader.Tensors) {
		c.Reject("block_count", "%d blocks can't consist of %d tensors", c.blocks, len(f.Reader.Tensors))
	}
	c.only("expert_count", 0)
	c.only("attention.causal", true)
	if gguf.Get(c.Fields, "pooling_type", 0) > 0 {
		c.Reject("pooling_type", "%s", decoderEmbedding)
	}
	if c.Err != nil {
		return nil, c.Err
	}
	f.configure(c)
	for _, full := range slices.Sorted(maps.Keys(f.Metadata)) {
		key, own := strings.CutPrefix(full, c.Prefix)
		if own && !c.Read[full] && !slices.ContainsFunc(harmlessKeys, func(start string) bool { return strings.HasPrefix(key, start) }) {
			c.Reject(key, "this setting is not supported")
		}
	}
	if c.Err != nil {
		return nil, c.Err
	}
	return json.Marshal(c.values)
}

// size reads a positive integer, which may be repeated for each block. After an error, it returns 1.
func (c *ggufConfig) size(key string) int {
	if each, ok := c.Metadata[c.Prefix+key].([]int32); ok && len(slices.Compact(slices.Clone(each))) == 1 {
		c.Metadata[c.Prefix+key] = int(each[0])
	}
	n := gguf.Need[int](c.Fields, key)
	if n <= 0 && c.Err == nil {
		c.Reject(key, "got %d, want a positive number", n)
	}
	return max(n, 1)
}

// sizeOr returns the size stored under a metadata key, or fallback if the key is absent.
func (c *ggufConfig) sizeOr(key string, fallback int) int {
	if c.Has(key) {
		return c.size(key)
	}
	return fallback
}

// only rejects a key unless it is absent or has the value want.
func (c *ggufConfig) only(key string, want any) {
	if got := gguf.Get(c.Fields, key, want); got != want {
		c.Reject(key, "%.100s is not supported (want %v)", fmt.Sprint(got), want)
	}
}

func (c *ggufConfig) set(values map[string]any) { maps.Copy(c.values, values) }

// rename moves the value of a key, unless the new one has a value. An export has both.
func (c *ggufConfig) rename(from, to string) {
	if c.Has(from) {
		c.supply(to, c.Metadata[c.Prefix+from])
		delete(c.Metadata, c.Prefix+from)
	}
}

// supply sets a key that has no value.
func (c *ggufConfig) supply(key string, value any) {
	if !c.Has(key) {
		c.Metadata[c.Prefix+key] = value
	}
}

// rotaryDecoder sets what Llama and its descendants have in common.
func (c *ggufConfig) rotaryDecoder(modelType string) {
	c.headDim = c.sizeOr("attention.key_length", c.width/c.heads)
	c.only("attention.value_length", c.headDim)
	if modelType != qwen35Text { // Qwen3.5 rotates only a part of each head
		c.only("rope.dimension_count", c.headDim)
	}
	c.set(map[string]any{
		"model_type": modelType, "num_hidden_layers": c.blocks, "hidden_size": c.width, "intermediate_size": c.size("feed_forward_length"),
		"num_attention_heads": c.heads, "num_key_value_heads": c.sizeOr("attention.head_count_kv", c.heads), "head_dim": c.headDim,
		"max_position_embeddings": c.size("context_length"), "rms_norm_eps": gguf.Need[float64](c.Fields, "attention.layer_norm_rms_epsilon"),
		"rope_theta": gguf.Get(c.Fields, "rope.freq_base", 1e4),
	})
	switch kind, factor := gguf.Get(c.Fields, "rope.scaling.type", "linear"), gguf.Get(c.Fields, "rope.scaling.factor", 0.0); {
	case kind == "yarn":
		c.values["rope_scaling"] = c.yarn(cmp.Or(factor, 1))
	case kind != "linear" && kind != "none":
		c.Reject("rope.scaling.type", "%.100q is not supported (want linear, yarn or none)", kind)
	case kind == "linear" && factor != 0:
		c.values["rope_scaling"] = map[string]any{"rope_type": kind, "factor": factor}
	}
}

// interleavedHeads returns the layout that restores the published row order of each head, which GGUF interleaves for rotary embeddings.
func (c *ggufConfig) interleavedHeads(e gguf.Entry) (l ggufLayout) {
	if width := ndarray.Size(e.Shape[1:]); isRotated(e.Name) {
		l = ggufLayout{span: c.headDim * width, count: c.headDim, size: width, place: func(i int) int { return uninterleaved(i, c.headDim) }}
	}
	return l
}

// zeroCentered converts a norm's scale from llama.cpp's form to the zero-centered form.
func zeroCentered(x float32) float32 { return x - 1 }

// CheckGGUF returns an error unless the settings, the tensors and the tokenizer in a header are supported.
func CheckGGUF(r *gguf.Reader) error {
	if _, err := newGGUFFile(r, numerics.Newest); err != nil {
		return err
	}
	_, err := gguf.ReadTokenizer(r.Metadata)
	return err
}

// UnpackGGUF writes the settings of a GGUF file, and those that Ollama stores beside it, as a model directory without weights.
// version is the numerics version.
func UnpackGGUF(dir, path string, stored hub.Modelfile, version int) error {
	f, err := openGGUFFile(path, version)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if numerics.LiteralGGUF.In(version) {
		stored = hub.Modelfile{}
	} else {
		gguf.RepairTokenizer(f.Metadata)
	}
	t, err := gguf.ReadTokenizer(f.Metadata)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	m, generation := f.Metadata.Under(""), map[string]any{"eos_token_id": t.Ends}
	if temperature := gguf.Get(m, "general.sampling.temp", 0.0); temperature > 0 {
		generation["do_sample"], generation["temperature"] = true, temperature
		for _, key := range []string{"top_k", "top_p"} {
			if m.Has("general.sampling." + key) {
				generation[key] = gguf.Get[any](m, "general.sampling."+key, nil)
			}
		}
	}
	keepModelfile(generation, stored)
	all := contents{
		ConfigFile: bytes.NewReader(f.configJSON), tokenizerFile: bytes.NewReader(t.JSON),
		tokenizerConfigFile: jsonFile(t.Roles), "generation_config.json": jsonFile(generation),
	}
	if hasGemma2Template(f.Metadata) && !numerics.ConvertedGemma.In(version) {
		f.Metadata[templateKey] = gemmaTemplate
	}
	if template := gguf.Get(m, templateKey, ""); template != "" {
		if stored.System != "" && !chat.RejectsSystem(template) {
			template = chat.WithSystem(template, stored.System)
		}
		all[templateFile] = strings.NewReader(template)
	}
	if m.Err != nil {
		return fmt.Errorf("%s: %w", path, m.Err)
	}
	return writeDirectory(dir, all)
}

// templateKey is the metadata key of the chat template in a GGUF file.
const templateKey = "tokenizer.chat_template"

// GGUFDoubts returns the warnings about a GGUF file. It fails if dlnode can't run the file's model.
func GGUFDoubts(path string, stored hub.Modelfile) (doubts []string, err error) {
	f, err := openGGUFFile(path, numerics.Newest)
	if err != nil {
		return nil, err
	}
	doubts = f.doubts
	if f.Metadata[templateKey] == nil {
		doubts = append(doubts, "the GGUF file has no Jinja chat template, and a TEMPLATE or SYSTEM of Ollama is not read, so the model continues plain text "+
			"(for chats, use a newer file, or set data.chats.tokenizer to a directory with the model's tokenizer and template)")
	}
	template, _ := f.Metadata[templateKey].(string)
	if stored.System != "" && chat.RejectsSystem(template) && !hasGemma2Template(f.Metadata) {
		doubts = append(doubts, "the SYSTEM of the model's Modelfile is not used, since the chat template rejects system prompts (put its text into the first message)")
	}
	if slices.ContainsFunc(f.Reader.Tensors, isVision) {
		doubts = append(doubts, hub.VisionDoubt)
	}
	return doubts, f.Close()
}
