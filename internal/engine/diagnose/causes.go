package diagnose

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// checks look for reasons why a model can't learn. Each receives some training samples, and returns the reason and its remedy, or "".
var checks = []func(*task.Task, *sample) string{identicalInputs, averagedPadding, smallMicrobatch, unreachableTargets, notCausal}

// Causes warns of everything that will keep the model of a task from learning. It does not read a remote dataset.
func Causes(ctx context.Context, t *task.Task) (notes []dataset.Note) {
	s := &sample{}
	if !dataset.Remote(t.Train) {
		if err := guarded(func() (err error) { s, err = draw(ctx, t, t.Train, fewSamples); return err }); err != nil {
			return []dataset.Note{{Text: "the samples could not be checked: " + err.Error()}}
		}
	}
	for _, cause := range causesIn(t, s) {
		notes = append(notes, dataset.Note{Warning: true, Text: cause})
	}
	return notes
}

func causesIn(t *task.Task, s *sample) (all []string) {
	for _, check := range checks {
		all = appendText(all, check(t, s.first(fewSamples)))
	}
	return all
}

// identicalInputs finds that nearly all samples are the same after preprocessing, such as texts that are truncated to a common prefix.
func identicalInputs(_ *task.Task, s *sample) string {
	counts, most := map[uint64]int{}, 0
	for i := range s.N {
		h := hash(s.x(i))
		counts[h]++
		most = max(most, counts[h])
	}
	if most < 2 || 10*most < 9*s.N {
		return ""
	}
	return fmt.Sprintf("%d %% of the training samples have the same input after preprocessing, so the model can't tell them apart "+
		"(dlnode data show prints the preprocessing)", 100*most/s.N)
}

// averagedPadding finds a mean over timesteps of which more than two thirds are padding.
func averagedPadding(t *task.Task, s *sample) string {
	info, layers := t.Train.Info(), t.Model.Summary()
	tokenizer := info.Preprocess.Tokenizer()
	onlyText := tokenizer != nil && info.Preprocess.Table == nil
	pool := slices.IndexFunc(layers, func(l nn.Row) bool {
		return l.Kind == "global_average_pooling1d" && len(t.Model.Paddings()) == 0 || l.Kind == "global_average_pooling2d" && onlyText
	})
	if pool < 0 || tokenizer == nil {
		return ""
	}
	lo, hi := tokensOf(info)
	padding, all := 0, s.N*(hi-lo)
	for i := range s.N {
		for _, id := range s.x(i)[lo:hi] {
			if int(id) == tokenizer.PaddingID() {
				padding++
			}
		}
	}
	if 3*padding <= 2*all {
		return ""
	}
	return fmt.Sprintf("%d %% of the tokens are padding, which layer %s averages with the text (use global_average_pooling1d after an "+
		"embedding with mask_zero: true, or reduce maxlen)", 100*padding/all, layers[pool].Name)
}

// tokensOf returns the part of a sample that holds texts. In a table, they follow the images.
func tokensOf(info dataset.Info) (lo, hi int) {
	table := info.Preprocess.Table
	if table == nil {
		return 0, info.InputLen()
	}
	for _, image := range info.Inputs[:len(table.Pictures)] {
		lo += image.Len()
	}
	return lo, lo + len(table.Texts)*table.Tokenizer.MaxLen
}

// minBatchValues is the number of values per channel below which batch statistics remove most of the signal.
const minBatchValues = 4

// smallMicrobatch finds a batch normalization layer that has too few values to normalize.
func smallMicrobatch(t *task.Task, _ *sample) string {
	for _, l := range t.BatchNorms() {
		if t.Plan.Micro*l.Positions < minBatchValues {
			return fmt.Sprintf("layer %s normalizes each microbatch separately, which does not work with a microbatch size of %d "+
				"(increase batch.microbatch, or use layer_normalization)", l.Name, t.Plan.Micro)
		}
	}
	return ""
}

// unreachableTargets finds a regression output whose activation can't produce more than 5 % of the targets.
func unreachableTargets(t *task.Task, s *sample) string {
	for _, o := range outputsOf(t) {
		activation, lo, hi := t.Model.OutputRange(o.index)
		outside := 0
		for i := range s.N {
			for _, v := range o.truth(s, i) {
				if o.Numeric && (float64(v) < lo || float64(v) > hi) {
					outside++
				}
			}
		}
		if all := s.N * o.Label.Len; 20*outside > all {
			return fmt.Sprintf("the output activation %s can't reach %d %% of the targets: after preprocessing, which may normalize them, "+
				"they lie outside [%g, %g] (remove the activation from the last layer)", activation, 100*outside/all, lo, hi)
		}
	}
	return ""
}

// causeInHistory returns what the losses of the first and the last epoch say about a model that has not learned, or "".
func causeInHistory(history []report.Epoch) string {
	if len(history) < 2 {
		return ""
	}
	first, last := history[0], history[len(history)-1]
	switch from, to := first.Train[0], last.Train[0]; {
	case math.Abs(float64(to/from)-1) < 0.01:
		return fmt.Sprintf("the training loss hardly changed in %d epochs, from %.4g to %.4g (the learning rate may be too low, or the "+
			"inputs may say nothing about the target)", len(history), from, to)
	case to < 0.9*from && first.Validation != nil && last.Validation != nil && last.Validation[0] >= first.Validation[0]:
		return fmt.Sprintf("the training loss fell from %.4g to %.4g, but the validation loss rose from %.4g to %.4g (the model overfits: it "+
			"needs more samples or regularization, or the inputs say nothing about the target)", from, to, first.Validation[0], last.Validation[0])
	}
	return ""
}
