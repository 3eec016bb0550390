package family

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/nn"
)

// modulesFile lists the modules through which sentence-transformers passes the output of an encoder. Without it, an embedding is the mean
// of the tokens' vectors.
const modulesFile = "modules.json"

// The files with the settings of the whole model, and of its first module.
const (
	promptsFile     = "config_sentence_transformers.json"
	transformerFile = "sentence_bert_config.json"
)

// moduleOrder lists the supported modules.
var moduleOrder = []string{"Transformer", "Pooling", "Normalize"}

// Prompts returns the prompts of encode_query and encode_document in sentence-transformers.
func (m *Model) Prompts() (dataset.Prompts, error) {
	if m.skipsPrompt && m.prompts != (dataset.Prompts{}) {
		return m.prompts, errors.New("a pooling that leaves out the prompt (include_prompt: false) is not supported")
	}
	return m.prompts, nil
}

// ForPairs gives a model with the head Embedding the preprocessing of an embedding model that reads dataset.Pairs.
func (m *Model) ForPairs() error {
	if m.Head != Embedding || m.Length == 0 {
		return fmt.Errorf("only a text encoder without a classifier can be trained on pairs, but this is a model of type %s with the head %s", m.Type, m.Head)
	}
	prompts, err := m.Prompts()
	m.Preprocessing.Preprocess.Prompts, m.Outputs, m.Labels = &prompts, 0, nil
	return err
}

// readModules reads the settings of sentence-transformers into the model and its tokenizer. It reports whether texts are lowercased.
func (n *network) readModules(d *directory, t *text.Tokenizer) (lower bool) {
	var modules []struct{ Path, Type string }
	if content := d.keep(modulesFile); content != nil {
		if err := json.Unmarshal(content, &modules); err != nil {
			d.fail(fmt.Errorf("modules.json: %w", err))
		}
	}
	c := d.settings(promptsFile)
	c.harmless("similarity_fn_name")
	c.only("model_type", "SentenceTransformer")
	n.Dim = c.between("truncate_dim", 0, 0, maxSize)
	prompts := get[map[string]string](c, "prompts", nil)
	t.Prompt = prompts[c.oneOf("default_prompt_name", "", append(slices.Sorted(maps.Keys(prompts)), "")...)]
	n.prompts = dataset.Prompts{Query: prompts["query"], Document: cmp.Or(prompts["document"], prompts["passage"], prompts["corpus"])}

	for i, m := range modules {
		kind := m.Type[strings.LastIndexByte(m.Type, '.')+1:]
		encoderInSubfolder := i == 0 && m.Path != ""
		switch {
		case i >= len(moduleOrder) || kind != moduleOrder[i] || !strings.HasPrefix(m.Type, "sentence_transformers.") || encoderInSubfolder:
			d.fail(fmt.Errorf("modules.json: module %d: %s in %q is not supported (want Transformer in the directory itself, Pooling, and optionally Normalize)", i, m.Type, m.Path))
		case kind == "Pooling":
			n.readPooling(d.settings(path.Join(m.Path, ConfigFile)), t.Prompt != "")
		case kind == "Normalize":
			n.Normalize = true
			c := d.settings(path.Join(m.Path, ConfigFile))
			c.only("module_input_name", "sentence_embedding")
			c.only("module_output_name", "sentence_embedding")
		}
	}

	c = d.settings(transformerFile)
	c.harmless("unpad_inputs")
	c.only("transformer_task", "feature-extraction")
	c.only("module_output_name", "token_embeddings")
	c.only("modality_config", map[string]any{"text": map[string]string{"method": "forward", "method_output_name": "last_hidden_state"}})
	c.only("processing_kwargs", struct{}{})
	t.MaxLen = min(n.Length, c.size("max_seq_length", t.MaxLen))
	return get(c, "do_lower_case", false)
}

// poolingModes lists the supported modes, with the keys that older versions have for them, in the order of their outputs.
var poolingModes = []struct{ name, key, ours string }{
	{"cls", "pooling_mode_cls_token", "first"},
	{"max", "pooling_mode_max_tokens", "max"},
	{"mean", "pooling_mode_mean_tokens", "mean"},
	{"lasttoken", "pooling_mode_lasttoken", "last"},
}

// readPooling reads the settings of a Pooling module.
func (n *network) readPooling(c *settings, prompt bool) {
	c.harmless("word_embedding_dimension", "embedding_dimension")
	n.skipsPrompt = !get(c, "include_prompt", true)
	c.only("pooling_mode_mean_sqrt_len_tokens", false)
	c.only("pooling_mode_weightedmean_tokens", false)
	if prompt {
		c.only("include_prompt", true)
	}
	var names []string
	ours := map[string]string{}
	for _, m := range poolingModes {
		ours[m.name] = m.ours
		if get(c, m.key, false) {
			names = append(names, m.name)
		}
	}
	if one, ok := get[any](c, "pooling_mode", nil).(string); ok {
		names = []string{one}
	} else {
		names = get(c, "pooling_mode", names)
	}
	for _, name := range names {
		n.pooling = append(n.pooling, ours[name])
		if ours[name] == "" {
			c.reject("pooling_mode", "cls, max, mean or lasttoken")
		}
	}
}

// pool appends the layers that turn the vectors of the tokens into an embedding.
func (n *network) pool() {
	var branches [][]nn.LayerSpec
	for _, mode := range n.pooling {
		if mode == "mean" {
			branches = append(branches, []nn.LayerSpec{&nn.GlobalAveragePooling1D{}})
		} else {
			branches = append(branches, []nn.LayerSpec{nn.NewTokenPooling(mode)})
		}
	}
	switch len(branches) {
	case 0:
		n.add(&nn.GlobalAveragePooling1D{})
	case 1:
		n.add(branches[0]...)
	default:
		n.add(nn.NewConcat(branches...))
	}
}
