package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// generateCommand is dlnode generate.
type generateCommand struct {
	*Main
	prompt, chat, system, format string
	tools                        string
	noThinking                   bool
	sampling                     infer.Sampling
	given                        func(flag string) bool
}

func newGenerateCommand(m *Main) *cobra.Command {
	cmd := &generateCommand{Main: m, format: "text"}
	c := &cobra.Command{
		Use:   "generate CHECKPOINT",
		Short: "Generate text from a prompt",
		Long: "Generate text with a language model, that is, a model trained on data of the kind corpus or chats.\n" +
			"--prompt continues a text. --chat prints the answer to a message, which is formatted with the model's chat template.\n" +
			"For a pretrained model, its generation_config.json sets the defaults of the sampling flags.\n" +
			"The same flags give the same text on every machine.\n\n" + modelHelp,
		RunE: does(cmd.run),
	}
	fl := c.Flags()
	cmd.given = fl.Changed
	fl.StringVar(&cmd.prompt, "prompt", "", "`text` to continue, or - for standard input (default: a newline)")
	fl.StringVar(&cmd.chat, "chat", "", "`message` to answer, or - for standard input")
	fl.StringVar(&cmd.system, "system", "", "system `prompt` for --chat (default: the one that nearly all training chats shared, or else that of the chat template)")
	fl.StringVar(&cmd.tools, "tools", "", "JSON `file` with the definitions of tools for --chat")
	fl.BoolVar(&cmd.noThinking, "no-thinking", false, "answer --chat without reasoning first, if the model thinks")
	fl.Float64Var(&cmd.sampling.Temperature, "temperature", 1, "sampling temperature: 0 always picks the most probable token, 1 samples from the unmodified distribution")
	fl.IntVar(&cmd.sampling.TopK, "top-k", 0, "sample from this `number` of most probable tokens; 0 is all")
	fl.Float64Var(&cmd.sampling.TopP, "top-p", 1, "sample from the most probable tokens that reach this cumulative `probability`")
	fl.Float64Var(&cmd.sampling.RepetitionPenalty, "repetition-penalty", 1, repetitionHelp)
	fl.IntVar(&cmd.sampling.MaxTokens, "max-tokens", 256, "maximum `number` of tokens to generate; 0 is no limit")
	fl.Uint64Var(&cmd.sampling.Seed, "seed", 1, "random `seed` for sampling")
	return withFormats(withThreads(c), &cmd.format, map[string]string{
		"json": "print a JSON object with prompt, text and finish_reason (stop or length)",
	})
}

const repetitionHelp = "`factor` that lowers the logits of tokens in the prompt and the text so far, such as 1.1"

func (cmd *generateCommand) check() error {
	switch err := inference.Sampling(cmd.sampling).Validate(); {
	case err != nil:
		return usage("%v", strings.ReplaceAll(err.Error(), "_", "-"))
	case cmd.sampling.TopP == 0: // other frameworks treat 0 as greedy decoding, but Sampling treats it as no limit
		return usage("--top-p: 0 is not allowed (want above 0 and at most 1, or --temperature 0 for the most probable token)")
	case cmd.given("chat") && cmd.given("prompt"):
		return usage("--chat and --prompt cannot be combined")
	case cmd.given("system") && !cmd.given("chat"):
		return usage("--system requires --chat")
	case (cmd.tools != "" || cmd.noThinking) && !cmd.given("chat"):
		return usage("--tools and --no-thinking require --chat")
	}
	return nil
}

// useDefaults takes the sampling flags that were not given from a model's settings. --top-k and --top-p turn sampling on.
func (cmd *generateCommand) useDefaults(model infer.Sampling) {
	s := &cmd.sampling
	unfiltered := !cmd.given("top-k") && !cmd.given("top-p")
	if !cmd.given("temperature") && (model.Temperature > 0 || unfiltered) {
		s.Temperature = model.Temperature
	}
	if !cmd.given("top-k") {
		s.TopK = model.TopK
	}
	if !cmd.given("top-p") {
		s.TopP = model.TopP
	}
	if !cmd.given("max-tokens") {
		s.MaxTokens = cmp.Or(model.MaxTokens, s.MaxTokens)
	}
}

