package gguf

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

type object = map[string]any

// splitting is how llama.cpp divides a text into words for byte-level BPE, in the terms of a tokenizer.json.
type splitting struct {
	pattern string // of the words; by default that of GPT-2
	digits  bool   // each digit is a word, before the pattern applies
	whole   bool   // a word that is a token is not merged from its bytes, and texts begin with bos_token by default
}

// splittings holds the supported values of tokenizer.ggml.pre.
var splittings = map[string]splitting{
	"gpt-2":  {},
	"smollm": {digits: true}, "refact": {digits: true}, "starcoder": {digits: true},
	"llama-bpe": {pattern: wordPattern(`\p{N}{1,3}`), whole: true},
	"dbrx":      {pattern: wordPattern(`\p{N}{1,3}`)}, "smaug-bpe": {pattern: wordPattern(`\p{N}{1,3}`)},
	"qwen2": {pattern: wordPattern(`\p{N}`)}, "deepseek-r1-qwen": {pattern: wordPattern(`\p{N}`)},
	"tekken": {pattern: tekkenPattern, whole: true},
	"qwen35": {pattern: withMarks.Replace(wordPattern(`\p{N}`))},
}

// Tokenizer is the tokenizer of a file.
type Tokenizer struct {
	JSON  []byte         // a tokenizer.json that gives the ids that llama.cpp gives
	Roles map[string]any // tokens by their names in transformers, such as bos_token
	Ends  []int          // the tokens that end an answer

	tokens []string
	types  []int32
}

// roles maps the names of special tokens in GGUF to those in transformers.
var roles = map[string]string{"bos": "bos_token", "eos": "eos_token", "unknown": "unk_token", "padding": "pad_token"}

// turnEnds are special tokens that llama.cpp recognizes by their text as the end of an answer.
var turnEnds = []string{"<|eot_id|>", "<|eom_id|>", "<|im_end|>", "<|end|>", "<end_of_turn>", "<|endoftext|>", "<|end_of_text|>"}

// gemmaTurnStart is a special token for Ollama, whatever its type.
const gemmaTurnStart = "<start_of_turn>"

// RepairTokenizer adds to metadata what some converters have omitted, and what Ollama has built in.
func RepairTokenizer(m Metadata) {
	f := m.Under("tokenizer.ggml.")
	if m["general.architecture"] == "gemma3" && !f.Has("add_space_prefix") { // llama.cpp's converter always writes it
		m[f.Prefix+"add_space_prefix"] = false
	}
	tokens, types := Need[[]string](f, "tokens"), slices.Clone(Need[[]int32](f, "token_type"))
	if f.Err != nil || len(types) != len(tokens) { // ReadTokenizer reports it
		return
	}
	for id, token := range tokens {
		if types[id] == normalToken && (slices.Contains(turnEnds, token) || token == gemmaTurnStart) {
			types[id] = controlToken
		}
	}
	m[f.Prefix+"token_type"] = types
}

// ReadTokenizer builds a tokenizer from the "tokenizer.ggml." keys of GGUF metadata, which [Vocabulary.Metadata] writes.
func ReadTokenizer(m Metadata) (*Tokenizer, error) {
	f := m.Under("tokenizer.ggml.")
	kind := Need[string](f, "model")
	t := &Tokenizer{tokens: Need[[]string](f, "tokens"), types: Need[[]int32](f, "token_type"), Roles: map[string]any{}}
	if len(t.types) != len(t.tokens) {
		f.Reject("token_type", "got %d values for %d tokens", len(t.types), len(t.tokens))
	}
	if f.Err != nil {
		return nil, f.Err
	}
	t.readRoles(f)
	for n := len(t.tokens); n > 0 && t.types[n-1] == unusedToken; n-- { // they only fill up the embeddings
		t.tokens = t.tokens[:n-1]
	}
	ids, added := map[string]int{}, []object{}
	for id, token := range t.tokens {
		if other, twice := ids[token]; twice {
			f.Reject("tokens", "%d and %d are both %.100q", other, id, token)
			return nil, f.Err
		}
		ids[token] = id
		if kind := t.types[id]; kind == controlToken || kind == unknownToken || kind == userToken {
			added = append(added, object{
				"id": id, "content": token, "special": kind != userToken, "normalized": false, "lstrip": false, "rstrip": false, "single_word": false,
			})
		}
	}
	file, model := object{"version": "1.0", "added_tokens": added}, object{"type": "BPE", "vocab": ids}
	file["model"] = model
	startsByDefault := true
	switch kind {
	case "gpt2":
		startsByDefault = t.describeBytes(f, file, model)
	case "llama":
		t.describePieces(f, file, model, ids)
	default:
		f.Reject("model", "the tokenizer %.100q is not supported (want gpt2 or llama)", kind)
	}
	file["post_processor"] = t.affixes(f, ids, startsByDefault)
	if f.Err != nil {
		return nil, f.Err
	}
	var err error
	t.JSON, err = json.Marshal(file)
	return t, err
}

