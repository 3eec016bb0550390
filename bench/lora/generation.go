package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"
)

// newTokens is the length of a generated text, as in llama-bench by default.
const newTokens = 128

// compareGeneration prints the tokens per second of both programs, without the time to load the model and to read the prompt.
func (o *options) compareGeneration() error {
	var speeds [2][]float64
	for range o.rounds {
		for i, generate := range []func() (float64, error){o.generateOurs, o.generatePeer} {
			speed, err := generate()
			if err != nil {
				return err
			}
			speeds[i] = append(speeds[i], speed)
		}
	}
	fmt.Printf("%s in float32, %d tokens, %d threads\n\n| | dlnode | llama.cpp | ratio |\n|---|---|---|---|\n", o.model, newTokens, o.threads)
	printRow("tokens per second", speeds)
	return nil
}

// stopwatch records when text arrives.
type stopwatch struct {
	times []time.Time
}

func (s *stopwatch) Write(p []byte) (int, error) {
	for range p {
		s.times = append(s.times, time.Now())
	}
	return len(p), nil
}

// generateOurs lets the model count. Each digit, comma and space is one token, so the last bytes of the output are the new tokens.
func (o *options) generateOurs() (float64, error) {
	const prompt = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12,"
	var watch stopwatch
	cmd := o.command(o.dlnode, "generate", o.model, "--prompt", prompt, "--temperature", "0", "--max-tokens", strconv.Itoa(newTokens))
	cmd.Stdout, cmd.Stderr = &watch, os.Stderr
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("%s: %w", cmd, err)
	}
	if want := len(prompt) + newTokens + len("\n"); len(watch.times) != want {
		return 0, fmt.Errorf("%s printed %d bytes, want %d: one for each token", cmd, len(watch.times), want)
	}
	times := watch.times[len(prompt):][:newTokens]
	return (newTokens - 1) / times[newTokens-1].Sub(times[0]).Seconds(), nil
}

func (o *options) generatePeer() (float64, error) {
	out, _, err := o.output(o.llamaBench, "-m", o.gguf, "-p", "0", "-n", strconv.Itoa(newTokens), "-r", "1", "-t", strconv.Itoa(o.threads), "-o", "jsonl")
	if err != nil {
		return 0, err
	}
	var row struct {
		Speed float64 `json:"avg_ts"`
	}
	err = json.Unmarshal(out, &row)
	return row.Speed, err
}
