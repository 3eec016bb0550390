package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

func newTokenizerCommand(m *Main) *cobra.Command {
	return group("tokenizer", "Train and inspect subword tokenizers", newTokenizerTrainCommand(m), newTokenizerShowCommand(m))
}

func newTokenizerTrainCommand(m *Main) *cobra.Command {
	o := tokenizer.DefaultTraining("bpe")
	var out, encoding string
	var cased bool
	c := &cobra.Command{
		Use:   "train PATH...",
		Short: "Train a subword tokenizer (BPE or WordPiece)",
		Long: "Train a subword tokenizer (BPE or WordPiece) on text files, directories, archives or glob patterns.\n" +
			"The output is compatible with Hugging Face's tokenizers library. To use it in a job, set the\n" +
			"tokenizer field of the dataset.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error {
			o.Lowercase = !cased
			return trainTokenizer(ctx, m, args, encoding, o, out)
		}),
	}
	c.Flags().StringVar(&o.Type, "type", o.Type, "`kind` of tokenizer: bpe (as in GPT-2) or wordpiece (as in BERT)")
	c.Flags().IntVar(&o.VocabSize, "vocab-size", o.VocabSize, "maximum vocabulary size")
	c.Flags().IntVar(&o.MinFrequency, "min-frequency", o.MinFrequency, "minimum frequency of a pair to be merged into a token")
	c.Flags().StringSliceVar(&o.SpecialTokens, "special-tokens", nil, "special `tokens`, which get the first ids (default <|endoftext|>, or those of BERT)")
	c.Flags().BoolVar(&cased, "cased", false, "wordpiece: preserve case and accents")
	addEncodingFlag(c, &encoding)
	c.Flags().StringVarP(&out, "output", "o", "tokenizer.json", "`file` to write")
	return c
}

func trainTokenizer(ctx context.Context, m *Main, paths []string, encoding string, o tokenizer.Training, out string) error {
	var texts []run.Source
	for _, path := range paths {
		texts = append(texts, run.Source{Path: path, IsText: true})
	}
	if err := protectInputs(out, texts...); err != nil {
		return err
	}
	t, err := tokenizer.NewTrainer(o)
	if err != nil {
		return usage("tokenizer train: %w", err)
	}
	cache, err := m.cacheDir()
	if err != nil {
		return err
	}
	size := 0
	usual, err := source.EachLine(ctx, paths, encoding, filepath.Join(cache, "decoded"), func(line string) {
		size += len(line)
		t.Add(line)
	})
	if err == nil && size == 0 {
		err = errors.New("the texts are empty")
	}
	if err != nil {
		return exit(codeData, suggestEncoding(err))
	}
	if encoding == "" && usual != "" {
		m.stdout.printf("detected the encoding %s (use --encoding to override)\n", usual)
	}
	made, err := t.Tokenizer()
	if err != nil {
		return err
	}
	var file bytes.Buffer
	enc := json.NewEncoder(&file)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(made); err != nil {
		return err
	}
	if err := files.Write(out, &file); err != nil {
		return err
	}
	m.stdout.printf("%s: %s with %d tokens, trained on %s\n", out, made.Type(), made.Size(), byteCount(int64(size)))
	return nil
}

func newTokenizerShowCommand(m *Main) *cobra.Command {
	return &cobra.Command{
		Use:   "show FILE [TEXT]...",
		Short: "Inspect a tokenizer, and tokenize texts",
		Long: "Show the settings of a tokenizer, and the tokens of each TEXT. FILE is a Hugging Face tokenizer.json,\n" +
			"a BERT vocab.txt, or a model directory that contains one.",
		Args: takes("FILE [TEXT]..."),
		RunE: func(_ *cobra.Command, args []string) error { return showTokenizer(m.stdout, args[0], args[1:]) },
	}
}

func showTokenizer(out *printer, path string, texts []string) error {
	t, err := tokenizer.Open(path)
	if err != nil {
		return exit(codeData, err)
	}
	if len(texts) == 0 {
		out.printf("%s: %s with %d tokens\n", path, t.Type(), t.Size())
		if special := t.Special(); len(special) > 0 {
			out.printf("special tokens: %s\n", strings.Join(special, " "))
		}
		if id, ok := t.PaddingID(); ok {
			token, _ := t.Token(id)
			out.printf("short texts are padded with %s, id %d\n", token, id)
		}
		if n := t.MaxLength(); n > 0 {
			out.printf("texts are truncated to %d tokens, unless maxlen is set\n", n)
		}
		return nil
	}
	tokens := table{{"ID", "TOKEN", "TEXT"}}
	for _, text := range texts {
		for _, id := range t.Encode(nil, text, true) {
			token, _ := t.Token(id)
			tokens.add(id, token, strconv.Quote(t.Decode([]int32{id})))
		}
	}
	out.table(tokens)
	return nil
}
