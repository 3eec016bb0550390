package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Readers of a model directory differ in their defaults, and in the spellings that they know. An export therefore states each setting
// that the run used, in the spellings of transformers 4, which llama.cpp and Ollama also read. Transformers 5 reads those too.

// config returns the exported config.json.
func (r *Run) config(dtype string) (string, error) {
	edits := map[string]any{}
	if r.Head.classifies() {
		edits = r.labels()
	}
	if r.Type == timmType {
		return edited(r.Files[ConfigFile], edits)
	}
	d := inMemory(r.Files[ConfigFile], r.Files[processorFile])
	if _, err := describe(d, Options{Head: r.Head}); err != nil {
		return "", err
	}
	for key, v := range d.config.assumed {
		worthStating := v != nil && (v == false || !reflect.ValueOf(v).IsZero())
		if _, set := edits[key]; !set && worthStating {
			edits[key] = v
		}
	}
	if r.Head == Classifier && r.Preprocessing.Preprocess.Tokenizer() != nil {
		edits[oldActivationKey], edits["sentence_transformers"] = nil, nil
		if r.output().Kind == recipe.Regression { // a cross-encoder applies a sigmoid by default
			edits["sentence_transformers"] = map[string]string{"activation_fn": identityModule}
		}
	}
	rope := get[map[string]any](d.config, "rope_parameters", nil)
	if rope["rope_theta"] != nil && !d.config.has("rope_scaling") && r.Type != qwen35Text { // transformers 4 lacks that family
		edits["rope_theta"], edits["rope_parameters"] = rope["rope_theta"], nil
		delete(rope, "rope_theta")
		if kind := cmp.Or(rope["rope_type"], rope["type"]); kind != nil && kind != "default" {
			edits["rope_scaling"], rope["rope_type"], rope["type"] = rope, kind, kind
		}
	}
	edits["dtype"], edits["torch_dtype"] = dtype, dtype
	return edited(r.Files[ConfigFile], edits)
}

// output returns the output of the trained model.
func (r *Run) output() recipe.Output {
	return recipe.Outputs(r.Job, recipe.Samples(r.Job, r.Preprocessing), nil)[0]
}

// dtypeOf returns the dtype that a config.json states.
func dtypeOf(c *settings) string { return get(c, "dtype", get(c, "torch_dtype", "float32")) }

// labels returns the values of config.json that describe the trained output layer. Those that are nil must be removed.
func (r *Run) labels() map[string]any {
	bias, _ := checkpoint.Find(r.Weights, OutputLayer+"/bias")
	outputs, labels := len(bias.Data), outputLabels(r.Preprocessing)
	switch {
	case outputs == 1 && len(labels) == 2:
		labels = labels[1:] // the probability of the second class
	case outputs != len(labels):
		labels = nil
		for i := range outputs {
			labels = append(labels, "LABEL_"+strconv.Itoa(i))
		}
	}
	if r.Type == timmType && r.Head == Classifier {
		return map[string]any{"num_classes": outputs, "label_names": labels, "label_descriptions": nil}
	}
	var problem any
	if name := r.output().Head().ProblemType; name != "" {
		problem = name
	}
	names, ids := map[string]string{}, map[string]int{}
	for i, label := range labels {
		names[strconv.Itoa(i)], ids[label] = label, i
	}
	return map[string]any{"id2label": names, "label2id": ids, "problem_type": problem, "num_labels": nil, "_num_labels": nil}
}

// inputFiles are the names of the settings that an export may take from a run.
var inputFiles = []string{
	tokenizerFile, tokenizerConfigFile, specialTokensFile, addedTokensFile, templateFile, "generation_config.json",
	processorFile, "processor_config.json", labelsFile, modulesFile, promptsFile, transformerFile,
}

// moduleConfig matches the configuration of a module of sentence-transformers, in a directory that is not hidden.
var moduleConfig = regexp.MustCompile(`^([\pL\pN_][\pL\pN_. -]*/)+config\.json$`)

// isInputFile reports whether an export may write a file whose name a run has chosen.
func isInputFile(name string) bool {
	return slices.Contains(inputFiles, name) || moduleConfig.MatchString(name)
}

