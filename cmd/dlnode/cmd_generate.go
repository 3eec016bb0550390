package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// generateFlags are the flags of dlnode generate.
type generateFlags struct {
	prompt, format string
	sampling       infer.Sampling
}

func (m *Main) newGenerateCommand() *cobra.Command {
	var f generateFlags
	c := &cobra.Command{
		Use:   "generate CHECKPOINT",
		Short: "Generate text from a prompt",
		Long: "Generate text with a language model, that is, a model trained on data of the kind corpus.\n" +
			"The same flags give the same text on every machine.\n\n" + checkpointHelp,
		Example: "  dlnode generate runs/shakespeare --prompt 'ROMEO:' --temperature 0.8",
		Args:    takes("CHECKPOINT"),
		RunE:    func(c *cobra.Command, args []string) error { return m.generate(c.Context(), args[0], f) },
	}
	fl := c.Flags()
	fl.StringVar(&f.prompt, "prompt", "", "`text` to continue, or - for standard input (default: a newline)")
	fl.Float64Var(&f.sampling.Temperature, "temperature", 1, "sampling temperature: 0 always picks the most probable token, 1 samples from the unmodified distribution")
	fl.IntVar(&f.sampling.TopK, "top-k", 0, "sample from this `number` of most probable tokens; 0 is all")
	fl.Float64Var(&f.sampling.TopP, "top-p", 1, "sample from the most probable tokens that reach this cumulative `probability`")
	fl.IntVar(&f.sampling.MaxTokens, "max-tokens", 256, "maximum `number` of tokens to generate; 0 is no limit")
	fl.Uint64Var(&f.sampling.Seed, "seed", 1, "random `seed` for sampling")
	fl.StringVar(&f.format, "format", "text", "output `format`: text, or json for an object with prompt and text")
	return c
}

func (m *Main) generate(ctx context.Context, path string, f generateFlags) error {
	if f.format != "text" && f.format != "json" {
		return usage("--format: %q is not allowed (want text or json)", f.format)
	}
	if err := inference.Sampling(f.sampling).Validate(); err != nil {
		return usage("%v", strings.ReplaceAll(err.Error(), "_", "-"))
	}
	if f.sampling.TopP == 0 { // other frameworks treat 0 as greedy decoding, but Sampling treats it as no limit
		return usage("--top-p: 0 is not allowed (want above 0 and at most 1, or --temperature 0 for the most probable token)")
	}
	if f.prompt == "-" {
		text, err := io.ReadAll(m.Stdin)
		if err != nil {
			return err
		}
		f.prompt = string(text)
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	model, err := m.loadModel(path)
	if err != nil {
		return err
	}
	warnings, err := model.CheckPrompt(f.prompt)
	if errors.Is(err, infer.ErrIncompatible) {
		return exit(codeUsage, err)
	} else if err != nil {
		return usage("--%w", err)
	}
	for _, text := range warnings {
		m.notef("warning: %s", text)
	}
	var text strings.Builder
	out := io.Writer(&text)
	if f.format == "text" {
		out = m.Stdout
		if _, err := io.WriteString(out, f.prompt); err != nil {
			return err
		}
	}
	for piece, err := range model.Stream(ctx, f.prompt, f.sampling) {
		if err == nil {
			_, err = io.WriteString(out, piece)
		}
		if err != nil {
			return err
		}
	}
	if f.format == "text" {
		_, err = fmt.Fprintln(m.Stdout)
		return err
	}
	return json.NewEncoder(m.Stdout).Encode(struct {
		Prompt string `json:"prompt"`
		Text   string `json:"text"`
	}{f.prompt, text.String()})
}
