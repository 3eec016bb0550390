package pretrained

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
)

// Answers reads a JSON list of questions, and prints a line of JSON for each: the token ids of its prompt, and a language model's greedy
// answer. TOKENIZER is the model's directory, or the export of a run.
var Answers = harness.Command[harness.None]{
	Name: "answers", Args: "MODEL TOKENIZER", Summary: "a language model's prompts and answers, for pretrained/gguf_readers.py",
	Flags: func(flags *flag.FlagSet) harness.Measure[harness.None] {
		var greedy infer.Sampling
		flags.IntVar(&greedy.MaxTokens, "max-tokens", 32, "maximum `length` of an answer")
		return func(ctx context.Context, env *harness.Env) (none harness.None, err error) {
			var questions []string
			model, errModel := infer.Load(env.Args[0])
			text, errText := dataset.OpenWindows(env.Args[1], greedy.MaxTokens)
			if err := errors.Join(errModel, errText, json.NewDecoder(os.Stdin).Decode(&questions)); err != nil {
				return none, err
			}
			for _, question := range questions {
				chat := []infer.Message{{Role: "user", Content: question}}
				messages, _ := json.Marshal(chat) // can't fail for strings
				ids, errPrompt := text.Ask(messages)
				answer, errAnswer := model.Chat(ctx, chat, greedy)
				if err := errors.Join(errPrompt, errAnswer); err != nil {
					return none, err
				}
				if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"ids": ids, "answer": answer}); err != nil {
					return none, err
				}
			}
			return none, nil
		}
	},
}
