package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// generateFlags are the flags of dlnode generate.
type generateFlags struct {
	prompt, chat, system, format string
	sampling                     infer.Sampling
	given                        func(flag string) bool
}

func (m *Main) newGenerateCommand() *cobra.Command {
	var f generateFlags
	c := &cobra.Command{
		Use:   "generate CHECKPOINT",
		Short: "Generate text from a prompt",
		Long: "Generate text with a language model, that is, a model trained on data of the kind corpus or chats.\n" +
			"--prompt continues a text. --chat prints the answer to a message, which is formatted with the model's chat template.\n" +
			"For a pretrained model, its generation_config.json sets the defaults of the sampling flags.\n" +
			"The same flags give the same text on every machine.\n\n" + modelHelp,
		Example: "  dlnode generate runs/shakespeare --prompt 'ROMEO:' --temperature 0.8\n  dlnode generate runs/support --chat 'Where is my parcel?'",
		Args:    takes("CHECKPOINT"),
		RunE:    func(c *cobra.Command, args []string) error { return m.generate(c.Context(), args[0], f) },
	}
	fl := c.Flags()
	f.given = fl.Changed
	fl.StringVar(&f.prompt, "prompt", "", "`text` to continue, or - for standard input (default: a newline)")
	fl.StringVar(&f.chat, "chat", "", "`message` to answer, or - for standard input")
	fl.StringVar(&f.system, "system", "", "system `prompt` for --chat (default: that of the chat template)")
	fl.Float64Var(&f.sampling.Temperature, "temperature", 1, "sampling temperature: 0 always picks the most probable token, 1 samples from the unmodified distribution")
	fl.IntVar(&f.sampling.TopK, "top-k", 0, "sample from this `number` of most probable tokens; 0 is all")
	fl.Float64Var(&f.sampling.TopP, "top-p", 1, "sample from the most probable tokens that reach this cumulative `probability`")
	fl.IntVar(&f.sampling.MaxTokens, "max-tokens", 256, "maximum `number` of tokens to generate; 0 is no limit")
	fl.Uint64Var(&f.sampling.Seed, "seed", 1, "random `seed` for sampling")
	fl.StringVar(&f.format, "format", "text", "output `format`: text, or json for an object with prompt and text")
	return c
}

func (f *generateFlags) check() error {
	switch err := inference.Sampling(f.sampling).Validate(); {
	case f.format != "text" && f.format != "json":
		return usage("--format: %q is not allowed (want text or json)", f.format)
	case err != nil:
		return usage("%v", strings.ReplaceAll(err.Error(), "_", "-"))
	case f.sampling.TopP == 0: // other frameworks treat 0 as greedy decoding, but Sampling treats it as no limit
		return usage("--top-p: 0 is not allowed (want above 0 and at most 1, or --temperature 0 for the most probable token)")
	case f.given("chat") && f.given("prompt"):
		return usage("--chat and --prompt cannot be combined")
	case f.given("system") && !f.given("chat"):
		return usage("--system requires --chat")
	}
	return nil
}

// useDefaults takes the sampling flags that were not given from a model's settings. --top-k and --top-p turn sampling on.
func (f *generateFlags) useDefaults(model infer.Sampling) {
	s := &f.sampling
	if !f.given("temperature") && (model.Temperature > 0 || !f.given("top-k") && !f.given("top-p")) {
		s.Temperature = model.Temperature
	}
	if !f.given("top-k") {
		s.TopK = model.TopK
	}
	if !f.given("top-p") {
		s.TopP = model.TopP
	}
	if !f.given("max-tokens") {
		s.MaxTokens = cmp.Or(model.MaxTokens, s.MaxTokens)
	}
}

// start checks the prompt or the chat message, and returns the text that the model generates for it.
func (f *generateFlags) start(ctx context.Context, model *infer.Model, prompt string) (pieces iter.Seq2[string, error], warnings []string, err error) {
	defaults, ignored := model.DefaultSampling()
	f.useDefaults(defaults)
	if !f.given("chat") {
		warnings, err = model.CheckPrompt(prompt)
		return model.Stream(ctx, prompt, f.sampling), append(warnings, ignored...), err
	}
	messages := []infer.Message{{Role: "system", Content: f.system}, {Role: "user", Content: prompt}}
	if !f.given("system") {
		messages = messages[1:]
	}
	if warnings, err = model.CheckChat(messages); err != nil && !errors.Is(err, infer.ErrIncompatible) {
		err = fmt.Errorf("chat: %w", err)
	}
	return model.StreamChat(ctx, messages, f.sampling), append(warnings, ignored...), err
}

func (m *Main) generate(ctx context.Context, path string, f generateFlags) error {
	if err := f.check(); err != nil {
		return err
	}
	prompt := cmp.Or(f.chat, f.prompt)
	if prompt == "-" {
		text, err := io.ReadAll(m.Stdin)
		if err != nil {
			return err
		}
		prompt = string(text)
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	model, err := m.loadModel(path)
	if err != nil {
		return err
	}
	pieces, warnings, err := f.start(ctx, model, prompt)
	if errors.Is(err, infer.ErrIncompatible) {
		return exit(codeUsage, err)
	} else if err != nil {
		return usage("--%w", err)
	}
	for _, text := range warnings {
		m.notef("warning: %s", text)
	}
	return m.printGenerated(f, prompt, pieces)
}

// printGenerated prints a text as it is generated. In a chat, it prints only the answer.
func (m *Main) printGenerated(f generateFlags, prompt string, pieces iter.Seq2[string, error]) error {
	var text strings.Builder
	out := io.Writer(&text)
	if f.format == "text" {
		out = m.Stdout
	}
	if f.format == "text" && !f.given("chat") {
		if _, err := io.WriteString(out, prompt); err != nil {
			return err
		}
	}
	for piece, err := range pieces {
		if err == nil {
			_, err = io.WriteString(out, piece)
		}
		if err != nil {
			return err
		}
	}
	if f.format == "text" {
		_, err := fmt.Fprintln(m.Stdout)
		return err
	}
	return json.NewEncoder(m.Stdout).Encode(struct {
		Prompt string `json:"prompt"`
		Text   string `json:"text"`
	}{prompt, text.String()})
}
