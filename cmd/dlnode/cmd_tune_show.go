package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/tune"
)

// searchResult is the output of tune show --json.
type searchResult struct {
	Objective    string        `json:"objective"`
	Maximize     bool          `json:"maximize"`
	Wanted       int           `json:"wanted"` // number of trials
	TrialsSHA256 string        `json:"trials_sha256"`
	Trials       []trialResult `json:"trials"` // the best first, then those without a score
}

// trialResult is a trial in the output of tune show --json.
type trialResult struct {
	Trial  int                    `json:"trial"`
	State  string                 `json:"state"`
	Reason string                 `json:"reason,omitempty"`
	Score  *float64               `json:"score,omitempty"`
	Epochs int                    `json:"epochs"`
	Saved  int                    `json:"saved_epoch,omitempty"`
	Curve  []float64              `json:"curve,omitempty"`
	Values map[string]tuner.Value `json:"values"`
	Model  string                 `json:"model_sha256,omitempty"`

	RestoredBase bool `json:"restored_base,omitempty"`
}

func newTuneShowCommand(m *Main) *cobra.Command {
	var f tableFlags
	c := &cobra.Command{
		Use:   "show RUN",
		Short: "Print the trials of a search, the best first",
		RunE: func(c *cobra.Command, args []string) error {
			s, results, err := loadSearch(args[0])
			if err := cmp.Or(err, f.check()); err != nil {
				return err
			}
			rows := trialRows(s, results)
			switch {
			case f.json:
				m.stdout.json(searchResult{s.Objective.Name, s.Objective.Maximize, s.Trials, tune.Digest(results), rows})
				return nil
			case f.csv:
				return trialTable(s, rows).WriteCSV(m.stdout)
			}
			noteUnfinishedSearch(m, s, results)
			return writeTrials(m.stdout, s, rows)
		},
	}
	f.add(c, "print CSV, with one column per hyperparameter", "print JSON")
	return c
}

func noteUnfinishedSearch(m *Main, s *tune.Search, results []tune.Result) {
	if text := locate.UnfinishedSearch(s, results); text != "" {
		m.notef("%s", text)
	}
}

