package pretrained

import (
	"context"
	"encoding/json"
	"flag"
	"os"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// Sample prints, as JSON, the token ids of each prompt and answer in the first chat of a job, and the notes on the job's data.
var Sample = harness.Command[harness.None]{
	Name: "sample", Args: "JOB", Summary: "the tokens of a job's first chat, for pretrained/served_prompts.py",
	Flags: func(*flag.FlagSet) harness.Measure[harness.None] {
		return func(ctx context.Context, env *harness.Env) (none harness.None, err error) {
			j, err := job.Load(env.Args[0])
			if err != nil {
				return none, err
			}
			train, test, err := task.OpenData(ctx, j, dataset.Env{CacheDir: os.Getenv("DLNODE_DATA")})
			if err != nil {
				return none, err
			}
			defer dataset.Close(train, test) // read-only
			x, y := make([]float32, train.Info().InputLen()), make([]float32, train.Info().Target)
			if _, err := train.Read(0, x, y); err != nil {
				return none, err
			}
			var notes []string
			for _, n := range dataset.Notes(train) {
				notes = append(notes, n.Text)
			}
			return none, json.NewEncoder(os.Stdout).Encode(map[string]any{"turns": chat.Turns(x, y), "notes": notes})
		}
	},
}
