package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/nn"
)

const tokenizerConfigFile = "tokenizer_config.json"

// textInput sets the preprocessing of an encoder whose first layer is tokens, and returns the id of the padding token. As in transformers,
// tokenizer_config.json overrides tokenizer.json.
func (n *network) textInput(d *directory, tokens *nn.TokenAndPositionEmbedding) (padding int) {
	if d.path == "" {
		return get(d.config, "pad_token_id", 0)
	}
	c := d.settings(tokenizerConfigFile)
	c.inherit(d.settings("special_tokens_map.json"))
	t := &text.Tokenizer{Options: text.Default()}
	t.MaxLen = int(max(1, min(float64(n.Length), get(c, "model_max_length", get(c, "max_len", float64(n.Length))))))
	lower := false
	if n.Head == Embedding {
		lower = n.readModules(d, t)
	} else {
		n.Pooling = bytes.Contains(d.read(modulesFile), []byte(".Pooling"))
	}
	file, err := openTokenizer(d.path)
	if err == nil {
		file.override(c, lower)
		t.Subwords, err = file.finish(c, t.MaxLen)
	}
	if d.fail(err); err != nil {
		c.harmless(slices.Collect(maps.Keys(c.values))...)
		return 0
	}
	checkTokens(c, d.settings("added_tokens.json"), t.Subwords)
	if t.Subwords.Size() > tokens.VocabularySize {
		d.config.reject("vocab_size", "at least %d, the size of the tokenizer", t.Subwords.Size())
		return 0
	}
	inputs := []string{"token_type_ids"}
	if isGeneric(c) {
		inputs = nil
	}
	segments := slices.Contains(get(c, "model_input_names", inputs), "token_type_ids") && tokens.NumSegments > 1
	t.Pair = file.pair(segments, tokens.VocabularySize)
	t.Padding, t.Truncating = "post", map[bool]string{true: "pre", false: "post"}[t.Subwords.CutsLeft()]
	n.Preprocessing = &dataset.Preprocessing{Input: []int{t.MaxLen}, Preprocess: &dataset.Preprocess{Text: t}}
	return t.PaddingID()
}

// isGeneric reports whether transformers uses tokenizer.json as it is. Its other classes build some components from their settings.
func isGeneric(c *settings) bool {
	generic := []string{"PreTrainedTokenizer", "TokenizersBackend"}
	class := strings.TrimSuffix(get(c, "tokenizer_class", get(c.dir.config, "tokenizer_class", "")), "Fast")
	if known := append([]string{"BertTokenizer", "DistilBertTokenizer", "RobertaTokenizer", "XLMRobertaTokenizer"}, generic...); class != "" && !slices.Contains(known, class) {
		c.reject("tokenizer_class", "%s", strings.Join(known, ", "))
	}
	return slices.Contains(generic, class)
}

// tokenizerDraft is a tokenizer.json whose components are being changed.
type tokenizerDraft struct {
	original *tokenizer.Tokenizer
	parts    map[string]json.RawMessage
	edits    map[string]any
}

func openTokenizer(dir string) (*tokenizerDraft, error) {
	t, err := tokenizer.Open(dir)
	if err != nil {
		return nil, err
	}
	content, err := t.MarshalJSON()
	if err != nil {
		return nil, err
	}
	f := &tokenizerDraft{original: t, edits: map[string]any{}}
	return f, json.Unmarshal(content, &f.parts)
}

// component returns a component for editing, if it has the given type.
func (f *tokenizerDraft) component(name, kind string) (fields map[string]any) {
	if json.Unmarshal(f.parts[name], &fields) != nil || fields["type"] != kind {
		return nil
	}
	f.edits[name] = fields
	return fields
}

// override applies the settings that replace those of the normalizer and the pre-tokenizer. lower adds a step that lowercases the text.
func (f *tokenizerDraft) override(c *settings, lower bool) {
	c.harmless(tokenizerMetadata...)
	c.only("split_special_tokens", false)
	c.only("do_basic_tokenize", true)
	c.only("never_split", []string{})
	c.only("sp_model_kwargs", struct{}{})
	set := func(fields map[string]any, field, key string) {
		if value := get(c, key, false); fields != nil && c.has(key) && !isGeneric(c) {
			fields[field] = value
		}
	}
	bert := f.component("normalizer", "BertNormalizer")
	set(bert, "lowercase", "do_lower_case")
	set(bert, "strip_accents", "strip_accents")
	set(bert, "handle_chinese_chars", "tokenize_chinese_chars")
	set(f.component("pre_tokenizer", "ByteLevel"), "add_prefix_space", "add_prefix_space")
	if f.original.Type() == "Unigram" && !isGeneric(c) {
		c.only("add_prefix_space", true)
	}
	if lower {
		steps := []any{map[string]string{"type": "Lowercase"}}
		if bert != nil {
			steps = append(steps, bert)
		} else if own := f.parts["normalizer"]; string(own) != "null" {
			steps = append(steps, own)
		}
		f.edits["normalizer"] = map[string]any{"type": "Sequence", "normalizers": steps}
	}
}

