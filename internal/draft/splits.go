package draft

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// This file resolves the splits of the data before a job is planned, so that the plan counts the samples that the run
// will train on and validate on.

// splits is guessed data that has been opened.
type splits struct {
	recipe.Data
	train, test dataset.Dataset // train ends with the dataset's own validation set; test may be nil
}

func (s splits) close() error { return dataset.Close(s.train, s.test) }

// openSplits opens guessed data. If the job starts from a run, it looks the samples up in the ledger of that run.
func (r Request) openSplits(ctx context.Context, g *dataset.Guess, env dataset.Env) (s splits, err error) {
	if s.train, s.test, err = g.Open(ctx, env); err != nil {
		return s, err
	}
	held := dataset.HeldOut(s.train)
	s.Data = recipe.Data{
		Spec:     g.Spec,
		Info:     s.train.Info(),
		Samples:  s.train.Len() - held,
		Held:     held,
		Cut:      func(at int) int { return dataset.SplitPoint(s.train, at) },
		Compared: r.Tested,
	}
	if s.Samples == 0 {
		err = errors.New("the data has validation samples, but no training samples")
	} else {
		s.Trained, err = r.trainedOn(ctx, s.train)
	}
	if err != nil {
		return splits{}, errors.Join(err, s.close())
	}
	return s, nil
}

// trainedOn returns the indices of the samples that the initial weights were trained on.
func (r Request) trainedOn(ctx context.Context, d dataset.Dataset) ([]int, error) {
	if r.From == "" {
		return nil, nil
	}
	return run.Loader{Env: r.Env}.TrainedOn(ctx, r.From, d)
}

// The test set of a search.
const (
	usualSplit   = 0.1 // also that of the validation set
	enoughChats  = 200 // each is scored by generating an answer
	fewestToTest = 30  // samples; a tenth of fewer would say nothing
)

// openWithTestSet is like openSplits, but splits off a test set unless the data has one or can't spare one.
func (r Request) openWithTestSet(ctx context.Context, g *dataset.Guess, env dataset.Env) (splits, error) {
	traits := trait.Of(g.Spec)
	if traits.TestSplit == nil || *traits.TestSplit > 0 || traits.Periods != nil {
		return r.openSplits(ctx, g, env)
	}
	if *traits.TestSplit = testSplitFor(ctx, g, env); *traits.TestSplit == 0 {
		return r.openSplits(ctx, g, env)
	}
	s, err := r.openSplits(ctx, g, env)
	if ctx.Err() != nil {
		return s, err
	}
	var obstacle string
	switch {
	case err != nil:
		obstacle, _, _ = strings.Cut(err.Error(), "\n")
	case s.test == nil || *traits.TestSplit == 0: // opening has withdrawn the split
		return s, nil
	case traits.Samples == trait.Corpus && s.Samples+s.test.Len() < fewestToTest:
		obstacle = fmt.Sprintf("the text has only %d samples", s.Samples+s.test.Len())
	case s.testTakesValidation():
		obstacle = fmt.Sprintf("the samples that %s was not trained on are needed for validation", r.From)
	default:
		g.Notes = append(g.Notes, fmt.Sprintf(
			"%d samples are held out to score the best trial; to train on them, remove test_split", s.test.Len()))
		return s, nil
	}
	if err := s.close(); err != nil {
		return splits{}, err
	}
	g.Notes = append(g.Notes, "no test set can be split off: "+obstacle)
	*traits.TestSplit = 0
	return r.openSplits(ctx, g, env)
}

// testSplitFor returns the fraction to try as a test set, or 0. It does not decode the data.
func testSplitFor(ctx context.Context, g *dataset.Guess, env dataset.Env) float64 {
	samples := trait.Of(g.Spec).Samples
	if samples == trait.Corpus { // only its tokens tell whether it is long enough
		return usualSplit
	}
	switch records, err := g.Divisible(ctx, env); {
	case err != nil || records < fewestToTest: // opening the data reports the error
		return 0
	case samples == trait.Chats:
		return min(usualSplit, twoDigits(enoughChats/float64(records)))
	}
	return usualSplit
}

// testTakesValidation reports whether too few validation samples are new to the initial weights. The test set is cut
// from the end of the samples, which is where an earlier run had its validation set.
func (s splits) testTakesValidation() bool {
	sizes := s.Split(usualSplit)
	return s.Held == 0 && sizes.LeftOut > 0 && sizes.Validation < recipe.EnoughToStop
}

// explainValidation says why a plan for a published model has no validation set. For a search, that is an error.
func (r Request) explainValidation(d *subject, p recipe.Plan, input recipe.Input) error {
	if p.Method.Validation > 0 {
		return nil
	}
	const measure = "; to measure the model, use dlnode eval --on with other data"
	sizes := d.Split(usualSplit)
	allTrained := sizes.Validation == 0 && sizes.LeftOut > 0
	trained := fmt.Sprintf("%s was trained on all %d samples that would be held out for validation",
		r.From, sizes.LeftOut)
	switch {
	case r.Tested && allTrained:
		return fmt.Errorf("the trials can't be compared: %s (add new records, or start from that run's base)", trained)
	case r.Tested:
		return fmt.Errorf("the trials can't be compared: %d samples are too few for a validation set", d.Samples)
	case allTrained:
		r.addNotes(d, "The run "+trained+measure)
	case recipe.Embeds(p.Kind):
		r.addNotes(d, "There are so few pairs that none are held out for validation"+measure)
	case input != recipe.Language:
		r.addNotes(d, "There are so few samples per class that none are held out for validation"+measure)
	}
	return nil
}

// HeldOutByTime returns the column by which a job keeps the newest rows of its table out of training, or "". Rows in
// validation and test files do not count, since the user has set them aside.
func HeldOutByTime(j *job.Job) string {
	var column string
	switch spec := j.Data.(type) {
	case *dataset.CSV:
		column = spec.SplitByTime
	case *dataset.TextCSV:
		column = spec.SplitByTime
	}
	if column == "" {
		return ""
	}
	data := dataset.Describe(j.Data.(dataset.Spec))
	files, err := source.FindFiles(data.Path)
	hasValidationFiles := err == nil && len(files.Validation) > 0 // a node that has joined the run has no files
	if data.TestSplit > 0 || j.Validation != nil && !hasValidationFiles {
		return column
	}
	return ""
}

// splitNotes says what fromScratch holds out of a small dataset, if it splits off both a test set and a validation set.
func splitNotes(d subject) []string {
	test := dataset.Describe(d.Spec).TestSplit
	if test == 0 || d.Held > 0 || d.isCorpus() || d.Samples >= fewSamples {
		return nil
	}
	held := test + float64((1-test)*validationFor(d.Samples))
	return []string{fmt.Sprintf("%.0f%% of the samples are held out for testing and early stopping; to train on more, remove test_split from the job "+
		"(the scores are then optimistic, since their samples also choose the epoch)", 100*held)}
}
