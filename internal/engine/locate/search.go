package locate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

// LoadSearch reads the search file and the results in a directory. The error is fs.ErrNotExist if there is no search; otherwise it
// lists the results that are corrupt.
func LoadSearch(dir string) (*tune.Search, []tune.Result, error) {
	text, err := files.ReadStored(rundir.Search(dir).File(), files.MaxText)
	if err != nil {
		return nil, nil, err
	}
	s, err := tune.Parse(rundir.Search(dir).File(), text)
	if err != nil {
		return nil, nil, err
	}
	results, corrupt, err := TrialResults(dir)
	return s, results, errors.Join(append(corrupt, err)...)
}

// TrialJob reads the job of a trial.
func TrialJob(trial rundir.Dir) (*job.Job, error) {
	text, err := files.ReadStored(trial.TrialJob(), files.MaxText)
	if err != nil {
		return nil, fmt.Errorf("job: %w", err)
	}
	return job.Parse(trial.TrialJob(), text)
}

// TrialResults reads the results of a search, sorted by trial. Those that can't be read are returned as corrupt.
func TrialResults(dir string) (all []tune.Result, corrupt []error, err error) {
	entries, err := os.ReadDir(rundir.Search(dir).Trials())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, e := range entries {
		trial, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		path := rundir.Dir(rundir.Search(dir).Trials()).Node(e.Name()).TrialResult()
		switch r, err := files.ReadJSON[tune.Result](path); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			corrupt = append(corrupt, err)
		case r.Check() != nil:
			corrupt = append(corrupt, fmt.Errorf("%s: %w", path, r.Check()))
		case r.Trial != trial:
			corrupt = append(corrupt, fmt.Errorf("%s belongs to trial %d", path, r.Trial))
		default:
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b tune.Result) int { return a.Trial - b.Trial })
	return all, corrupt, nil
}

// UnfinishedSearch says how far a search is, given its results. It returns "" if no trial is left to train.
func UnfinishedSearch(s *tune.Search, results []tune.Result) string {
	var facts tune.Facts
	ended := 0
	for _, r := range results {
		_, _ = facts.Add(r) // the trials differ, so there is no conflict
		if r.Ended() {
			ended++
		}
	}
	if s.Next(&facts, nil).Verb == tune.Rest {
		return ""
	}
	return fmt.Sprintf("the search has completed only %d of %d trials", ended, s.Trials)
}

// SearchError reports that Find could not read the search file or the results of a search.
type SearchError struct{ error }

// Unwrap returns the cause.
func (e SearchError) Unwrap() error { return e.error }

// bestTrial finds the checkpoints of the best trial of a search so far.
func bestTrial(dir string) (*Checkpoints, error) {
	s, results, err := LoadSearch(dir)
	if err != nil {
		return nil, SearchError{err}
	}
	ranking := s.Ranking(results)
	if len(ranking) == 0 {
		return nil, fmt.Errorf("tune: no trial in %s has a score yet", dir)
	}
	trial := rundir.Search(dir).Trial(ranking[0].Trial)
	if err := rundir.Dir(dir).CheckLinks(); err != nil {
		return nil, err
	}
	if _, err := os.Stat(trial.Checkpoints()); errors.Is(err, fs.ErrNotExist) {
		if best := ranking[0]; best.State != tune.Finished {
			return nil, fmt.Errorf("no trial in %s has finished: the best, trial %d, was %v after epoch %d", dir, best.Trial, best.State, best.Epochs)
		}
		return nil, fmt.Errorf("no checkpoints in %s, the best trial of the search: they are on the machine that trained it", trial)
	}
	found, err := find(string(trial))
	if err == nil {
		found.UnfinishedSearch = UnfinishedSearch(s, results)
	}
	return found, err
}
