package diagnose

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

// checks look for reasons why a model can't learn. Each receives some training samples, and returns the reason and its remedy, or "".
var checks = []func(*task.Task, *sample) string{identicalInputs, averagedPadding, smallMicrobatch, unreachableTargets, notCausal, noNegatives, squashedTwice}

// Causes warns of the settings that have no effect, and of everything that will keep the model of a task from learning.
// It does not read a remote dataset.
func Causes(ctx context.Context, t *task.Task) (notes []dataset.Note) {
	err := guarded(func() (err error) {
		s := &sample{}
		if !dataset.Remote(t.Train) {
			if s, err = draw(ctx, t, t.Train, fewSamples); err != nil {
				return err
			}
		}
		for _, cause := range slices.Concat(idleSettings(t), causesIn(t, s)) {
			notes = append(notes, dataset.Note{Warning: true, Text: cause})
		}
		return nil
	})
	if err != nil {
		return []dataset.Note{{Text: "the job and the samples could not be checked: " + err.Error()}}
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
		if l.Synchronized && t.Plan.Global*l.Positions < minBatchValues {
			return fmt.Sprintf("layer %s normalizes each batch, which does not work with a batch size of %d "+
				"(increase batch.global, or use layer_normalization)", l.Name, t.Plan.Global)
		}
		if !l.Synchronized && t.Plan.Micro*l.Positions < minBatchValues {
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
			for _, v := range s.y(i)[o.labelAt:][:o.Label.Len] {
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

// noNegatives finds a ranking loss that has only the right document to choose from.
func noNegatives(t *task.Task, _ *sample) string {
	if t.Outputs()[0].Kind != recipe.Retrieval || t.Plan.Micro > 1 || t.Train.Info().Texts() > 2 {
		return ""
	}
	return "the loss is always 0: the negatives of a query are the other documents of its microbatch, and a microbatch of 1 has none " +
		"(increase batch.microbatch, or add a column of negatives)"
}

// squashedTwice finds an output that applies softmax or sigmoid to values that are already probabilities, or cut off at 0.
func squashedTwice(t *task.Task, _ *sample) string {
	if t.Job.Pretrained != nil {
		return ""
	}
	nodes, outputs := t.Graph()
	for _, at := range outputs {
		last := nodes[at]
		second, ok := last.Layer.(*nn.Activation)
		if !ok || !isSquashing(second.Function) {
			continue
		}
		before := nodes[last.Inputs[0]]
		for before.Layer != nil && slices.Contains([]string{"dropout", "flatten", "reshape"}, before.Layer.Kind()) {
			before = nodes[before.Inputs[0]]
		}
		first, _ := fieldOf(before.Layer, "activation").(string)
		if l, ok := before.Layer.(*nn.Activation); ok {
			first = l.Function
		}
		if isSquashing(first) || first == "relu" {
			return fmt.Sprintf("layer %s applies %s to the output of the %s in layer %s, but it needs unbounded logits "+
				"(remove the first of the two activations)", last.Name, second.Function, first, before.Name)
		}
	}
	return ""
}

func isSquashing(activation string) bool { return activation == "softmax" || activation == "sigmoid" }
