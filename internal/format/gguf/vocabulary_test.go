package gguf

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

const byteLevel = `{"pre_tokenizer": {"type": "Sequence", "pretokenizers": [{"type": "ByteLevel", "use_regex": true}]},
	"added_tokens": [{"id": 3, "content": "<end>", "special": true}, {"id": 4, "content": "<think>"}],
	"model": {"type": "BPE", "vocab": {"a": 0, "b": 1, "ab": 2}, "merges": [["a", "b"]]}}`

// sentencePiece returns a tokenizer like Gemma's. Its bytes have the ids from 6.
func sentencePiece() string {
	var bytes strings.Builder
	for b := range 256 {
		fmt.Fprintf(&bytes, `, "<0x%02X>": %d`, b, 6+b)
	}
	return `{"normalizer": {"type": "Replace", "pattern": {"String": " "}, "content": "▁"},
		"added_tokens": [{"id": 0, "content": "<unk>", "special": true}, {"id": 3, "content": "▁▁"}, {"id": 262, "content": "<image>"}],
		"model": {"type": "BPE", "byte_fallback": true, "unk_token": "<unk>", "merges": [["▁", "a"], ["▁▁", "a"], ["▁", "▁a"], ["▁", "▁"]],
		"vocab": {"<unk>": 0, "▁": 1, "a": 2, "▁▁": 3, "▁a": 4, "▁▁a": 5` + bytes.String() + `}}}`
}

func read(t *testing.T, tokenizer string) *Vocabulary {
	t.Helper()
	v, err := ReadVocabulary(json.RawMessage(tokenizer))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func checkList[T comparable](t *testing.T, m Metadata, key string, want ...T) {
	t.Helper()
	if got, _ := m["tokenizer.ggml."+key].([]T); !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", key, got, want)
	}
}

func TestEachEmbeddingGetsAToken(t *testing.T) {
	t.Parallel()
	m := read(t, byteLevel).Metadata(6)
	checkList(t, m, "tokens", "a", "b", "ab", "<end>", "<think>", "[PAD5]")
	checkList[int32](t, m, "token_type", 1, 1, 1, 3, 4, 5)
	checkList(t, m, "merges", "a b")
}

func TestSentencePieceScoresFollowTheMerges(t *testing.T) {
	t.Parallel()
	m := read(t, sentencePiece()).Metadata(7)
	checkList[float64](t, m, "scores", 0, 0, 0, -3, 0, -1, 0)
	checkList[int32](t, m, "token_type", 2, 1, 1, 1, 1, 1, 6)
}

func TestSmallDifferencesFromASchemeAreCaveats(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ tokenizer, old, new, want string }{
		{byteLevel, "special", "rstrip", "such as <end>"},
		{sentencePiece(), `["▁▁", "a"], `, "", "merge any two tokens"},
	} {
		before, after := read(t, c.tokenizer).Caveats(), read(t, strings.Replace(c.tokenizer, c.old, c.new, 1)).Caveats()
		if before != nil || len(after) != 1 || !strings.Contains(after[0], c.want) {
			t.Errorf("got %q, then %q; want none, then %q", before, after, c.want)
		}
	}
}

func TestATokenizerThatDiffersFromEverySchemeIsRejected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ tokenizer, old, new, want string }{
		{byteLevel, `"use_regex"`, `"add_prefix_space": true, "use_regex"`, "ByteLevel(add_prefix_space use_regex)"},
		{byteLevel, `{"pre_`, `{"normalizer": {"type": "Lowercase"}, "pre_`, "Lowercase, ByteLevel"},
		{byteLevel, `[{"type"`, `[{"type": "Digits"}, {"type"`, "Digits, ByteLevel"},
		{byteLevel, `"BPE"`, `"BPE", "ignore_merges": true`, "BPE(ignore_merges)"},
		{byteLevel, `"BPE"`, `"WordLevel"`, "WordLevel"},
		{sentencePiece(), `<0x0A>`, `x`, "lacks the token <0x0A>"},
	} {
		_, err := ReadVocabulary(json.RawMessage(strings.Replace(c.tokenizer, c.old, c.new, 1)))
		if !errors.Is(err, ErrTokenizer) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}
