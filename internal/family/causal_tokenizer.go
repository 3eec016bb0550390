package family

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// checkCausalTokenizer rejects the settings of a language model's tokenizer that contradict its tokenizer.json, which dlnode applies as
// it is. An export does not keep these files, but writes its own.
func (n *network) checkCausalTokenizer(d *directory) {
	text := n.Preprocessing.Preprocess.Windows
	t := text.Tokenizer
	read := func(name string) *settings { return d.parse(name+": ", d.read(name)) }
	c := read(tokenizerConfigFile)
	c.inherit(read(specialTokensFile))
	c.harmless(tokenizerMetadata...)
	c.harmless("tokenizer_class", "legacy", "vocab_size", "model_max_length", "max_len", "model_input_names", "pad_token", "truncation_side",
		"spaces_between_special_tokens", "use_default_system_prompt")
	c.only("split_special_tokens", false)
	c.only("do_lower_case", false)
	c.only("sp_model_kwargs", struct{}{})
	n.dropSpareTokens(c, text)
	checkTokens(c, read(addedTokensFile), t)
	if named, ok := get[any](c, "chat_template", nil).([]any); ok && len(named) > 1 {
		c.reject("chat_template", "a single template")
	}

	bos, eos, space := affixes(t)
	if text.Model.Template == "" {
		c.only("add_bos_token", bos)
	} else if get(c, "add_bos_token", bos) != bos {
		n.Caveats = append(n.Caveats, fmt.Sprintf("add_bos_token in %s contradicts %s, and is ignored: chats get their start token from the chat "+
			"template, and plain texts as %[2]s says", tokenizerConfigFile, tokenizerFile))
	}
	c.only("add_eos_token", eos)
	c.only("add_prefix_space", space)
}

// dropSpareTokens removes from the settings, with a warning, the special tokens whose IDs follow the last token of
// tokenizer.json and that the chat template does not write, such as the audio markers of Qwen3.5.
func (n *network) dropSpareTokens(c *settings, text *dataset.Windows) {
	const key = "added_tokens_decoder"
	type token struct {
		Content string
		Special bool
	}
	var spare []string
	tokens := get[map[int]token](c, key, nil)
	for id, t := range tokens {
		if id >= text.Tokenizer.Size() && t.Special && !strings.Contains(text.Model.Template, t.Content) {
			spare = append(spare, t.Content)
			delete(tokens, id)
		}
	}
	if spare != nil {
		slices.Sort(spare)
		c.values[key], _ = json.Marshal(tokens) // can't fail for strings
		n.Caveats = append(n.Caveats, fmt.Sprintf("%s lacks these special tokens of %s, so they are read as plain text: %s",
			tokenizerFile, tokenizerConfigFile, field.FirstFew(spare)))
	}
}

// BlameTemplate adds the source of a model's chat template to an error that is a fault of that template. The source
// is a file if the model is a directory of published files, and otherwise the model, such as a run or a GGUF file.
func BlameTemplate(model string, err error) error {
	if !errors.As(err, new(chat.TemplateError)) {
		return err
	}
	for _, name := range []string{templateFile, tokenizerConfigFile} {
		if path := filepath.Join(model, name); files.Exists(path) {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return fmt.Errorf("%s: %w", model, err)
}
