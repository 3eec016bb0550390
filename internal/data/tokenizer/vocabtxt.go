package tokenizer

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// parseVocabulary parses a BERT vocab.txt: one token per line, with the zero-based line number as its id. Texts are lowercased if
// no token has an upper-case letter.
func parseVocabulary(content []byte) (*Tokenizer, error) {
	if !bytes.Contains(content, []byte("[UNK]")) || !utf8.Valid(content) {
		return nil, errors.New("this is neither a tokenizer.json nor a BERT vocab.txt")
	}
	m := &wordPiece{kind: kind{"WordPiece"}, Unknown: "[UNK]", Prefix: "##", MaxWord: 100, Vocab: vocabulary{}}
	id, lower := int32(0), true
	for line := range bytes.Lines(content) {
		token := strings.TrimRight(string(line), "\r\n")
		if first, twice := m.Vocab[token]; twice {
			return nil, fmt.Errorf("line %d: %q is a duplicate of line %d", id+1, token, first+1)
		}
		m.Vocab[token] = id
		id++
		if !strings.HasPrefix(token, "[") && strings.ContainsFunc(token, func(r rune) bool { return unicode.ToLower(r) != r }) {
			lower = false
		}
	}
	if _, other := m.Vocab["</s>"]; other {
		return nil, errors.New("this vocab.txt also has MPNet's special tokens (use the model's tokenizer.json, which defines how they are used)")
	}
	return newBERT(m, bertTokens, lower)
}

// newBERT returns a tokenizer with BERT's standard components. specialTokens must include those of BERT.
func newBERT(m *wordPiece, specialTokens []string, lower bool) (*Tokenizer, error) {
	if err := m.check(); err != nil {
		return nil, err
	}
	f := bertParts(lower)
	f.Model = m
	special := map[string]templateTokens{}
	for _, token := range specialTokens {
		id, there := m.Vocab[token]
		if !there {
			return nil, fmt.Errorf("the vocabulary has no %s (expected a BERT vocab.txt)", token)
		}
		f.AddedTokens = append(f.AddedTokens, &addedToken{ID: id, Content: token, Special: true})
		if token == "[CLS]" || token == "[SEP]" {
			special[token] = templateTokens{token, []int32{id}, []string{token}}
		}
	}
	one := func(token string, of int) templatePiece { return templatePiece{SpecialToken: &templateID{token, of}} }
	text := func(name string, of int) templatePiece { return templatePiece{Sequence: &templateID{name, of}} }
	single := []templatePiece{one("[CLS]", 0), text("A", 0), one("[SEP]", 0)}
	p := &templateProcessing{
		kind: kind{"TemplateProcessing"}, Single: single, SpecialTokens: special,
		Pair: append(single[:len(single):len(single)], text("B", 1), one("[SEP]", 1)),
	}
	f.PostProcessor = p
	if err := p.check(); err != nil {
		return nil, err
	}
	return newTokenizer(f)
}

// bertParts returns the components of BERT that don't depend on the vocabulary.
func bertParts(lower bool) file {
	return file{
		Version:      "1.0",
		Normalizer:   &bertNormalizer{kind: kind{"BertNormalizer"}, CleanText: true, Chinese: true, Lowercase: lower},
		PreTokenizer: &bertPreTokenizer{kind{"BertPreTokenizer"}},
		Decoder:      &wordPieceDecoder{kind{"WordPiece"}, "##", true},
	}
}
