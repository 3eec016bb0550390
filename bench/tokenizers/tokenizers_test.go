// Package tokenizers compares the ids that dlnode gives to texts with those of Hugging Face's library, and the time. Half of the texts are
// lines of some files, and half are made of all of Unicode.
package tokenizers

import (
	"bytes"
	"encoding/binary"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

var (
	python = flag.String("python", "", "`interpreter` with tokenizers and huggingface_hub; without one, the test is skipped")
	count  = flag.Int("texts", 1_000_000, "number of texts")
	files  = flag.String("files", "", "text `files`, separated by commas")
	models = flag.String("models", "sentence-transformers/all-MiniLM-L6-v2,google-bert/bert-base-cased,google-bert/bert-base-multilingual-cased,"+
		"openai-community/gpt2,FacebookAI/roberta-base,HuggingFaceTB/SmolLM2-135M-Instruct,distilbert/distilbert-base-uncased", "models on Hugging Face, or files")
)

// shown is the number of differences after which the comparison of a model ends.
const shown = 5

func TestIDsAndDecodedTextsAreThoseOfTheLibrary(t *testing.T) {
	if *python == "" {
		t.Skip("needs -python")
	}
	path := filepath.Join(t.TempDir(), "texts")
	peer(t, append([]string{"lines", strconv.Itoa(*count), path}, strings.FieldsFunc(*files, func(r rune) bool { return r == ',' })...)...)
	texts := records(t, path, 1)
	for name := range strings.SplitSeq(*models, ",") {
		t.Run(name, func(t *testing.T) {
			out := filepath.Join(t.TempDir(), "out")
			theirs := peer(t, "ids", name, path, out)
			tok, err := tokenizer.Parse(read(t, out+".json"))
			if err != nil {
				t.Fatal(err)
			}
			got, begin := make([][]int32, len(texts)), cores.CPUTime()
			for i, text := range texts {
				got[i] = tok.Encode(nil, string(text), true)
			}
			t.Logf("CPU seconds for %d texts: dlnode %.2f, the library %.5s", len(texts), (cores.CPUTime() - begin).Seconds(), theirs)
			ids, decoded, wrong := records(t, out+".ids", 4), records(t, out+".texts", 1), 0
			for i := 0; i < len(texts) && wrong < shown; i++ {
				want := make([]int32, len(ids[i])/4)
				for k := range want {
					want[k] = int32(binary.LittleEndian.Uint32(ids[i][4*k:]))
				}
				if back := tok.Decode(want); !slices.Equal(got[i], want) || back != string(decoded[i]) {
					t.Errorf("%q:\nids     %v\nwant    %v\ndecoded %q\nwant    %q", texts[i], got[i], want, back, decoded[i])
					wrong++
				}
			}
		})
	}
}

// peer runs peer.py and returns its output.
func peer(t *testing.T, args ...string) []byte {
	cmd := exec.CommandContext(t.Context(), *python, append([]string{"peer.py"}, args...)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return bytes.TrimSpace(out)
}

func read(t *testing.T, path string) []byte {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// records reads a file in which each record is a number, and as many items of a size.
func records(t *testing.T, path string, size int) (all [][]byte) {
	for data := read(t, path); len(data) > 0; {
		end := 4 + size*int(binary.LittleEndian.Uint32(data))
		all, data = append(all, data[4:end]), data[end:]
	}
	return all
}
