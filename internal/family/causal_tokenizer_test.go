package family

import "testing"

func TestTokenizerSettingsOfALanguageModelAreRejectedByName(t *testing.T) {
	t.Parallel()
	checkRejects(t, "llama", tokenizerConfigFile, `{"add_bos_token": true, "add_eos_token": true, "add_prefix_space": true, "split_special_tokens": true,
		"added_tokens_decoder": {"23": {"content": "<new>"}}, "additional_special_tokens": ["<new>"], "auto_map": {},
		"chat_template": [{"name": "default", "template": "a"}, {"name": "tool_use", "template": "b"}]}`)
	checkRejects(t, "llama", addedTokensFile, `{"<new>": 23}`)
	_, err := Open(changed(t, "llama", tokenizerConfigFile, `{"add_bos_token": false, "add_eos_token": false, "legacy": false, "sp_model_kwargs": {}}`), Options{})
	must(t, err)
}
