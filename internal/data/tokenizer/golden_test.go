package tokenizer

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestIdsAreThoseOfHuggingFace has small tokenizers with all parts. golden.json was written by golden.py, beside it.
func TestIdsAreThoseOfHuggingFace(t *testing.T) {
	content, err := os.ReadFile(filepath.Join("testdata", "golden.json"))
	if err != nil {
		t.Fatal(err)
	}
	var golden struct {
		Texts []string
		Cases []struct {
			Name      string
			Tokenizer json.RawMessage
			IDs       [][]int32
			Decoded   []string
		}
	}
	if err := json.Unmarshal(content, &golden); err != nil || len(golden.Cases) == 0 {
		t.Fatal(len(golden.Cases), err)
	}
	for _, c := range golden.Cases {
		t.Run(c.Name, func(t *testing.T) {
			parsed, err := Parse(c.Tokenizer)
			if err != nil {
				t.Fatal(err)
			}
			tok := restored(t, parsed)
			for i, text := range golden.Texts {
				if got := tok.Encode(nil, text, true); !slices.Equal(got, c.IDs[i]) {
					t.Errorf("%q:\nids  %v %q\nwant %v %q", text, got, names(tok, got), c.IDs[i], names(tok, c.IDs[i]))
				}
				if got := tok.Decode(c.IDs[i]); got != c.Decoded[i] {
					t.Errorf("%v is %q, want %q", c.IDs[i], got, c.Decoded[i])
				}
			}
		})
	}
}

func names(t *Tokenizer, ids []int32) (all []string) {
	for _, id := range ids {
		token, _ := t.Token(id)
		all = append(all, token)
	}
	return all
}
