package tokenizer

import (
	"encoding/json"
	"errors"
	"fmt"
)

// A model turns pieces of a text into ids.
type model interface {
	// encode appends the ids of a piece to dst.
	encode(s *scratch, dst []int32, piece []byte) []int32
	// words returns the ids of the tokens.
	words() vocabulary
	// unknownID returns the id of the unknown token, or -1.
	unknownID() int32
	kindName() string
}

// vocabulary maps tokens to ids. Its JSON is sorted by id.
type vocabulary map[string]int32

// maxTokens is the limit of ids, which have to be exact in float32.
const maxTokens = 1 << 24

// tokens returns the token of each id, or "" for unused ids.
func (v vocabulary) tokens() ([]string, error) {
	size := 0
	for token, id := range v {
		if id < 0 || id >= maxTokens {
			return nil, fmt.Errorf("vocab: token %q has invalid ID %d (want 0 to %d)", token, id, maxTokens-1)
		}
		size = max(size, int(id)+1)
	}
	if size > 4*len(v)+1<<16 {
		return nil, fmt.Errorf("vocab: too many gaps: ids go up to %d for %d tokens", size-1, len(v))
	}
	tokens := make([]string, size)
	for token, id := range v {
		if other := tokens[id]; other != "" {
			return nil, fmt.Errorf("vocab: %q and %q have the same id %d", min(token, other), max(token, other), id)
		}
		tokens[id] = token
	}
	return tokens, nil
}

func (v vocabulary) MarshalJSON() ([]byte, error) {
	tokens, err := v.tokens()
	if err != nil {
		return nil, err
	}
	text := []byte{'{'}
	for id, token := range tokens {
		if _, there := v[token]; !there {
			continue
		}
		if len(text) > 1 {
			text = append(text, ',')
		}
		name, err := encoded(token)
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(append(text, name...), ":%d", id)
	}
	return append(text, '}'), nil
}

// id returns the id of a token that a field of the model names.
func (v vocabulary) id(field, token string) (int32, error) {
	id, there := v[token]
	if !there {
		return 0, fmt.Errorf("%s: %q is not in the vocabulary", field, token)
	}
	return id, nil
}

var models = kinds[model]{
	"BPE":       func() model { return &bytePair{} },
	"Unigram":   func() model { return &unigram{} },
	"WordLevel": func() model { return &wordLevel{} },
	"WordPiece": func() model { return &wordPiece{Prefix: "##", MaxWord: 100} },
}

// decodeModel also reads models of old files, which don't name their type.
func decodeModel(raw json.RawMessage) (model, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return nil, fmt.Errorf("model: %w", err)
	}
	if fields == nil {
		return nil, errors.New("model: missing")
	}
	if _, named := fields["type"]; !named {
		old := "WordLevel"
		switch {
		case fields["merges"] != nil:
			old = "BPE"
		case fields["continuing_subword_prefix"] != nil:
			old = "WordPiece"
		case fields["unk_id"] != nil:
			old = "Unigram"
		}
		fields["type"], _ = encoded(old)
		var err error
		if raw, err = encoded(fields); err != nil {
			return nil, fmt.Errorf("model: %w", err)
		}
	}
	return models.decode("model", raw)
}

// wordLevel has an id for each whole piece.
type wordLevel struct {
	kind
	Unknown string     `json:"unk_token"`
	Vocab   vocabulary `json:"vocab"`
	unknown int32
}

func (m *wordLevel) check() (err error) {
	m.unknown, err = m.Vocab.id("unk_token", m.Unknown)
	return err
}

func (m *wordLevel) words() vocabulary { return m.Vocab }

func (m *wordLevel) unknownID() int32 { return m.unknown }

func (m *wordLevel) encode(_ *scratch, dst []int32, piece []byte) []int32 {
	id, known := m.Vocab[string(piece)]
	if !known {
		id = m.unknown
	}
	return append(dst, id)
}
