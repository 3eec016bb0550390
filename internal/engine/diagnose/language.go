package diagnose

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// languageOf returns the preprocessing of a task that predicts the next token, and nil for any other task.
func languageOf(t *task.Task) *dataset.Windows {
	if info := t.Train.Info(); info.Sequence && info.Preprocess != nil {
		return info.Preprocess.Windows
	}
	return nil
}

// notCausal finds a language model that can't be decoded step by step. Without a causal mask, it copies each label from its input, so
// its metrics look perfect.
func notCausal(t *task.Task, _ *sample) string {
	spec, err := t.Job.Network()
	if languageOf(t) == nil || err != nil {
		return ""
	}
	if _, err = nn.NewDecoder(spec, []int{1}, 1); err == nil {
		return ""
	}
	return fmt.Sprintf("dlnode generate will reject this language model, and its metrics are meaningless if it can see the tokens that it predicts: %v", err)
}

const (
	// Limits on the chats on which the end token is measured. The first one is always measured.
	maxEndChats = 32
	maxEndFLOPs = 3e11

	// minEndProbability is the probability of the end token below which a model is unlikely to stop. It need not be near 1, since many
	// answers could continue.
	minEndProbability = 0.2
)

// assessEnd measures the mean probability that a chat model gives to the end token after a complete answer. The baseline is the share of
// that token among the labels. It does nothing with label smoothing, which distorts the loss that it reads.
func (s Subject) assessEnd(ctx context.Context, o output, a *report.Assessment) error {
	text, m := languageOf(s.Task), s.Task.Model
	if text == nil || s.Task.Objectives()[0].LabelSmoothing > 0 {
		return nil
	}
	chats, err := draw(ctx, s.Task, s.Data, maxEndChats)
	if err != nil {
		return err
	}
	w := m.NewLimitedWorkspace(1, 1, 0) // without a backward pass, keeping no activations costs nothing
	w.Cancelled = func() bool { return ctx.Err() != nil }
	ends, measured, labels, sum, flops := text.Ends(), 0, 0, 0.0, int64(0)
	for i := 0; i < chats.N && flops < maxEndFLOPs; i++ {
		x, y := chats.x(i), chats.y(i)
		count, last := keepLastLabel(y)
		if count == 0 || !slices.Contains(ends, int32(y[last])) { // the chat is truncated
			continue
		}
		w.Forward(s.Params, &nn.Batch{N: 1, X: x, Y: y, IDs: chats.IDs[i : i+1]}, nn.Key{}, false)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		measured, labels, sum = measured+1, labels+count, sum+math.Exp(-w.Losses()[0])
		flops += sampleFLOPs(s.Task) / int64(len(x)) * int64(last+1)
	}
	if measured == 0 {
		return nil
	}
	p, share := sum/float64(measured), float64(measured)/float64(labels)
	a.Comparisons = append(a.Comparisons, report.Comparison{
		Metric: o.Metric, Split: s.Split, Samples: measured, Rule: o.Rule,
		Model: report.Number(p), Baseline: report.Number(share), Beats: 1-p < (1-minGain)*(1-share),
	})
	if !(p >= minEndProbability) && !s.Answered {
		evidence := fmt.Sprintf("after a complete answer, it gives the end token a probability of %.2g", p)
		a.Warnings = appendText(a.Warnings, EndlessAnswers(s.Task, s.Course, evidence))
	}
	return nil
}

// EndlessAnswers returns the warning for a chat model whose answers do not end. It returns "" if training has made the model worse, which
// has a warning and a remedy of its own.
func EndlessAnswers(t *task.Task, c Course, evidence string) string {
	if c.setback(t) != nil {
		return ""
	}
	remedy := "train for longer"
	if cause := c.divergence(t); cause != "" && !c.endsInWarmup(t) {
		return fmt.Sprintf("the model's answers may not stop: %s; %s", evidence, likelyCause+cause)
	}
	if c.Finished && c.endsInWarmup(t) {
		remedy = "shorten the warm-up, within which training ended"
	} else if lora := t.Job.Lora; lora != nil && len(lora.TrainableTokenIndices) == 0 {
		remedy = fmt.Sprintf("if the model is a base model, train the end token with lora.trainable_token_indices: %v; otherwise %s", idList(languageOf(t).Ends()), remedy)
	}
	return fmt.Sprintf("the model's answers may not stop: %s (%s)", evidence, remedy)
}

// keepLastLabel masks all labels of a sequence but the last. It returns how many there were, and the position of the last.
func keepLastLabel(y []float32) (count, last int) {
	for t, label := range y {
		if label != dataset.Padding {
			if count > 0 {
				y[last] = dataset.Padding
			}
			count, last = count+1, t
		}
	}
	return count, last
}

// idList formats token IDs as a list in YAML.
func idList(ids []int32) string { return strings.ReplaceAll(fmt.Sprint(ids), " ", ", ") }
