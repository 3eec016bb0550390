// Package pretrained has the parts of the comparisons in this directory that are not written in Python.
package pretrained

import (
	"context"
	"encoding/binary"
	"flag"
	"os"
	"strconv"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/infer"
)

// Probabilities prints what a language model predicts after each token of a sequence: the probabilities of all tokens, as little-endian
// float32.
var Probabilities = harness.Command[harness.None]{
	Name: "probabilities", Args: "MODEL", Summary: "a language model's probabilities in binary, for pretrained/families.py",
	Flags: func(flags *flag.FlagSet) harness.Measure[harness.None] {
		var ids []float32
		harness.List(flags, &ids, "ids", "", "`tokens` of the sequence", func(word string) (float32, error) {
			id, err := strconv.Atoi(word)
			return float32(id), err
		})
		return func(ctx context.Context, env *harness.Env) (none harness.None, err error) {
			model, err := infer.Load(env.Args[0])
			if err != nil {
				return none, err
			}
			p, err := model.Predict(ctx, infer.Values(ids, len(ids)))
			if err != nil {
				return none, err
			}
			return none, binary.Write(os.Stdout, binary.LittleEndian, p.Values)
		}
	},
}
