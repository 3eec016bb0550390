package gguf

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
)

// bench/pretrained/gguf_bases.py compares token ids with those of llama.cpp.

func bytePairs() Metadata {
	return Metadata{
		"tokenizer.ggml.model": "gpt2", "tokenizer.ggml.pre": "smollm", "tokenizer.ggml.merges": []string{"a b"},
		"tokenizer.ggml.tokens":       []string{"a", "b", "ab", "<s>", "<|im_end|>", "[PAD5]"},
		"tokenizer.ggml.token_type":   []int32{normalToken, normalToken, normalToken, controlToken, controlToken, unusedToken},
		"tokenizer.ggml.bos_token_id": 3, "tokenizer.ggml.eos_token_id": 3,
	}
}

func pieces() Metadata {
	return Metadata{
		"tokenizer.ggml.model": "llama", "tokenizer.ggml.tokens": []string{"<s>", "▁", "a", "aa", "▁a", "▁aa"}, "tokenizer.ggml.bos_token_id": 0,
		"tokenizer.ggml.token_type": []int32{controlToken, 1, 1, 1, 1, 1}, "tokenizer.ggml.scores": []float64{0, 0, 0, -3, -1, -2},
	}
}

func TestEachPreTokenizerIsExportedAsOneThatSplitsAlike(t *testing.T) {
	t.Parallel()
	for name, want := range splittings {
		m := bytePairs()
		m["tokenizer.ggml.pre"] = name
		got, err := ReadTokenizer(m)
		if err != nil {
			t.Fatal(err)
		}
		back := read(t, string(got.JSON)).Metadata(6)
		if pre := back["tokenizer.ggml.pre"].(string); splittings[pre] != want {
			t.Errorf("%s becomes %s", name, pre)
		}
		if types := back["tokenizer.ggml.token_type"].([]int32); !slices.Equal(types, m["tokenizer.ggml.token_type"].([]int32)) || !slices.Equal(got.Ends, []int{3, 4}) {
			t.Errorf("%s: got the types %v and the ends %v", name, types, got.Ends)
		}
		if starts := strings.Contains(string(got.JSON), "TemplateProcessing"); starts != (name == "llama-bpe" || name == "tekken") {
			t.Errorf("%s: a text begins with bos_token: %v", name, starts)
		}
	}
}

func TestScoresBecomeMerges(t *testing.T) {
	t.Parallel()
	got, err := ReadTokenizer(pieces())
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Model struct{ Merges [][2]string } }
	want := [][2]string{{"▁", "a"}, {"▁", "aa"}, {"▁a", "a"}, {"a", "a"}}
	if err := json.Unmarshal(got.JSON, &file); err != nil || !slices.Equal(file.Model.Merges, want) {
		t.Errorf("got %v (%v), want %v", file.Model.Merges, err, want)
	}
}

func TestAnUnknownTokenizerIsNamed(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]Metadata{
		`pre-tokenizer "falcon"`:  {"tokenizer.ggml.pre": "falcon"},
		`pre-tokenizer "default"`: {"tokenizer.ggml.pre": nil},
		`tokenizer "t5"`:          {"tokenizer.ggml.model": "t5"},
		"scores: missing":         {"tokenizer.ggml.model": "llama"},
		"1 values for 6 tokens":   {"tokenizer.ggml.token_type": []int32{1}},
		"6 is not one of the 6":   {"tokenizer.ggml.eos_token_id": 6},
		"want []string":           {"tokenizer.ggml.merges": 1},
		`0 and 1 are both "a"`:    {"tokenizer.ggml.tokens": slices.Repeat([]string{"a"}, 6)},
	} {
		m := bytePairs()
		maps.Copy(m, change)
		if _, err := ReadTokenizer(m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestASmallHeaderCausesLittleWork(t *testing.T) {
	t.Parallel()
	ends, splits := pieces(), pieces()
	ends["tokenizer.ggml.eos_token_ids"] = slices.Repeat([]int32{-1}, 1000)
	tokens := splits["tokenizer.ggml.tokens"].([]string)
	for n := range 200 {
		tokens = append(tokens, strings.Repeat("#", n+1))
	}
	splits["tokenizer.ggml.tokens"], splits["tokenizer.ggml.scores"] = tokens, make([]float64, len(tokens))
	splits["tokenizer.ggml.token_type"] = slices.Repeat([]int32{normalToken}, len(tokens))
	for want, m := range map[string]Metadata{"-1 is not one of": ends, "too many ways": splits} {
		if _, err := ReadTokenizer(m); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 1000 {
			t.Errorf("got %.2000v, want %q", err, want)
		}
	}
}

func TestTheOmissionsOfEarlyConvertersAreRepaired(t *testing.T) {
	t.Parallel()
	m := bytePairs()
	delete(m, "tokenizer.ggml.pre")
	m["tokenizer.ggml.tokens"] = []string{"a", "b", "ab", "<|start_header_id|>", "<end_of_turn>", "<start_of_turn>"}
	m["tokenizer.ggml.token_type"] = []int32{normalToken, normalToken, normalToken, controlToken, normalToken, normalToken}
	m["general.architecture"] = "gemma3"
	RepairTokenizer(m)
	if space := m["tokenizer.ggml.add_space_prefix"]; space != false {
		t.Errorf("add_space_prefix is %v", space)
	}
	got, err := ReadTokenizer(m)
	if err != nil {
		t.Fatal(err)
	}
	back := read(t, string(got.JSON)).Metadata(6)
	checkList(t, back, "token_type", normalToken, normalToken, normalToken, controlToken, controlToken, controlToken)
	if pre := back["tokenizer.ggml.pre"]; pre != "llama-bpe" || !slices.Equal(got.Ends, []int{3, 4}) {
		t.Errorf("got the pre-tokenizer %v and the ends %v", pre, got.Ends)
	}
}
