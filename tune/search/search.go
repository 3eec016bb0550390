// Package search runs a hyperparameter search in the calling process, without the dlnode command.
//
// A search is a job in YAML (see package job) with a tune section, and ranges in place of some values. [Run] reads it
// from a file. [RunText] takes it as text, here for data in memory:
//
//	const text = `
//	model:
//	  - dense: {units: {choice: [8, 16, 32]}, activation: relu}
//	  - dropout: {rate: {min: 0, max: 0.5}}
//	  - dense: {units: 2, activation: softmax}
//	loss: sparse_categorical_crossentropy
//	metrics: [accuracy]
//	optimizer: {adam: {learning_rate: {min: 0.001, max: 0.1, log: true}}}
//	batch: 32
//	epochs: 5
//	validation: {split: 0.2}
//	tune: {objective: val_accuracy, trials: 4}
//	`
//	data, err := dataset.FromSlices(x, y, 2) // or dataset.FromMatrix
//	...
//	found, err := search.RunText(ctx, text, search.Config{Dir: "runs/search", Train: data})
//	...
//	best := found.Ranking[0]
//	fmt.Println("trial", best.Trial, "has the score", best.Score)
//	for _, p := range found.Search.Params {
//		fmt.Println(p.Name, p.Text(best.Values[p.Name])) // Values holds only the index of a choice
//	}
//	model, err := infer.Load("runs/search") // the model of the best trial
//
// Indent the text with spaces, since YAML allows no tabs. A range with min and max may also have a step, and any range
// may have a name and a default. docs/guides/tune.md describes the methods and pruning rules of the tune section.
//
// The results are bit-identical to those of "dlnode tune", for any number of workers, and each can resume a search of the other. Trials
// can use the program's custom layers, losses and optimizers. Unlike the command, a search uses only this machine, and a trial that runs
// out of memory ends the process.
package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

// Config configures a search. Only Dir is required.
type Config struct {
	Dir     string            // run directory of the search; Run creates and locks it
	Workers int               // number of concurrent trials, as far as memory allows; 0 means the number of CPUs
	Threads int               // number of compute threads of each trial; 0 means its share of the CPUs
	Data    dataset.Env       // how the dataset is opened; the zero value uses the default cache directory
	Ended   func(tune.Result) // called serially with each trial that ends; the workers wait for it
	Log     *slog.Logger      // receives warnings; nil disables logging

	// Train holds the samples of a search without a data section. The validation split is held out from its end.
	Train dataset.Dataset
}

// Result is the outcome of a search.
type Result struct {
	Search   *tune.Search  // the parsed search file, whose Params describe the values of a trial
	Trials   []tune.Result // all trials so far, by number, including failed ones
	Ranking  []tune.Result // the trials that have a score, the best first; empty if all have failed
	Finished bool          // false if ctx was canceled first
}

// Run runs the search in a search file, which is a job file with ranges and a tune section. If Config.Dir already holds that search,
// Run resumes it, or extends it if tune.trials was increased. It fails if the directory holds a different search.
//
// When ctx is canceled, the running trials save a checkpoint, and Run returns the results so far; canceling before the dataset is open
// is an error. A trial that fails, for example because its loss is not finite, is a result and not an error.
func Run(ctx context.Context, file string, cfg Config) (Result, error) {
	text, err := files.ReadFile(file, files.MaxText)
	if err != nil {
		return Result{}, err
	}
	return runSearch(ctx, file, text, cfg)
}

// RunText is like [Run] for the contents of a search file.
func RunText(ctx context.Context, text string, cfg Config) (Result, error) {
	return runSearch(ctx, "search", []byte(text), cfg)
}

// withoutData adds "data: none" to a search, so that the files in its run directory are valid on their own.
func withoutData(file string, text []byte) ([]byte, error) {
	root, err := job.Tree(file, text)
	if err != nil {
		return nil, err
	}
	for i := 0; i+1 < len(root.Content); i += 2 {
		switch key := root.Content[i]; {
		case key.Value != "data":
		case root.Content[i+1].Value == "none":
			return text, nil
		default:
			const problem = "cannot be combined with Config.Train"
			return nil, &job.Error{File: file, Line: key.Line, Field: "data", Problem: problem}
		}
	}
	if root.Style != yaml.FlowStyle { // appending keeps the line numbers of errors
		return fmt.Appendf(nil, "%s\n%*sdata: none\n", bytes.TrimRight(text, " \t\n"), root.Column-1, ""), nil
	}
	for _, word := range []string{"data", "none"} {
		root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: word})
	}
	return yaml.Marshal(root)
}

func runSearch(ctx context.Context, file string, text []byte, cfg Config) (Result, error) {
	if cfg.Dir == "" || cfg.Workers < 0 || cfg.Threads < 0 {
		return Result{}, errors.New("search: Dir must be set, and Workers and Threads must not be negative")
	}
	if cfg.Train != nil {
		var err error
		if text, err = withoutData(file, text); err != nil {
			return Result{}, err
		}
	}
	s, err := tune.Parse(file, text)
	if err != nil {
		return Result{}, err
	}
	log := cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	run := tuner.Config{Search: s, Dir: tuner.Dir(cfg.Dir), Data: run.Loader{Env: cfg.Data}, Warn: func(err error) { log.Warn(err.Error()) }}
	run.Data.Train = cfg.Train
	run.Workers, run.Threads = cfg.Workers, cfg.Threads
	run.Ended = func(e tuner.Ended) {
		if cfg.Ended != nil {
			cfg.Ended(e.Result)
		}
	}
	lock, err := run.Dir.Open(s, text)
	if err != nil {
		return Result{}, err
	}
	trials, err := tuner.Run(ctx, run)
	return Result{s, trials, s.Ranking(trials), err == nil && ctx.Err() == nil}, errors.Join(err, lock.Release())
}
