package family

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEmbeddingsAreThoseOfSentenceTransformers(t *testing.T) {
	t.Parallel()
	checkFamily(t, "sentences")
	checkFamily(t, "multilingual") // its tokenizer and its configuration disagree on the padding token
}

func TestSettingsOfAnEncoderAreApplied(t *testing.T) {
	t.Parallel()
	type variant struct {
		File   string
		Values json.RawMessage
		recorded
	}
	for _, v := range readJSON[[]variant](t, "testdata/settings.json") {
		t.Run(string(v.Values), func(t *testing.T) { checkOutputs(t, changed(t, "sentences", v.File, string(v.Values)), v.recorded) })
	}
}

func TestThePaddingTokenIsThatOfTheTokenizersSettings(t *testing.T) {
	t.Parallel()
	dir := changed(t, "sentences", tokenizerConfigFile, `{"pad_token": "[MASK]", "padding_side": "left"}`)
	m, _ := checkOutputs(t, dir, readJSON[[]recorded](t, "testdata/sentences/want.json")...)
	if id := m.Preprocessing.Preprocess.Text.PaddingID(); id != 4 {
		t.Errorf("texts are padded with %d, want 4", id)
	}
}

func TestSentenceTransformersMayLowercaseTheTextForACasedTokenizer(t *testing.T) {
	t.Parallel()
	m, err := Open(changed(t, "multilingual", "sentence_bert_config.json", `{"do_lower_case": true}`), Options{})
	must(t, err)
	if tokens := TokenizerOf(m.Preprocessing.Preprocess); tokens.Decode(tokens.Encode(nil, "GOOD Film", true)) != "good film" {
		t.Error("the text is not lowercased")
	}
}

func TestOtherSettingsOfAnEncoderAreRejectedByName(t *testing.T) {
	t.Parallel()
	for file, object := range map[string]string{
		"1_Pooling/config.json":             `{"pooling_mode": "weightedmean", "pooling_mode_mean_sqrt_len_tokens": true, "scale": 2}`,
		"config_sentence_transformers.json": `{"default_prompt_name": "none such", "model_type": "SparseEncoder"}`,
		"sentence_bert_config.json":         `{"transformer_task": "fill-mask", "query_length": 4}`,
		"added_tokens.json":                 `{"[NEW]": 19}`,
		tokenizerConfigFile: `{"tokenizer_class": "BertJapaneseTokenizer", "pad_token": "<pad>", "cls_token": "[MASK]", "never_split": ["a"],
			"split_special_tokens": true, "added_tokens_decoder": {"19": {"content": "[NEW]"}}, "extra_special_tokens": ["film"]}`,
	} {
		checkRejects(t, "sentences", file, object)
	}
	for modules, want := range map[string]string{
		`[{"type": "sentence_transformers.models.Transformer"}, {"type": "sentence_transformers.models.Dense"}]`:                   "models.Dense",
		`[{"type": "sentence_transformers.models.Transformer"}, {"type": "sentence_transformers.models.Pooling", "path": "../x"}]`: "out of the directory",
	} {
		dir := changed(t, "sentences", ConfigFile, "{}")
		must(t, os.WriteFile(filepath.Join(dir, "modules.json"), []byte(modules), 0o644))
		if _, err := Open(dir, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", modules, err, want)
		}
	}
}