// readRoles sets Roles and Ends.
func (t *Tokenizer) readRoles(f *Fields) {
	isToken := func(key string, id int) bool {
		if f.Has(key) && (id < 0 || id >= len(t.tokens)) {
			f.Reject(key, "%d is not one of the %d tokens", id, len(t.tokens))
			return false
		}
		return f.Has(key)
	}
	end := func(id int) {
		if !slices.Contains(t.Ends, id) {
			t.Ends = append(t.Ends, id)
		}
	}
	for _, role := range []string{"bos", "eos", "eot", "eom", "unknown", "padding"} {
		id := Get(f, role+"_token_id", 0)
		if !isToken(role+"_token_id", id) {
			continue
		}
		if name := roles[role]; name != "" && t.types[id] != unusedToken {
			t.Roles[name] = t.tokens[id]
		}
		if strings.HasPrefix(role, "eo") {
			end(id)
		}
	}
	for _, id := range Get[[]int32](f, "eos_token_ids", nil) {
		if isToken("eos_token_ids", int(id)) {
			end(int(id))
		}
	}
	for id, token := range t.tokens {
		if t.types[id] != normalToken && slices.Contains(turnEnds, token) {
			end(id)
		}
	}
}

// describeBytes describes byte-level BPE. It reports whether texts begin with bos_token by default.
func (t *Tokenizer) describeBytes(f *Fields, file, model object) bool {
	name := Get(f, "pre", "default")
	if name == "default" && slices.Contains(t.tokens, "<|start_header_id|>") { // the first files of Llama 3, which Ollama also repairs
		name = "llama-bpe"
	}
	s, known := splittings[name]
	if !known {
		f.Reject("pre", "the pre-tokenizer %.100q is not supported (want one of %s)", name, strings.Join(slices.Sorted(maps.Keys(splittings)), ", "))
	}
	var steps []object
	if s.digits {
		steps = append(steps, object{"type": "Digits", "individual_digits": true})
	}
	if s.pattern != "" {
		steps = append(steps, object{"type": "Split", "pattern": object{"Regex": s.pattern}, "behavior": "Isolated", "invert": false})
	}
	bytes := object{"type": "ByteLevel", "add_prefix_space": false, "trim_offsets": true, "use_regex": s.pattern == ""}
	file["pre_tokenizer"], file["decoder"] = object{"type": "Sequence", "pretokenizers": append(steps, bytes)}, bytes
	merges := [][2]string{}
	for _, merge := range Need[[]string](f, "merges") {
		left, right, _ := strings.Cut(merge, " ")
		merges = append(merges, [2]string{left, right})
	}
	model["merges"], model["ignore_merges"] = merges, s.whole
	return s.whole
}

// describePieces describes the BPE of SentencePiece, which merges any two tokens that form a third token, in the order
// of that token's score.
func (t *Tokenizer) describePieces(f *Fields, file, model object, ids map[string]int) {
	scores := Need[[]float64](f, "scores")
	if len(scores) < len(t.tokens) {
		f.Reject("scores", "got %d values for %d tokens", len(scores), len(t.tokens))
		return
	}
	replace := func(from, to string) object {
		return object{"type": "Replace", "pattern": object{"String": from}, "content": to}
	}
	normalizers := []object{replace(" ", "▁")}
	decoders := []object{replace("▁", " "), {"type": "ByteFallback"}, {"type": "Fuse"}}
	if Get(f, "add_space_prefix", true) {
		normalizers = slices.Insert(normalizers, 0, object{"type": "Prepend", "prepend": "▁"})
		decoders = append(decoders, object{"type": "Strip", "content": " ", "start": 1, "stop": 0})
	}
	file["normalizer"], file["decoder"] = object{"type": "Sequence", "normalizers": normalizers}, object{"type": "Sequence", "decoders": decoders}

	const longest = 256 // bytes of the longest token that is merged; the time is quadratic in the length
	const splits = 16   // limits the mean number of merges that form a token, weighted by its length; real vocabularies have about 2
	merges, room := [][2]string{}, 0
	for _, token := range t.tokens {
		room += splits * len(token)
	}
	for _, token := range slices.SortedStableFunc(slices.Values(t.tokens), func(a, b string) int { return cmp.Compare(scores[ids[b]], scores[ids[a]]) }) {
		if len(token) > longest && t.types[ids[token]] == normalToken {
			f.Reject("tokens", "token %d has more than %d bytes", ids[token], longest)
			return
		}
		for i := range token[:min(len(token), longest)] {
			_, left := ids[token[:i]]
			if _, right := ids[token[i:]]; i > 0 && left && right {
				merges = append(merges, [2]string{token[:i], token[i:]})
				room -= len(token)
			}
		}
		if room < 0 {
			f.Reject("tokens", "they can be split into other tokens in too many ways")
			return
		}
	}
	model["merges"], model["byte_fallback"], model["fuse_unk"] = merges, true, true
	if unknown := t.Roles["unk_token"]; unknown != nil {
		model["unk_token"] = unknown
	}
}

// affixes returns the post-processor that adds tokens around a text, or nil.
func (t *Tokenizer) affixes(f *Fields, ids map[string]int, startsByDefault bool) any {
	special := object{}
	affix := func(role string, byDefault bool) []object {
		token, _ := t.Roles[roles[role]].(string)
		if !Get(f, "add_"+role+"_token", byDefault) {
			return nil
		} else if token == "" {
			f.Reject(role+"_token_id", "missing, although the token is added to each text")
		}
		special[token] = object{"id": token, "ids": []int{ids[token]}, "tokens": []string{token}}
		return []object{{"SpecialToken": object{"id": token, "type_id": 0}}}
	}
	before, after := affix("bos", startsByDefault), affix("eos", false)
	if len(special) == 0 {
		return nil
	}
	around := func(text string) []object {
		return slices.Concat(before, []object{{"Sequence": object{"id": text, "type_id": 0}}}, after)
	}
	return object{"type": "TemplateProcessing", "single": around("A"), "pair": append(around("A"), around("B")...), "special_tokens": special}
}
