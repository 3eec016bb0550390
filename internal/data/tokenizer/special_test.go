package tokenizer

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// withEndToken returns a tokenizer with the special tokens <unk> and <e>. It fuses unknown characters.
func withEndToken(t *testing.T, normalized bool) *Tokenizer {
	path := filepath.Join(t.TempDir(), "tokenizer.json")
	err := os.WriteFile(path, fmt.Appendf(nil, `{"version": "1.0", "normalizer": {"type": "NFC"}, "decoder": {"type": "Fuse"},
		"added_tokens": [{"id": 0, "content": "<unk>", "special": true}, {"id": 5, "content": "<e>", "special": true, "normalized": %v}],
		"model": {"type": "BPE", "unk_token": "<unk>", "fuse_unk": true, "vocab": {"<unk>": 0, "<": 1, "e": 2, ">": 3, "<e": 4}, "merges": [["<", "e"]]}}`,
		normalized), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	tok, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	return tok
}

func TestEscapedTokensAreMergedLikeOtherText(t *testing.T) {
	t.Parallel()
	for _, normalized := range []bool{false, true} {
		tok := withEndToken(t, normalized)
		if got, want := tok.EncodeEscaped(nil, tok.Escape("e<e><e>")+"<e>", false), []int32{2, 4, 3, 4, 3, 5}; !slices.Equal(got, want) {
			t.Errorf("normalized: %v: got %v, want %v", normalized, got, want)
		}
	}
}

func TestUnknownTextIsMeasuredInCharacters(t *testing.T) {
	t.Parallel()
	tok := withEndToken(t, false)
	for text, want := range map[string]bool{"": false, "eee": false, "eee👍": false, "<unk>": false, "eeeeeeอร่อย": true} {
		if got := tok.LargelyUnknown(text, tok.Encode(nil, text, false)); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}