// trialRows lists the trials, the best first, and then those without a score.
func trialRows(s *tune.Search, results []tune.Result) []trialResult {
	rows := []trialResult{} // in JSON, none is a list, too
	ranking := s.Ranking(results)
	ranked := map[int]bool{}
	for _, r := range ranking {
		ranked[r.Trial] = true
	}
	for _, r := range slices.Concat(ranking, slices.DeleteFunc(slices.Clone(results), func(r tune.Result) bool { return ranked[r.Trial] })) {
		row := trialResult{
			Trial: r.Trial, State: r.State.String(), Reason: r.Reason, Epochs: r.Epochs, Saved: r.Saved, Curve: r.Curve, Model: r.Model,
			RestoredBase: r.RestoredBase, Values: map[string]tuner.Value{},
		}
		if ranked[r.Trial] {
			row.Score = &r.Score
		}
		for i := range s.Params {
			if x, ok := r.Values[s.Params[i].Name]; ok {
				row.Values[s.Params[i].Name] = tuner.Value(s.Params[i].Text(x))
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// cells returns the score of a trial and the values of all parameters, for a table.
func (r trialResult) cells(s *tune.Search) (score any, values []any) {
	if r.Score != nil {
		score = *r.Score
	}
	for _, p := range s.Params {
		values = append(values, r.Values[p.Name].Cell())
	}
	return score, values
}

func writeTrials(w io.Writer, s *tune.Search, rows []trialResult) error {
	t := &ui.Table{Columns: slices.Concat([]string{"trial", s.Objective.Name, "epochs"}, s.ShortNames(), []string{"state"})}
	for _, r := range rows {
		score, values := r.cells(s)
		if r.RestoredBase {
			r.Reason = "restored its initial weights"
		}
		t.Rows = append(t.Rows, slices.Concat([]any{r.Trial, score, r.Epochs}, values, []any{strings.TrimSuffix(r.State+": "+r.Reason, ": ")}))
	}
	return t.WriteText(w)
}

// trialTable has a column for each parameter.
func trialTable(s *tune.Search, rows []trialResult) *ui.Table {
	t := &ui.Table{Columns: []string{"trial", "state", s.Objective.Name, "epochs"}}
	for _, p := range s.Params {
		t.Columns = append(t.Columns, p.Name)
	}
	t.Columns = append(t.Columns, "reason", "model_sha256")
	for _, r := range rows {
		score, values := r.cells(s)
		t.Rows = append(t.Rows, slices.Concat([]any{r.Trial, r.State, score, r.Epochs}, values, []any{r.Reason, r.Model}))
	}
	return t
}

// printBest prints the result of a search.
func printBest(m *Main, s *tune.Search, results []tune.Result, dir string) error {
	m.stdout.printf("trials SHA-256  %s\n", tune.Digest(results))
	ranking := s.Ranking(results)
	if len(ranking) == 0 {
		return exit(codeFatal, errors.New("tune: all trials have failed"))
	}
	best := ranking[0]
	m.stdout.printf("best trial      %d, %s %s\n", best.Trial, s.Objective.Name, ui.Number(best.Score))
	for i := range s.Params {
		p := &s.Params[i]
		if x, ok := best.Values[p.Name]; ok {
			m.stdout.printf("  %s: %s\n", p.Name, p.Text(x))
		}
	}
	if first := results[0]; first.Trial != best.Trial && first.State == tune.Finished {
		m.stdout.printf("first trial     %d, %s %s\n", first.Trial, s.Objective.Name, ui.Number(first.Score))
	}
	if best.Model != "" {
		m.stdout.printf("model SHA-256   %s\n", best.Model)
	}
	m.stdout.printf("%s\n", advice.To("its job file", advice.Dlnode("tune best", dir).Into("best.yaml")))
	if best.State != tune.Finished {
		m.notef("warning: no trial has finished: trial %d was stopped after epoch %d of %d, and may fail like those that continued\n%s",
			best.Trial, best.Epochs, s.Epochs, advice.To("To see their reasons", advice.Dlnode("tune show", dir)))
	}
	if best.RestoredBase {
		m.notef("warning: the best trial has restored its initial weights, so its model is the base")
	}
	noteBetterEpoch(m, s, best)
	return nil
}

// noteBetterEpoch says so if a trial has saved its last epoch although an earlier one was better.
func noteBetterEpoch(m *Main, s *tune.Search, r tune.Result) {
	j, err := s.Job(r.Values)
	best, _ := s.Objective.Best(r.Curve)
	last := r.Curve[len(r.Curve)-1]
	if err != nil || r.State != tune.Finished || best == last || j.EarlyStopping != nil && j.EarlyStopping.RestoreBest {
		return
	}
	m.notef("the model of trial %d is from its last epoch, with %s %s; epoch %d had %s (early_stopping.restore_best saves the best epoch)",
		r.Trial, s.Objective.Name, ui.Number(last), slices.Index(r.Curve, best)+1, ui.Number(best))
}

// loadSearch reads the directory of a search.
func loadSearch(dir string) (*tune.Search, []tune.Result, error) {
	s, results, err := locate.LoadSearch(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil, exit(codeData, fmt.Errorf("tune: %s is not the run directory of a search, such as runs/NAME-tune: %w", dir, err))
	}
	return s, results, err
}

func newTuneBestCommand(m *Main) *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "best RUN",
		Short: "Print the job file of the best trial",
		RunE: func(c *cobra.Command, args []string) error {
			s, results, err := loadSearch(args[0])
			if err != nil {
				return err
			}
			ranking := s.Ranking(results)
			if len(ranking) == 0 {
				return exit(codeData, fmt.Errorf("tune: no trial in %s has a score yet", args[0]))
			}
			noteUnfinishedSearch(m, s, results)
			origin, err := tuner.Dir(args[0]).Origin()
			if err != nil {
				return err
			}
			s.Pin(origin.Numerics) // without it, a later release would train another model
			tuner.NameAfterTrial(s, ranking[0].Trial)
			text, err := s.JobFile(ranking[0].Values)
			if err != nil {
				return err
			}
			if output != "-" {
				return writeNew(output, text)
			}
			_, err = m.stdout.Write(text)
			return err
		},
	}
	c.Flags().StringVarP(&output, "output", "o", "-", "`file` to write, which must not exist; - is standard output")
	return c
}
