package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// embedCommand is dlnode embed.
type embedCommand struct {
	*Main
	encoding string
	as       string
}

func newEmbedCommand(m *Main) *cobra.Command {
	cmd := &embedCommand{Main: m}
	c := &cobra.Command{
		Use:   "embed MODEL FILE...",
		Short: "Compute text embeddings",
		Long: "Print an embedding for each line of the text files, as one JSON array per line. Texts of similar meaning\n" +
			"have similar embeddings, which makes them useful for search, for clustering, and as features of a table.\n\n" +
			"MODEL is a Hugging Face encoder of the BERT family: a name such as sentence-transformers/all-MiniLM-L6-v2,\n" +
			"a directory, or a run that has fine-tuned one. The embeddings match those of sentence-transformers.\n" +
			"FILE may be - for standard input. Blank lines are skipped and long texts are truncated, each with a warning.",
		RunE: untilCtrlC(cmd.run),
	}
	c.Flags().StringVar(&cmd.as, "as", "", "`role` of the texts in a search, query or document, which selects the model's prompt")
	addEncodingFlag(c, &cmd.encoding)
	return withThreads(c)
}

// loadEncoder loads an encoder, and shows the progress of its download.
func (cmd *embedCommand) loadEncoder(ctx context.Context, model string) (*infer.Encoder, error) {
	dir, err := run.Encoder(ctx, model, cmd.dataEnv())
	if errors.Is(err, run.ErrRun) {
		err = fmt.Errorf("%w\nIts job has no field pretrained. To run inference with its model: %s",
			err, advice.Dlnode("predict", model, "FILE"))
	}
	if err != nil {
		return nil, err
	}
	encoder, err := infer.LoadEncoder(dir)
	if err != nil {
		return nil, err
	}
	queries, documents, unsupported := encoder.ForSearch()
	switch {
	case cmd.as == "query":
		return queries, unsupported
	case cmd.as == "document":
		return documents, unsupported
	case unsupported == nil && *queries != *documents:
		cmd.notef("the model has prompts for a search; to apply them, add --as query or --as document")
	}
	return encoder, nil
}

// embedBatch is the number of texts that are embedded before the results are printed.
const embedBatch = 4096

func (cmd *embedCommand) run(ctx context.Context, args []string) error {
	model, files := args[0], args[1:]
	if cmd.as != "" && cmd.as != "query" && cmd.as != "document" {
		return usage("--as: %q is not allowed (want query or document)", cmd.as)
	}
	if err := checkTextFiles(files); err != nil { // before the encoder is loaded, which takes seconds
		return err
	}
	encoder, err := cmd.loadEncoder(ctx, model)
	if err != nil {
		return exit(codeData, err)
	}
	out := bufio.NewWriter(cmd.stdout)
	texts := make([]string, 0, embedBatch)
	flush := func() error {
		embeddings, err := encoder.Embed(ctx, texts...)
		if err != nil {
			return err
		}
		for _, v := range embeddings {
			if err := json.NewEncoder(out).Encode(v); err != nil {
				return err
			}
		}
		texts = texts[:0]
		return out.Flush()
	}
	var warnings warningSummary
	defer warnings.print(cmd.notef)
	for _, file := range files {
		err := cmd.eachLine(file, func(line int, text string) error {
			at := place{file, line}
			if text == "" {
				warnings.add("blank", at, func() string { return fmt.Sprintf("%s: line %d is blank and has no embedding", file, line) })
				return nil
			}
			if n := encoder.Tokens(text); n > encoder.MaxTokens {
				warnings.add("truncated", at, func() string {
					return fmt.Sprintf("%s: line %d: the text has %d tokens and is truncated to %d", file, line, n, encoder.MaxTokens)
				})
			}
			if texts = append(texts, text); len(texts) == cap(texts) {
				return flush()
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return flush()
}

// checkTextFiles returns an error if one of the files is missing, or is a directory or a table.
func checkTextFiles(files []string) error {
	for _, file := range files {
		if file == "-" {
			continue
		}
		info, err := os.Stat(file)
		if err == nil && slices.Contains([]string{".csv", ".tsv", ".jsonl"}, strings.ToLower(filepath.Ext(file))) {
			return usage("%s is a table, but embed takes each whole line as one text, even a header. "+
				"Save the column in a text file. To embed the lines as they are, give them on standard input (-)", file)
		}
		if err == nil && info.IsDir() {
			err = fmt.Errorf("%s is a directory; expected a text file", file)
		}
		if err != nil {
			return exit(codeData, suggestStdin(err, "embed", files))
		}
	}
	return nil
}

// eachLine calls use for each line of a text file, without surrounding whitespace. It reads the whole file first, to detect its
// encoding.
func (cmd *embedCommand) eachLine(path string, use func(line int, text string) error) (err error) {
	var b []byte
	limit := memlimit.Bytes() / 3 // decoding makes two copies
	if path == "-" {
		b, err = files.ReadAll(cmd.stdin, limit)
	} else {
		b, err = files.ReadFile(path, limit)
	}
	if files.IsRefusal(err) {
		err = fmt.Errorf("%w: a third of the memory (split the texts into several files)", err)
	}
	if err != nil {
		return exit(codeData, err)
	}
	text, err := source.DecodeText(b, cmd.encoding)
	if err != nil {
		return exit(codeData, suggestEncoding(fmt.Errorf("%s: %w", path, err)))
	}
	n := 0
	for line := range strings.Lines(text) {
		n++
		if err := use(n, strings.TrimSpace(line)); err != nil {
			return err
		}
	}
	return nil
}
