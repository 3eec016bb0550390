package family

import "github.com/dlnode/dlnode/dataset/tokenizer"

// checkCausalTokenizer rejects the settings of a language model's tokenizer that contradict its tokenizer.json, which dlnode applies as
// it is. An export does not keep these files, but writes its own.
func checkCausalTokenizer(d *directory, t *tokenizer.Tokenizer) {
	read := func(name string) *settings { return d.parse(name+": ", d.read(name)) }
	c := read(tokenizerConfigFile)
	c.inherit(read(specialTokensFile))
	c.harmless(tokenizerMetadata...)
	c.harmless("tokenizer_class", "legacy", "vocab_size", "model_max_length", "max_len", "model_input_names", "pad_token", "truncation_side",
		"spaces_between_special_tokens", "use_default_system_prompt")
	c.only("split_special_tokens", false)
	c.only("do_lower_case", false)
	c.only("sp_model_kwargs", struct{}{})
	checkTokens(c, read(addedTokensFile), t)
	if named, ok := get[any](c, "chat_template", nil).([]any); ok && len(named) > 1 {
		c.reject("chat_template", "a single template")
	}

	bos, eos, space := affixes(t)
	c.only("add_bos_token", bos)
	c.only("add_eos_token", eos)
	c.only("add_prefix_space", space)
}
