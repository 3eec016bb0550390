package lora

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/job"
)

const (
	chats        = 2048
	learningRate = 2e-4
)

const jobText = `name: lora
pretrained: %q
data: {chats: {path: %q}}
lora: {rank: 8, alpha: 16, layers: [query, key, value, attention_output]}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: %g, epsilon: 1e-8}}
batch: {global: 8, microbatch: %d}
steps_per_epoch: %d
gradient_checkpointing: %t
checkpoint: {every_steps: 0}
precision: %s
`

// writeJobs writes the chats and three jobs. start.yaml takes a step too small to change the initial adapters.
func (t *trainer) writeJobs() error {
	write := func(name, precision string, rate float64, steps int) error {
		return t.Write(name, jobText, t.model, t.Path("chats.jsonl"), rate, t.microbatch, steps, t.recompute, precision)
	}
	return errors.Join(t.writeChats(), write("job.yaml", "float32", learningRate, t.steps), write("int8.yaml", "int8", learningRate, t.steps),
		write("start.yaml", "float32", 1e-30, 1))
}

// The sentences of the chats. Each takes a number.
var (
	questions = []string{"Where is my order %d?", "Parcel %d arrived damaged.", "Can I still cancel order %d?", "I was charged twice for invoice %d."}
	answers   = []string{
		"I have found order %d in our system.", "It will arrive within %d hours.", "Your ticket has the number %d.",
		"We will refund %d euros to your account.", "Please quote the code %d if you call us.",
	}
)

// writeChats writes conversations of about 30 to 110 tokens.
func (t *trainer) writeChats() error {
	random := rand.New(rand.NewPCG(1, 2))
	message := func(role string, from []string, most int) map[string]string {
		var text []string
		for range 1 + random.IntN(most) {
			text = append(text, fmt.Sprintf(from[random.IntN(len(from))], 1+random.IntN(99)))
		}
		return map[string]string{"role": role, "content": strings.Join(text, " ")}
	}
	var lines bytes.Buffer
	system := map[string]string{"role": "system", "content": "Be brief."}
	for range chats {
		chat := map[string]any{"messages": []any{system, message("user", questions, 3), message("assistant", answers, 5)}}
		if err := json.NewEncoder(&lines).Encode(chat); err != nil {
			return err
		}
	}
	return t.Write("chats.jsonl", "%s", &lines)
}

// sample is a chat without padding. Y[t] is the token after X[t], or -1 if it belongs to no answer.
type sample struct{ X, Y []float32 }

// batches returns the samples of each step of the job.
func (t *trainer) batches(ctx context.Context) (all [][]sample, err error) {
	j, err := job.Load(t.Path("job.yaml"))
	if err != nil {
		return nil, err
	}
	task, err := harness.Task(ctx, j)
	if err != nil {
		return nil, err
	}
	all = make([][]sample, t.steps)
	for s := range all {
		for mb := range task.Plan.Microbatches(uint64(s)) {
			for _, i := range task.Plan.Samples(uint64(s), mb, nil) {
				x, y := make([]float32, task.Model.InputLen()), make([]float32, task.Model.TargetLen())
				if _, err := task.Train.Read(i, x, y); err != nil {
					return nil, err
				}
				x = slices.DeleteFunc(x, func(id float32) bool { return id < 0 })
				all[s] = append(all[s], sample{x, y[:len(x)]})
			}
		}
	}
	return all, nil
}
