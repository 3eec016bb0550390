package gguf

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrTokenizer is matched by the error for a tokenizer that a GGUF file cannot express.
var ErrTokenizer = errors.New("llama.cpp and Ollama do not know the model's tokenizer")

// Vocabulary is a tokenizer in the terms of llama.cpp.
type Vocabulary struct {
	Scheme
	ids     map[string]int
	merges  [][2]string // in the order of their priority
	added   []addedToken
	unknown string
}

type addedToken struct {
	ID                                  int
	Content                             string
	Special, Normalized, Lstrip, Rstrip bool
	SingleWord                          bool `json:"single_word"`
}

// ReadVocabulary reads a valid tokenizer.json that states all settings, and has its merges as pairs.
func ReadVocabulary(tokenizer json.Marshaler) (*Vocabulary, error) {
	var file struct {
		Added        []addedToken `json:"added_tokens"`
		Normalizer   component
		PreTokenizer component `json:"pre_tokenizer"`
		Model        struct {
			component
			Unknown string          `json:"unk_token"`
			Vocab   json.RawMessage // its form depends on the type
			Merges  [][2]string
		}
	}
	content, err := tokenizer.MarshalJSON()
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(content, &file); err != nil {
		return nil, err
	}
	pipeline := strings.Join(steps(file.Normalizer, file.PreTokenizer, file.Model.component), ", ")
	scheme, known := schemes[pipeline]
	if !known {
		return nil, fmt.Errorf("%w: its steps are %s (want those of GPT-2, SmolLM2, Llama 2 or 3, Qwen, Granite or Gemma)", ErrTokenizer, pipeline)
	}
	v := &Vocabulary{Scheme: scheme, merges: file.Model.Merges, added: file.Added, unknown: file.Model.Unknown}
	if err := json.Unmarshal(file.Model.Vocab, &v.ids); err != nil {
		return nil, err
	}
	for b := 0; v.Pre == "" && b < 256; b++ {
		if !v.has(byteName(b)) {
			return nil, fmt.Errorf("%w: it lacks the token %s", ErrTokenizer, byteName(b))
		}
	}
	return v, nil
}

// has reports whether the BPE model has a token.
func (v *Vocabulary) has(token string) bool {
	_, ok := v.ids[token]
	return ok
}

// pairs counts the pairs of tokens that form a third. SentencePiece merges all of them.
func (v *Vocabulary) pairs() (n int) {
	for token := range v.ids {
		for i := range token {
			if v.has(token[:i]) && v.has(token[i:]) {
				n++
			}
		}
	}
	return n
}

func byteName(b int) string { return fmt.Sprintf("<0x%02X>", b) }

// Caveats says where llama.cpp and Ollama differ from the tokenizer. Each text continues "they ...".
func (v *Vocabulary) Caveats() (all []string) {
	if v.caveat != "" {
		all = append(all, v.caveat)
	}
	if v.Pre == "" && v.pairs() > len(v.merges) {
		all = append(all, "merge any two tokens that form a third")
	}
	for _, a := range v.added {
		if a.Lstrip || a.Rstrip || a.SingleWord || a.Normalized && v.spacePrefix {
			return append(all, "match added tokens such as "+a.Content+" without regard to the spaces around them")
		}
	}
	return all
}

// The values of tokenizer.ggml.token_type.
const (
	normalToken int32 = iota + 1
	unknownToken
	controlToken // matched before a text is split, and omitted from answers
	userToken    // matched before a text is split
	unusedToken
	byteToken
)

// Metadata returns the tokenizer of a model with size embeddings. llama.cpp requires exactly one token for each of them.
func (v *Vocabulary) Metadata(size int) Metadata {
	tokens, types := v.tokens(size)
	m := Metadata{"tokenizer.ggml.tokens": tokens, "tokenizer.ggml.token_type": types, "tokenizer.ggml.add_space_prefix": v.spacePrefix}
	if v.Pre == "" {
		m["tokenizer.ggml.model"] = "llama"
		m["tokenizer.ggml.pre"] = "default"
		m["tokenizer.ggml.scores"] = v.scores(size)
		return m
	}
	merges := make([]string, len(v.merges))
	for i, pair := range v.merges {
		merges[i] = pair[0] + " " + pair[1]
	}
	m["tokenizer.ggml.model"] = "gpt2"
	m["tokenizer.ggml.pre"] = v.Pre
	m["tokenizer.ggml.merges"] = merges
	return m
}

// tokens returns the text and the type of each id below size.
func (v *Vocabulary) tokens(size int) (tokens []string, types []int32) {
	tokens, types = make([]string, size), make([]int32, size)
	set := func(id int, token string, kind int32) {
		if id < size {
			tokens[id], types[id] = token, kind
		}
	}
	for id := range size {
		set(id, fmt.Sprintf("[PAD%d]", id), unusedToken)
	}
	for token, id := range v.ids {
		set(id, token, normalToken)
	}
	for _, a := range v.added {
		switch {
		case a.Special:
			set(a.ID, a.Content, controlToken)
		case v.Pre == "" && v.has(a.Content) && strings.Trim(a.Content, "▁\t\n") == "":
			// Gemma's runs of whitespace are left to the merges. As user tokens, Ollama would match the shortest one first.
		default:
			set(a.ID, a.Content, userToken)
		}
	}
	if v.Pre == "" {
		for b := range 256 {
			set(v.ids[byteName(b)], byteName(b), byteToken)
		}
		if id, ok := v.ids[v.unknown]; ok {
			set(id, v.unknown, unknownToken)
		}
	}
	return tokens, types
}

// scores returns a score for each id below size. SentencePiece merges the pair whose result has the highest score, so only their order
// matters, and the merges have kept that.
func (v *Vocabulary) scores(size int) []float64 {
	scores := make([]float64, size)
	for rank, pair := range slices.Backward(v.merges) {
		if id := v.ids[pair[0]+pair[1]]; id < size {
			scores[id] = float64(-rank)
		}
	}
	return scores
}