// addInputFiles adds the files that a model and its adapter have in common: all but the weights and config.json.
func (r *Run) addInputFiles(all contents) (err error) {
	texts := maps.Clone(r.Files)
	delete(texts, ConfigFile)
	for name, content := range r.base.files {
		all[name] = bytes.NewReader(content)
	}
	if t := TokenizerOf(r.Preprocessing.Preprocess); t != nil {
		own := map[string][]byte{}
		if w := r.Preprocessing.Preprocess.Windows; w != nil {
			own, err = w.Files()
		} else {
			own[tokenizerFile], err = t.MarshalJSON()
		}
		if err != nil {
			return err
		}
		for name, content := range own {
			texts[name] = string(content)
		}
		if template, ok := texts[templateFile]; ok {
			texts[templateFile] = chat.WithFixedDate(template)
		}
		if texts[tokenizerConfigFile], err = r.tokenizerConfig(t, texts); err != nil {
			return err
		}
	}
	if r.Preprocessing.Preprocess.Embeds() {
		if err := r.addModules(texts); err != nil {
			return err
		}
	}
	for name, text := range texts {
		if !isInputFile(name) {
			return fmt.Errorf("the run lists %q for the export: %w", name, files.Refusal("a model has no such file"))
		}
		all[name] = strings.NewReader(text)
		if path.Ext(name) == ".json" && name != tokenizerFile {
			all[name] = indented(text)
		}
	}
	return nil
}

// tokenizerConfig completes tokenizer_config.json with the settings that a reader would otherwise assume. texts holds the exported files.
func (r *Run) tokenizerConfig(t *tokenizer.Tokenizer, texts map[string]string) (string, error) {
	config := cmp.Or(texts[tokenizerConfigFile], "{}")
	var parts struct {
		Added      []map[string]any `json:"added_tokens"`
		Normalizer map[string]any
	}
	var own map[string]any
	if err := cmp.Or(json.Unmarshal([]byte(texts[tokenizerFile]), &parts), json.Unmarshal([]byte(config), &own)); err != nil {
		return "", err
	}
	edits, added := map[string]any{}, map[string]any{}
	for _, token := range parts.Added {
		id, _ := token["id"].(float64)
		delete(token, "id")
		added[strconv.Itoa(int(id))] = token
	}
	edits["added_tokens_decoder"] = added
	if list, ok := own["extra_special_tokens"].([]any); ok { // transformers 4 fails on a list under this key
		edits["additional_special_tokens"], edits["extra_special_tokens"] = list, nil
	}
	if class := own["tokenizer_class"]; class == "PreTrainedTokenizerFast" || class == "TokenizersBackend" {
		edits["tokenizer_class"] = "PreTrainedTokenizerFast"
		edits["model_input_names"] = cmp.Or[any](own["model_input_names"], []string{"input_ids", "attention_mask"})
	} else if n := parts.Normalizer; n["type"] == "BertNormalizer" {
		edits["do_lower_case"], edits["strip_accents"], edits["tokenize_chinese_chars"] = n["lowercase"], n["strip_accents"], n["handle_chinese_chars"]
	}
	if r.Preprocessing.Preprocess.Windows != nil {
		edits["add_bos_token"], edits["add_eos_token"], edits["add_prefix_space"] = affixes(t)
		edits["clean_up_tokenization_spaces"] = false
		if texts[templateFile] != "" { // older readers know only this place, and newer ones prefer chat_template.jinja
			edits["chat_template"] = texts[templateFile]
		}
		m, err := FromConfig([]byte(r.Files[ConfigFile]), Options{})
		if err != nil {
			return "", err
		}
		edits["model_max_length"] = m.Length
	} else if r.Head == Tagger && t.Type() == "BPE" {
		_, _, edits["add_prefix_space"] = affixes(t)
	} else if r.Head == Classifier { // so that it truncates texts as the run did
		edits["model_max_length"] = r.Preprocessing.Preprocess.Tokenizer().MaxLen
	}
	return edited(config, edits)
}

// affixes reports whether a tokenizer adds a token before a text, a token after it, and a space before it.
func affixes(t *tokenizer.Tokenizer) (bos, eos, space bool) {
	plain, whole := t.Encode(nil, "a", false), t.Encode(nil, "a", true)
	return !slices.Equal(whole[:len(plain)], plain), !slices.Equal(whole[len(whole)-len(plain):], plain), slices.ContainsFunc(plain, func(id int32) bool {
		token, _ := t.Token(id)
		return strings.ContainsAny(token, "Ġ▁") // a space in byte-level BPE and in SentencePiece
	})
}

// jsonFile returns a file with some settings, without those that are nil.
func jsonFile(settings map[string]any) io.WriterTo {
	text, _ := edited("{}", settings) // can't fail for strings and finite numbers
	return indented(text)
}

// indented returns a file with a JSON text, laid out for reading.
func indented(text string) io.WriterTo {
	var b bytes.Buffer
	if json.Indent(&b, []byte(text+"\n"), "", "  ") != nil {
		return strings.NewReader(text)
	}
	return &b
}
