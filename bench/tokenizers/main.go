// Command tokenizers compares the ids that dlnode gives to texts with those of Hugging Face's library, and the time.
//
//	go run ./tokenizers -python PYTHON [-models NAMES] FILE...
//
// Half of the texts are lines of the files, half are made of all of Unicode. Python needs tokenizers and huggingface_hub.
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/sys/cputime"
)

type options struct {
	python string
	count  int
	models string
	keep   string
	shown  int
	files  []string
}

func main() {
	var o options
	flag.StringVar(&o.python, "python", "python3", "Python interpreter for peer.py")
	flag.IntVar(&o.count, "texts", 1_000_000, "number of texts")
	flag.StringVar(&o.models, "models", "sentence-transformers/all-MiniLM-L6-v2,google-bert/bert-base-cased,google-bert/bert-base-multilingual-cased,"+
		"openai-community/gpt2,FacebookAI/roberta-base,HuggingFaceTB/SmolLM2-135M-Instruct,distilbert/distilbert-base-uncased", "models on Hugging Face, or files")
	flag.StringVar(&o.keep, "keep", "", "`directory` that keeps the texts and their ids, which are then not made again")
	flag.IntVar(&o.shown, "show", 5, "differences to show for each model")
	flag.Parse()
	o.files = flag.Args()
	if err := run(context.Background(), o); err != nil {
		fmt.Fprintln(os.Stderr, "tokenizers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	dir := o.keep
	if dir == "" {
		if dir, err = os.MkdirTemp("", "dlnode-tokenizers-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	peer := func(args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, o.python, append([]string{filepath.Join("tokenizers", "peer.py")}, args...)...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)), err
	}
	texts := filepath.Join(dir, "texts")
	if _, err := os.Stat(texts); err != nil {
		if _, err := peer(append([]string{"lines", strconv.Itoa(o.count), texts}, o.files...)...); err != nil {
			return err
		}
	}
	fmt.Println("| model | texts | other ids | other texts when decoded | texts per CPU second | times as many as the library |\n|---|---|---|---|---|---|")
	wrong := 0
	for name := range strings.SplitSeq(o.models, ",") {
		out := filepath.Join(dir, strings.ReplaceAll(name, "/", "+"))
		seconds, err := os.ReadFile(out + ".seconds")
		if err != nil {
			s, err := peer("ids", name, texts, out)
			if err != nil {
				return err
			}
			seconds = []byte(s)
			if err := os.WriteFile(out+".seconds", seconds, 0o644); err != nil {
				return err
			}
		}
		theirs, err := strconv.ParseFloat(string(seconds), 64)
		if err != nil {
			return err
		}
		r, err := compare(texts, out, o.shown)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		wrong += r.ids + r.decoded
		speed := float64(r.texts) / r.seconds
		fmt.Printf("| %s | %d | %d | %d | %.0f | %.1f |\n", name, r.texts, r.ids, r.decoded, speed, theirs/r.seconds)
	}
	if wrong > 0 {
		return fmt.Errorf("%d texts differ", wrong)
	}
	return nil
}

// result has the number of texts, and of those with differences.
type result struct {
	texts, ids, decoded int
	seconds             float64
}

func compare(texts, out string, shown int) (r result, err error) {
	file, err := os.ReadFile(out + ".json")
	if err != nil {
		return r, err
	}
	t, err := tokenizer.Parse(file)
	if err != nil {
		return r, err
	}
	var in [3]*bufio.Reader
	for i, name := range []string{texts, out + ".ids", out + ".texts"} {
		f, err := os.Open(name)
		if err != nil {
			return r, err
		}
		defer f.Close()
		in[i] = bufio.NewReaderSize(f, 1<<20)
	}
	for {
		var batch []string
		for len(batch) < 1000 {
			text, err := record(in[0], 1)
			if err == io.EOF {
				break
			}
			if err != nil {
				return r, err
			}
			batch = append(batch, string(text))
		}
		if len(batch) == 0 {
			return r, nil
		}
		got := make([][]int32, len(batch))
		begin := cputime.Used()
		for i, text := range batch {
			got[i] = t.Encode(nil, text, true)
		}
		r.seconds += (cputime.Used() - begin).Seconds()
		for i, text := range batch {
			if err := r.check(t, text, got[i], in[1], in[2], shown); err != nil {
				return r, err
			}
		}
	}
}

// check compares the ids of a text, and the text that the library's ids become.
func (r *result) check(t *tokenizer.Tokenizer, text string, ids []int32, wantIDs, wantText io.Reader, shown int) error {
	wanted, err := record(wantIDs, 4)
	decoded, err2 := record(wantText, 1)
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	want := make([]int32, len(wanted)/4)
	for i := range want {
		want[i] = int32(binary.LittleEndian.Uint32(wanted[4*i:]))
	}
	r.texts++
	if !slices.Equal(ids, want) {
		if r.ids++; r.ids <= shown {
			fmt.Printf("%q:\n\tids  %v\n\twant %v\n", text, ids, want)
		}
	}
	if got := t.Decode(want); got != string(decoded) {
		if r.decoded++; r.decoded <= shown {
			fmt.Printf("%v:\n\tdecoded %q\n\twant    %q\n", want, got, decoded)
		}
	}
	return nil
}

// record reads a number and as many items of a size.
func record(in io.Reader, size int) ([]byte, error) {
	var n [4]byte
	if _, err := io.ReadFull(in, n[:]); err != nil {
		return nil, err
	}
	b := make([]byte, size*int(binary.LittleEndian.Uint32(n[:])))
	_, err := io.ReadFull(in, b)
	return b, err
}
