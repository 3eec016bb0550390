// Command probabilities prints what a language model predicts after each token of a sequence, for ../families_language.py: the
// probabilities of all tokens, as little-endian float32.
//
//	probabilities MODEL ID...
package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"

	"github.com/dlnode/dlnode/infer"
)

func main() {
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "probabilities:", err)
		os.Exit(1)
	}
}

func run(name string, tokens []string) error {
	ids := make([]float32, len(tokens))
	for i, token := range tokens {
		id, err := strconv.Atoi(token)
		if err != nil {
			return err
		}
		ids[i] = float32(id)
	}
	model, err := infer.Load(name)
	if err != nil {
		return err
	}
	p, err := model.Predict(context.Background(), infer.Values(ids, len(ids)))
	if err != nil {
		return err
	}
	return binary.Write(os.Stdout, binary.LittleEndian, p.Values)
}
