package family

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// tokenizerDraft holds the components of a tokenizer.json while they are changed.
type tokenizerDraft map[string]any

// openTokenizer reads tokenizer.json without parsing its vocabulary, or else converts vocab.txt.
func openTokenizer(dir string) (tokenizerDraft, error) {
	content, err := files.Root(dir).ReadFile(tokenizerFile, tokenizer.MaxFile)
	if err != nil {
		t, openErr := tokenizer.Open(dir)
		if openErr != nil {
			return nil, openErr
		}
		content, err = t.MarshalJSON()
	}
	var parts map[string]json.RawMessage
	if err := cmp.Or(err, json.Unmarshal(content, &parts)); err != nil {
		return nil, fmt.Errorf("%s: %w", tokenizerFile, err)
	}
	f := tokenizerDraft{}
	for name, part := range parts {
		if string(part) != "null" {
			f[name] = part
		}
	}
	return f, nil
}

// decode decodes a component that has not been changed, and reports whether it could.
func (f tokenizerDraft) decode(name string, into any) bool {
	raw, _ := f[name].(json.RawMessage)
	return json.Unmarshal(raw, into) == nil
}

// component returns a component for editing, if it has the given type.
func (f tokenizerDraft) component(name, kind string) (fields map[string]any) {
	if !f.decode(name, &fields) || fields["type"] != kind {
		return nil
	}
	f[name] = fields
	return fields
}

func (f tokenizerDraft) parse() (*tokenizer.Tokenizer, error) {
	content, err := json.Marshal(f)
	if err != nil {
		return nil, err
	}
	return tokenizer.Parse(content)
}

// override applies the settings that replace those of the normalizer and the pre-tokenizer. lower adds a step that lowercases the text.
func (f tokenizerDraft) override(c *settings, lower bool) {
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
	if lower {
		steps := []any{map[string]string{"type": "Lowercase"}, f["normalizer"]}
		f["normalizer"] = map[string]any{"type": "Sequence", "normalizers": slices.DeleteFunc(steps, func(step any) bool { return step == nil })}
	}
}

// tokenizerMetadata lists the keys of tokenizer_config.json that change no token of a single text or a pair. Among them are the arguments
// of the last call, which transformers saves but does not use again, and the side of the padding, which is masked.
var tokenizerMetadata = strings.Fields(`name_or_path special_tokens_map_file tokenizer_file full_tokenizer_file vocab_file merges_file backend
	is_local local_files_only use_fast from_slow clean_up_tokenization_spaces errors trim_offsets keep_accents padding_side
	max_length stride truncation_strategy pad_to_multiple_of pad_token_type_id model_specific_special_tokens`)

// finish returns the tokenizer, which pads on the right with the padding token of the settings.
func (f tokenizerDraft) finish(c *settings, length int) (*tokenizer.Tokenizer, error) {
	t, err := f.parse()
	if err != nil {
		return nil, err
	}
	if t.Type() == "Unigram" && !isGeneric(c) {
		c.only("add_prefix_space", true)
	}
	own, has := t.PaddingID()
	id, ok := own, has
	if token := c.token("pad_token"); token != "" {
		id, ok = t.ID(token)
	}
	if !ok {
		c.reject("pad_token", "a token of the tokenizer")
	}
	side := "right"
	if t.CutsLeft() {
		side = "left"
	}
	left := c.oneOf("truncation_side", side, "left", "right") == "left"
	samePadding := has && id == own && !t.PadsLeft()
	if samePadding && left == t.CutsLeft() {
		return t, nil
	}
	token, _ := t.Token(id)
	f["padding"] = map[string]any{"strategy": "BatchLongest", "direction": "Right", "pad_id": id, "pad_token": token}
	direction := "Right"
	if left {
		direction = "Left"
	}
	f["truncation"] = map[string]any{"strategy": "LongestFirst", "direction": direction, "max_length": length}
	return f.parse()
}

// pair returns the template for two texts, or nil if the tokenizer has none that [text.Pair] can express. If segments is set, the tokens
// of the second segment are offset by the vocabulary size.
func (f tokenizerDraft) pair(t *tokenizer.Tokenizer, segments bool, vocabulary int) *text.Pair {
	type piece struct {
		ID      string
		Segment int `json:"type_id"`
	}
	var p struct {
		Type     string
		Pair     []struct{ SpecialToken, Sequence *piece }
		Specials map[string]struct{ IDs []int32 } `json:"special_tokens"`
	}
	if !f.decode("post_processor", &p) {
		return nil
	}
	pair, second := &text.Pair{}, 0
	switch ends := t.Encode(nil, "", true); p.Type {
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