// tokenizerMetadata lists the keys of tokenizer_config.json that change no token of a single text or a pair. Among them are the arguments
// of the last call, which transformers saves but does not use again, and the side of the padding, which is masked.
var tokenizerMetadata = strings.Fields(`name_or_path special_tokens_map_file tokenizer_file full_tokenizer_file vocab_file merges_file backend
	is_local local_files_only use_fast from_slow clean_up_tokenization_spaces errors trim_offsets keep_accents padding_side
	max_length stride truncation_strategy pad_to_multiple_of pad_token_type_id model_specific_special_tokens`)

// finish returns the tokenizer, which pads on the right with the padding token of the settings and truncates to length.
func (f *tokenizerDraft) finish(c *settings, length int) (*tokenizer.Tokenizer, error) {
	id, ok := f.original.PaddingID()
	if token := c.token("pad_token"); token != "" {
		id, ok = f.original.ID(token)
	}
	if !ok {
		c.reject("pad_token", "a token of the tokenizer")
	}
	token, _ := f.original.Token(id)
	side := map[bool]string{true: "left", false: "right"}[f.original.CutsLeft()]
	side = map[string]string{"left": "Left", "right": "Right"}[c.oneOf("truncation_side", side, "left", "right")]
	f.edits["padding"] = map[string]any{"strategy": "BatchLongest", "direction": "Right", "pad_id": id, "pad_token": token}
	f.edits["truncation"] = map[string]any{"strategy": "LongestFirst", "direction": side, "max_length": length}
	for name, part := range f.parts {
		if f.edits[name] == nil {
			f.edits[name] = part
		}
	}
	content, err := json.Marshal(f.edits)
	if err != nil {
		return nil, err
	}
	return tokenizer.Parse(content)
}

// pair returns the template for two texts, or nil if the tokenizer has none that [text.Pair] can express. If segments is set, the tokens
// of the second segment are offset by the vocabulary size.
func (f *tokenizerDraft) pair(segments bool, vocabulary int) *text.Pair {
	type piece struct {
		ID      string
		Segment int `json:"type_id"`
	}
	var p struct {
		Type     string
		Pair     []struct{ SpecialToken, Sequence *piece }
		Specials map[string]struct{ IDs []int32 } `json:"special_tokens"`
	}
	if json.Unmarshal(f.parts["post_processor"], &p) != nil {
		return nil
	}
	pair, second := &text.Pair{}, 0
	switch ends := f.original.Encode(nil, "", true); p.Type {
	case "RobertaProcessing":
		pair.Before, pair.Between, pair.After = ends[:1], []int32{ends[1], ends[1]}, ends[1:]
	case "BertProcessing":
		pair.Before, pair.Between, pair.After, second = ends[:1], ends[1:], ends[1:], 1
	default:
		texts := ""
		for _, one := range p.Pair {
			at := cmp.Or(one.Sequence, one.SpecialToken, &piece{})
			if one.Sequence != nil {
				if texts += at.ID; texts == "AB" {
					second = at.Segment
				}
			} else if part := map[string]*[]int32{"": &pair.Before, "A": &pair.Between, "AB": &pair.After}[texts]; part != nil {
				*part = append(*part, p.Specials[at.ID].IDs...)
			}
			if segments && at.Segment != second {
				return nil
			}
		}
		if texts != "AB" || segments && second > 1 {
			return nil
		}
	}
	if segments {
		pair.Offset = int32(second * vocabulary)
	}
	return pair
}

// token returns a special token, which is written as a string or as an object.
func (s *settings) token(key string) string {
	if added, ok := get[any](s, key, nil).(map[string]any); ok {
		return fmt.Sprint(added["content"])
	}
	return get(s, key, "")
}

// checkTokens rejects the settings from which transformers would add tokens to the tokenizer, or put other ones around a text.
func checkTokens(c, added *settings, t *tokenizer.Tokenizer) {
	const want = "tokens that the tokenizer has; load and save the tokenizer with transformers to update tokenizer.json"
	for _, key := range []string{"bos_token", "eos_token", "unk_token", "mask_token", "cls_token", "sep_token"} {
		id, ok := t.ID(c.token(key))
		around := key != "cls_token" && key != "sep_token" || isGeneric(c) || slices.Contains(t.Encode(nil, "", true), id)
		if c.has(key) && (!ok || !around) {
			c.reject(key, "the token that tokenizer.json has for it")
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
