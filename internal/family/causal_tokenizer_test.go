package family

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTokenizerSettingsOfALanguageModelAreRejectedByName(t *testing.T) {
	t.Parallel()
	checkRejects(t, "llama", tokenizerConfigFile, `{"add_eos_token": true, "add_prefix_space": true, "split_special_tokens": true,
		"added_tokens_decoder": {"23": {"content": "<new>"}}, "additional_special_tokens": ["<new>"], "auto_map": {},
		"chat_template": [{"name": "default", "template": "a"}, {"name": "tool_use", "template": "b"}]}`)
	checkRejects(t, "llama", tokenizerConfigFile, `{"add_bos_token": true}`)
	checkRejects(t, "llama", addedTokensFile, `{"<new>": 23}`)
	_, err := Open(changed(t, "llama", tokenizerConfigFile, `{"add_bos_token": false, "add_eos_token": false, "legacy": false, "sp_model_kwargs": {}}`), Options{})
	must(t, err)
}

func TestTokenizerSettingsThatChatsDoNotNeedAreWarnings(t *testing.T) {
	t.Parallel()
	const spare = `"added_tokens_decoder": {"23": {"content": "<audio>", "special": true}}`
	for settings, want := range map[string]string{`"add_bos_token": true`: "add_bos_token", spare: "plain text: <audio>"} {
		m, err := Open(changed(t, "qwen2", tokenizerConfigFile, `{"chat_template": "{{ messages[0].content }}", `+settings+`}`), Options{})
		must(t, err)
		if got := m.Warnings(); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s: got the warnings %q, want one with %q", settings, got, want)
		}
	}
	_, err := Open(changed(t, "qwen2", tokenizerConfigFile, `{"chat_template": "<audio>{{ messages[0].content }}", `+spare+`}`), Options{})
	if err == nil || !strings.Contains(err.Error(), "added_tokens_decoder") {
		t.Errorf("a template writes a token that the tokenizer lacks: got the error %v", err)
	}
}

func TestAnEmbeddingModelOnADecoderIsRejected(t *testing.T) {
	t.Parallel()
	dir := changed(t, "qwen3", ConfigFile, `{}`)
	const modules = `[{"path": "", "type": "sentence_transformers.models.Transformer"}, {"path": "1_Pooling", "type": "sentence_transformers.models.Pooling"}]`
	must(t, os.WriteFile(filepath.Join(dir, modulesFile), []byte(modules), 0o644))
	if _, err := Open(dir, Options{Head: Classifier}); err == nil || !strings.Contains(err.Error(), "embedding model built on a decoder") {
		t.Errorf("got the error %v", err)
	}
}
