// Command tune lets external tools ask the samplers of dlnode tune for values, and trains the tables on which samplers are
// compared. compare.py runs it.
//
// It reads a line of JSON for each study and prints one for each trial, after which it reads a line with the trial's score:
//
//	< {"params": [{"Name": "x", "Kind": 1, "Min": -5, "Max": 5}], "method": "tpe", "trials": 2, "lag": 1, "seed": 1}
//	> {"values": {"x": 0.25}, "seconds": 0.0001}
//	< {"score": 3.5}
//	> {"values": {"x": -1.5}, "seconds": 0.0001}
//	< {"score": 2.5}
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"

	"github.com/dlnode/dlnode/internal/sys/cputime"
	"github.com/dlnode/dlnode/tune"
)

func main() {
	search := flag.String("train", "", "train every configuration of this search `file`, instead of answering")
	table := flag.String("table", "digits.json.gz", "the `file` that -train writes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var err error
	if *search != "" {
		err = makeTable(ctx, *search, *table)
	} else {
		err = serve(os.Stdin, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "tune:", err)
		os.Exit(1)
	}
}

// study is what a line on standard input asks for.
type study struct {
	Params []tune.Param `json:"params"`
	Method string       `json:"method"`
	Trials int          `json:"trials"`
	Lag    int          `json:"lag"`
	Seed   uint64       `json:"seed"`
}

func (s study) search() *tune.Search {
	return &tune.Search{
		Params: s.Params, Objective: tune.Objective{Name: "score"}, Epochs: 1,
		Method: s.Method, Trials: s.Trials, Lag: s.Lag, Seed: s.Seed,
	}
}

type suggestion struct {
	Values  tune.Values `json:"values"`  // none if the space has no more
	Seconds float64     `json:"seconds"` // of CPU time
}

// serve answers studies, one after another, until its input ends.
func serve(in io.Reader, out io.Writer) error {
	lines, answers := json.NewDecoder(bufio.NewReader(in)), json.NewEncoder(out)
	for {
		var s study
		if err := lines.Decode(&s); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a study: %w", err)
		}
		if err := answer(s.search(), lines, answers); err != nil {
			return err
		}
	}
}

// answer suggests all trials of a search.
func answer(s *tune.Search, scores *json.Decoder, answers *json.Encoder) error {
	var results []tune.Result
	for t := range s.Trials {
		start := cputime.Used()
		values := s.Suggest(t, results) // uses the scores that the lag allows
		if err := answers.Encode(suggestion{values, (cputime.Used() - start).Seconds()}); err != nil || values == nil {
			return err
		}
		r := tune.Result{Trial: t, Values: values, Epochs: s.Epochs}
		if err := scores.Decode(&r); err != nil {
			return fmt.Errorf("read the score of trial %d: %w", t, err)
		}
		r.Curve = []float64{r.Score}
		results = append(results, r)
	}
	return nil
}
