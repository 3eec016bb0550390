// Package search runs a hyperparameter search in the calling process, without the dlnode command.
//
//	result, err := search.Run(ctx, "search.yaml", search.Config{Dir: "runs/houses-tune"})
//	...
//	best := result.Ranking[0]
//	model, err := infer.Load("runs/houses-tune") // the model of the best trial
//
// The results are bit-identical to those of "dlnode tune", for any number of workers, and each can resume a search of the other. Trials
// can use the program's custom layers, losses and optimizers. Unlike the command, a search uses only this machine, and a trial that runs
// out of memory ends the process.
package search

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/run"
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
	if cfg.Dir == "" || cfg.Workers < 0 || cfg.Threads < 0 {
		return Result{}, errors.New("search: Dir must be set, and Workers and Threads must not be negative")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return Result{}, err
	}
	s, err := tune.Parse(file, text)
	if err != nil {
		return Result{}, err
	}
	log := cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	run := tuner.Config{Search: s, Dir: tuner.Dir(cfg.Dir), Data: run.Loader{Env: cfg.Data}, Warn: func(err error) { log.Warn(err.Error()) }}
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