// open opens a model with the options of --chat.
func (cmd *generateCommand) open(ctx context.Context, name string) (*infer.Model, error) {
	tools, err := readTools(cmd.tools)
	if err != nil {
		return nil, err
	}
	options := infer.Options{Tools: tools, NoThinking: cmd.noThinking}
	model, err := cmd.openModel(ctx, name)
	if err != nil || options == (infer.Options{}) {
		return model, err
	}
	return model.With(options)
}

// readTools returns the text of the file of --tools, if there is one.
func readTools(path string) (tools string, err error) {
	if path == "" {
		return "", nil
	}
	file, err := files.ReadFile(path, files.MaxText)
	if err == nil {
		tools, err = source.DecodeText(file, "")
	}
	if err != nil {
		return "", usage("--tools: %w", err)
	}
	return tools, nil
}

// messages returns the chat of --chat.
func (cmd *generateCommand) messages(prompt string) []infer.Message {
	messages := []infer.Message{{Role: "system", Content: cmd.system}, {Role: "user", Content: prompt}}
	if !cmd.given("system") {
		return messages[1:]
	}
	return messages
}

// checkPrompt checks the prompt or the chat message.
func (cmd *generateCommand) checkPrompt(model *infer.Model, prompt string) (warnings []string, err error) {
	if !cmd.given("chat") {
		return model.CheckPrompt(prompt)
	}
	if warnings, err = model.CheckChat(cmd.messages(prompt)); err != nil && !errors.Is(err, infer.ErrIncompatible) {
		err = fmt.Errorf("chat: %w", err)
	}
	return warnings, err
}

func (cmd *generateCommand) run(ctx context.Context, args []string) error {
	if err := cmd.check(); err != nil {
		return err
	}
	prompt := cmp.Or(cmd.chat, cmd.prompt)
	if prompt == "-" {
		text, err := files.ReadAll(cmd.stdin, files.MaxText)
		if err != nil {
			return fmt.Errorf("standard input: %w", err)
		}
		prompt = string(text)
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	model, err := cmd.open(ctx, args[0])
	if err != nil {
		return err
	}
	warnings, err := cmd.checkPrompt(model, prompt)
	if errors.Is(err, infer.ErrIncompatible) {
		return &exitError{codeUsage, err}
	} else if fault, ok := errors.AsType[chat.TemplateError](err); ok {
		return &exitError{codeUsage, family.BlameTemplate(args[0], fault)}
	} else if err != nil {
		return usage("--%w", err)
	}
	defaults, ignored := model.DefaultSampling()
	cmd.useDefaults(defaults)
	if cmd.given("repetition-penalty") {
		ignored = slices.DeleteFunc(ignored, func(text string) bool { return strings.Contains(text, " repetition_penalty ") })
	}
	for _, text := range append(warnings, ignored...) {
		cmd.notef("warning: %s", text)
	}
	return cmd.print(ctx, model, prompt)
}

// print prints a text as it is generated. In a chat, it prints only the answer.
func (cmd *generateCommand) print(ctx context.Context, model *infer.Model, prompt string) (err error) {
	var text strings.Builder
	out := io.Writer(&text)
	if cmd.format == "text" {
		out = cmd.stdout
		if !cmd.given("chat") {
			fmt.Fprint(cmd.stdout, prompt)
		}
	}
	var reason infer.FinishReason
	if cmd.given("chat") {
		reason, err = model.ChatTo(ctx, out, cmd.messages(prompt), cmd.sampling)
	} else {
		reason, err = model.GenerateTo(ctx, out, prompt, cmd.sampling)
	}
	switch {
	case err != nil:
		return err
	case cmd.format == "json":
		cmd.stdout.jsonLine(generateResult{prompt, text.String(), reason})
	default:
		cmd.stdout.lines("")
		if reason == infer.FinishLength {
			cmd.notef("the text was cut after %s, before an end token (--max-tokens sets the limit)", ui.Plural(cmd.sampling.MaxTokens, "token"))
		}
	}
	return nil
}

// generateResult is the output of --json.
type generateResult struct {
	Prompt string             `json:"prompt"`
	Text   string             `json:"text"`
	Reason infer.FinishReason `json:"finish_reason"`
}
