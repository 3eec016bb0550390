package draft

import (
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// A firstSearch is a first job whose values are being replaced by ranges. Each range has the job's value as its default.
type firstSearch struct {
	text     string
	settings []string // the lines of the tune section
}

// jobComments matches the comments of a first job that don't apply to a search: its header, and the advice to try other rates.
var jobComments = regexp.MustCompile(`\A(#.*\n)*| # try 0\.\d+ and 0\.\d+`)

// searchAround returns the text of a search whose first trial is a first job. file is the name of the search file.
func searchAround(text, file string) (string, error) {
	j, err := job.Parse("the new job", []byte(text))
	if err != nil {
		return "", err
	}
	rate, err := strconv.ParseFloat(Setting(text, LearningRate), 64)
	if err != nil {
		return "", fmt.Errorf("the job %s has no learning rate to search", j.Name)
	}
	objective := "val_loss"
	if stop := j.EarlyStopping; stop != nil && strings.HasPrefix(stop.Monitor, "val_") {
		objective = stop.Monitor
	}
	s := &firstSearch{jobComments.ReplaceAllString(text, ""), []string{"objective: " + objective}}
	if j.Validation == nil && !task.JobHasPeriods(&j.Maths) { // only a small corpus and some examples lack it
		s.text += "validation: {split: 0.1} # compares the trials\n"
	}
	if j.Pretrained == nil {
		s.fromScratch(rate)
	} else {
		s.fineTuning(j, rate)
	}
	b := &writer{}
	b.line("# A hyperparameter search. Its first trial has the default of each range, which is the value that dlnode train chooses.")
	b.line("# To search:       %s", advice.Dlnode("tune", file))
	b.line("# To list trials:  %s\n", advice.Dlnode("tune show", path.Join(rundir.Parent, j.Name+"-tune")))
	b.line("%s\ntune:\n  %s", escape.Lines(s.text), escape.Lines(strings.Join(s.settings, "\n  ")))
	return b.String(), nil
}

// fromScratch searches the learning rate and the regularization. The ranges are wide, since the best values differ much between datasets.
func (s *firstSearch) fromScratch(rate float64) {
	s.vary(LearningRate, "learning_rate", aroundValue(rate))
	if rate, err := strconv.ParseFloat(Setting(s.text, tableRate), 64); err == nil {
		s.vary(tableRate, "table_learning_rate", aroundValue(rate))
	}
	s.vary(dropout, "dropout", "min: 0, max: 0.7, step: 0.05")
	if decay, err := strconv.ParseFloat(Setting(s.text, weightDecay), 64); err == nil && decay > 0 {
		s.vary(weightDecay, "weight_decay", aroundValue(decay))
	}
	s.settings = append(s.settings, "trials: 16 # increase it to extend the search")
}

// fineTuning searches a grid of five points, since its trials are expensive. In bench/pretrained/defaults.py, some tasks gain from 1.7 times
// the rate or from half the batch, others lose, and the other settings of the optimizer change little.
func (s *firstSearch) fineTuning(j *job.Job, rate float64) {
	s.settings = append(s.settings, "method: grid", "trials: 5 # increase it if you add choices")
	lower, higher := twoDigits(rate/2), twoDigits(1.7*rate)
	if !s.canHalveBatch(j) {
		s.vary(LearningRate, "learning_rate", choice(twoDigits(rate/4), lower, rate, higher, twoDigits(3*rate)))
		return
	}
	batch := float64(j.Batch.Global)
	s.vary(LearningRate, "learning_rate", choice(lower, rate, higher))
	s.vary(global, "batch", choice(batch/2, batch))
	s.text = nodesComment.ReplaceAllString(s.text, "# half the batch gives twice the steps")
	s.settings = append(s.settings, fmt.Sprintf(`constraints: ["learning_rate != %s || batch != %s"] # halving both is much like halving neither`,
		decimal(lower), decimal(batch/2)))
}

// canHalveBatch reports whether half the batch of a job changes nothing but the number of its steps.
func (s *firstSearch) canHalveBatch(j *job.Job) bool {
	b := batchOf(s.text)
	divides := b.Microbatch > 0 && b.Global%(2*b.Microbatch) == 0
	return divides && j.StepsPerEpoch == 0 && Setting(s.text, workers) == ""
}

// vary replaces the value of a setting by a named range, if the job has that setting.
func (s *firstSearch) vary(setting, name, values string) {
	s.text = set(s.text, setting, fmt.Sprintf("{name: %s, %s, default: %s}", name, values, Setting(s.text, setting)))
}

// aroundValue returns the fields of a range from a tenth of x to ten times x.
func aroundValue(x float64) string {
	return fmt.Sprintf("min: %s, max: %s, log: true", decimal(twoDigits(x/10)), decimal(twoDigits(10*x)))
}

// choice returns the field of a range with the given values.
func choice(values ...float64) string {
	texts := make([]string, len(values))
	for i, x := range values {
		texts[i] = decimal(x)
	}
	return "choice: [" + strings.Join(texts, ", ") + "]"
}

func decimal(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

// twoDigits rounds to two significant digits.
func twoDigits(x float64) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 2, 64), 64) // a formatted number is valid
	return x
}
