package tokenizer

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// seeds returns the tokenizers of golden.json.
func seeds(f testing.TB) (all []json.RawMessage) {
	f.Helper()
	content, err := os.ReadFile(filepath.Join("testdata", "golden.json"))
	if err != nil {
		f.Fatal(err)
	}
	var golden struct {
		Cases []struct{ Tokenizer json.RawMessage }
	}
	if err := json.Unmarshal(content, &golden); err != nil {
		f.Fatal(err)
	}
	for _, c := range golden.Cases {
		all = append(all, c.Tokenizer)
	}
	return all
}

// FuzzParse changes files. What is accepted has to encode any text, and to be the same after it was written and read.
func FuzzParse(f *testing.F) {
	for _, s := range seeds(f) {
		f.Add([]byte(s))
	}
	f.Add([]byte("[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\na\n"))
	fuzz.Run(f, func(t *testing.T, file []byte) {
		tok, err := Parse(file)
		if err != nil {
			return
		}
		const text = "The cat's [MASK] 12 中文\n é\xff"
		ids := tok.Encode(nil, text, true)
		row := make([]int32, 4)
		tok.Row(row, text)
		for _, id := range append(row, ids...) {
			if id < 0 || int(id) >= tok.Size() {
				t.Fatalf("id %d of %d", id, tok.Size())
			}
		}
		tok.Decode(ids)
		written, err := tok.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		again, err := Parse(written)
		if err != nil {
			t.Fatalf("%v\n%s", err, written)
		}
		if got := again.Encode(nil, text, true); !slices.Equal(got, ids) {
			t.Errorf("ids %v, and %v after it was written\n%s", ids, got, written)
		}
	})
}

// FuzzEncode gives texts to all kinds of tokenizers. Those of bytes have to give them back.
func FuzzEncode(f *testing.F) {
	var all []*Tokenizer
	for _, s := range seeds(f) {
		tok, err := Parse(s)
		if err != nil {
			f.Fatal(err)
		}
		all = append(all, tok)
	}
	f.Add("It's 12 o'clock, [MASK] \r\n 中文 \xf0\x9f", 3)
	fuzz.Run(f, func(t *testing.T, text string, cut int) {
		for _, tok := range all {
			tok.Decode(tok.Encode(nil, text, true))
		}
		if got, want := all[0].Decode(all[0].Encode(nil, text, false)), string(cleanUTF8(nil, []byte(text))); got != want && !strings.ContainsAny(want, "[") {
			t.Errorf("%q becomes %q", want, got)
		}
		if got := Characters(text).Encode(nil, text, false); len(got) != utf8.RuneCount(cleanUTF8(nil, []byte(text))) {
			t.Errorf("%q has %d characters", text, len(got))
		}
	})
}

func TestInvalidInputIsRejectedQuickly(t *testing.T) {
	for name, file := range map[string]string{
		"nothing":        "",
		"nested lists":   `{"a":` + strings.Repeat("[", 1<<20),
		"nested parts":   `{"version":"1.0","normalizer":` + strings.Repeat(`{"type":"Sequence","normalizers":[`, 1<<16),
		"a distant id":   `{"version":"1.0","model":{"type":"WordLevel","unk_token":"a","vocab":{"a":0,"b":16000000}}}`,
		"a negative id":  `{"version":"1.0","model":{"type":"WordLevel","unk_token":"a","vocab":{"a":-1}}}`,
		"an id twice":    `{"version":"1.0","model":{"type":"WordLevel","unk_token":"a","vocab":{"a":0,"b":0}}}`,
		"no model":       `{"version":"1.0"}`,
		"unknown part":   `{"version":"1.0","normalizer":{"type":"Rot13"},"model":{"type":"WordLevel","unk_token":"a","vocab":{"a":0}}}`,
		"unknown field":  `{"version":"1.0","normalizer":{"type":"NFC","twice":true},"model":{"type":"WordLevel","unk_token":"a","vocab":{"a":0}}}`,
		"an unknown end": `{"version":"1.0","post_processor":{"type":"BertProcessing","cls":["a",0],"sep":["b",7]},"model":{"type":"WordLevel","unk_token":"a","vocab":{"a":0}}}`,
	} {
		if tok, err := Parse([]byte(file)); err == nil {
			t.Errorf("%s: accepted with %d tokens", name, tok.Size())
		} else if len(err.Error()) > 500 {
			t.Errorf("%s: an error of %d bytes", name, len(err.Error()))
		}
	}
	big := filepath.Join(t.TempDir(), "tokenizer.json")
	if err := os.WriteFile(big, []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(big, 10<<30); err != nil {
		t.Skip("no sparse files:", err)
	}
	if _, err := Open(big); err == nil || !strings.Contains(err.Error(), "size is 10737418240 bytes, the limit is") {
		t.Errorf("a file of 10 GiB: %v", err)
	}
}

// FuzzPrecompiled changes SentencePiece's table of replacements, which Base64 hides in a tokenizer's file.
func FuzzPrecompiled(f *testing.F) {
	const hasLeaf, isLeaf, offsetShift = 1 << 8, 1 << 31, 10
	units := []uint32{'a' << offsetShift, 0, 0, isLeaf} // the root, from which the byte ` leads to unit 1
	units[1] = '`' | hasLeaf | 2<<offsetShift
	table, err := binary.Append(binary.LittleEndian.AppendUint32(nil, 16), binary.LittleEndian, units)
	if err != nil {
		f.Fatal(err)
	}
	seed := precompiled{Map: append(table, "'\x00"...)}
	if err := seed.check(); err != nil || string(seed.normalize(nil, []byte("`a"))) != "'a" {
		f.Fatalf("the seed replaces nothing (%v)", err)
	}
	f.Add(seed.Map, "`e\u0301 中\r\n")
	fuzz.Run(f, func(t *testing.T, table []byte, text string) {
		if p := (precompiled{Map: table}); p.check() == nil {
			if n := len(p.normalize(nil, []byte(text))); n > len(text)*max(1, len(p.texts)) {
				t.Errorf("%d bytes have become %d", len(text), n)
			}
		}
	})
}
