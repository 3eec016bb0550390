package family

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

// The files with the settings of a tokenizer.
const (
	tokenizerConfigFile = "tokenizer_config.json"
	specialTokensFile   = "special_tokens_map.json"
	addedTokensFile     = "added_tokens.json"
)

// textInput sets the preprocessing of an encoder with the given numbers of token and segment embeddings, and returns the id of the padding token. As in transformers,
// tokenizer_config.json overrides tokenizer.json.
func (n *network) textInput(d *directory, vocabulary, segments int) (padding int) {
	if d.path == "" {
		return get(d.config, "pad_token_id", 0)
	}
	c := d.settings(tokenizerConfigFile)
	c.inherit(d.settings(specialTokensFile))
	t := &text.Tokenizer{Options: text.Default()}
	t.MaxLen = int(max(1, min(float64(n.Length), get(c, "model_max_length", get(c, "max_len", float64(n.Length))))))
	lower := false
	if n.Head == Embedding {
		lower = n.readModules(d, t)
	} else if n.Head != Tagger {
		n.Pooling = bytes.Contains(d.read(modulesFile), []byte(".Pooling"))
	}
	file, err := openTokenizer(d.path)
	if err == nil {
		file.override(c, lower)
		if byteLevel, ok := file["pre_tokenizer"].(map[string]any); ok && n.Head == Tagger && n.Outputs == 0 {
			byteLevel["add_prefix_space"] = true // transformers needs it for a text that is split into words
		}
		t.Subwords, err = file.finish(c, t.MaxLen)
	}
	d.fail(err)
	if err != nil {
		c.harmless(slices.Collect(maps.Keys(c.values))...)
		return 0
	}
	checkTokens(c, d.settings(addedTokensFile), t.Subwords)
	bos, eos, _ := affixes(t.Subwords)
	c.only("add_bos_token", bos)
	c.only("add_eos_token", eos)
	for _, key := range []string{"cls_token", "sep_token"} {
		if id, _ := t.Subwords.ID(c.token(key)); c.has(key) && !isGeneric(c) && !slices.Contains(t.Subwords.Encode(nil, "", true), id) {
			c.reject(key, wantOwnToken)
		}
	}
	if t.Subwords.Size() > vocabulary {
		d.config.reject("vocab_size", "at least %d, the size of the tokenizer", t.Subwords.Size())
	}
	inputs := []string{"token_type_ids"}
	if isGeneric(c) {
		inputs = nil
	}
	segmented := slices.Contains(get(c, "model_input_names", inputs), "token_type_ids") && segments > 1
	t.Pair = file.pair(t.Subwords, segmented, vocabulary)
	t.Padding, t.Truncating = "post", "post"
	if t.Subwords.CutsLeft() {
		t.Truncating = "pre"
	}
	n.Preprocessing = &dataset.Preprocessing{Input: []int{t.MaxLen}, Sequence: n.Head == Tagger, Preprocess: &dataset.Preprocess{Text: t}}
	return t.PaddingID()
}

// isGeneric reports whether transformers uses tokenizer.json as it is. Its other classes build some components from their settings.
func isGeneric(c *settings) bool {
	generic := []string{"PreTrainedTokenizer", "TokenizersBackend"}
	class := strings.TrimSuffix(get(c, "tokenizer_class", get(c.dir.config, "tokenizer_class", "")), "Fast")
	if known := append([]string{"BertTokenizer", "DistilBertTokenizer", "RobertaTokenizer", "XLMRobertaTokenizer", "MPNetTokenizer"}, generic...); class != "" && !slices.Contains(known, class) {
		c.reject("tokenizer_class", "%s", strings.Join(known, ", "))
	}
	return slices.Contains(generic, class)
}

// token returns a special token, which is written as a string or as an object.
func (s *settings) token(key string) string {
	if added, ok := get[any](s, key, nil).(map[string]any); ok {
		return fmt.Sprint(added["content"])
	}
	return get(s, key, "")
}

const wantOwnToken = "the token that tokenizer.json has for it"

// checkTokens rejects the settings from which transformers would add tokens to the tokenizer.
func checkTokens(c, added *settings, t *tokenizer.Tokenizer) {
	const want = "tokens that the tokenizer has; load and save the tokenizer with transformers to update tokenizer.json"
	for _, key := range []string{"bos_token", "eos_token", "unk_token", "mask_token", "cls_token", "sep_token"} {
		if _, ok := t.ID(c.token(key)); c.has(key) && !ok {
			c.reject(key, wantOwnToken)
		}
	}
	for _, key := range []string{"additional_special_tokens", "extra_special_tokens"} {
		list, _ := get[any](c, key, nil).([]any)
		if slices.ContainsFunc(list, func(token any) bool { s, ok := token.(string); return ok && !slices.Contains(t.Special(), s) }) {
			c.reject(key, want)
		}
	}
	for id, token := range get[map[string]struct{ Content string }](c, "added_tokens_decoder", nil) {
		if has, ok := t.ID(token.Content); !ok || strconv.Itoa(int(has)) != id {
			c.reject("added_tokens_decoder", want)
		}
	}
	for _, token := range slices.Sorted(maps.Keys(added.values)) {
		if id, ok := t.ID(token); get(added, token, int32(-1)) != id || !ok {
			added.reject(token, want)
		}
	}
}
