package tensorboard

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"image/png"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
	"github.com/dlnode/dlnode/train"
)

// entry is a histogram or an image of an epoch.
type entry struct {
	validation bool
	tag        string
	value      *eventpb.Value
}

// gradientEnd is the suffix of the tags of gradients.
const gradientEnd = "/gradient/histogram"

func (e entry) isGradient() bool { return strings.HasSuffix(e.tag, gradientEnd) }

// Epoch writes the results, histograms and images of an epoch. If e has no parameters, the histograms and images are copied from other
// nodes. Writer.Attach sets it as train.Observer.Epoch.
func (w *Writer) Epoch(e train.EpochState) {
	if w.knows(e) {
		return
	}
	all := w.summaries(e)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.do(func() error {
		if err := w.addLosses(); err != nil { // for the time of the epoch
			return err
		}
		return w.addEpoch(e, all)
	})
	w.news.Send()
}

// knows reports whether an epoch is already in the logs.
func (w *Writer) knows(e train.EpochState) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setRun(hex.EncodeToString(e.Task.Trajectory[:]))
	w.do(w.addLosses)
	if !w.started {
		return true // there is no log to add it to
	}
	old, ok := w.train.losses[numberOf(e)]
	return ok && sameLoss(old, e)
}

// numberOf returns the position of an epoch on the horizontal axis. With periods, that is the number of its period
// among those of all nights.
func numberOf(e train.EpochState) int64 {
	if e.Task.Plan.Periods() == nil {
		return int64(e.Epoch.Epoch)
	}
	return int64(bridge.Of(&e).Task.Night().First + e.Epoch.Epoch)
}

func sameLoss(old float32, e train.EpochState) bool {
	return math.Float32bits(old) == math.Float32bits(float32(e.Train[0]))
}

// Limits on the epochs that have histograms and images. All nodes choose the same epochs, so that each node can have all of them. Except in
// very short runs, they take at most a tenth of a processor's time.
const (
	maxHistograms = 100 // epochs
	maxImages     = 20  // epochs; drawing a confusion matrix takes tens of milliseconds, and TensorBoard shows ten by default
	minSteps      = 10  // between two of them; a histogram takes as long as a step with a small batch
)

// isChosen reports whether an epoch is among a limited number of evenly spaced epochs of the run. In a round of several epochs only the
// last has weights, so it stands for the others.
func isChosen(e train.EpochState, limit int) bool {
	n, epochs := e.Epoch.Epoch, e.Task.Job.Epochs
	steps := int(e.Task.StepsPerEpoch())
	if periods := e.Task.Plan.Periods(); periods != nil {
		epochs, steps = len(periods), int(periods[len(periods)-1].End)/len(periods)
	}
	every := max((epochs+limit-1)/limit, (minSteps+steps-1)/steps)
	together := max(1, localSteps(e)/steps)
	return !e.WithinRound && (n <= together || n == epochs || n%every < together)
}

// localSteps returns the largest number of steps of a round, 1 for a job without rounds.
func localSteps(e train.EpochState) int {
	if s := e.Task.Job.Sync; s != nil {
		return max(1, s.LocalSteps)
	}
	return 1
}

// summaries returns the histograms and images of an epoch.
func (w *Writer) summaries(e train.EpochState) (all []entry) {
	hasHistograms, hasImages := isChosen(e, maxHistograms), w.cfg.Pictures != nil && isChosen(e, maxImages)
	isComplete := func(all []entry) bool {
		return slices.ContainsFunc(all, entry.isGradient) || (!hasHistograms || localSteps(e) > 1) && len(all) > 0 // rounds have no gradients
	}
	if e.Tensors() == nil {
		return w.backfill(numberOf(e), hasHistograms || hasImages, isComplete)
	}
	if hasHistograms {
		all = histograms(e)
		if !isComplete(all) { // this node has joined between the last step and the end of the epoch, or that step was skipped
			if received := w.backfill(numberOf(e), true, isComplete); isComplete(received) {
				return received
			}
		}
	}
	if hasImages {
		images, err := w.images(e)
		if err != nil {
			w.cfg.Log.Warn("cannot write the TensorBoard images of an epoch", "epoch", e.Epoch.Epoch, "error", err)
		}
		all = append(all, images...)
	}
	return all
}

func histograms(e train.EpochState) (all []entry) {
	for _, t := range e.Tensors() {
		tag := t.Layer + "/" + t.Name
		all = append(all, entry{tag: tag + "/histogram", value: histogram(tag+"/histogram", t.Data)})
		if t.Gradient != nil {
			all = append(all, entry{tag: tag + gradientEnd, value: histogram(tag+gradientEnd, t.Gradient)})
		}
	}
	return all
}

func (w *Writer) images(e train.EpochState) (all []entry, err error) {
	images, err := w.cfg.Pictures(e)
	encoder := png.Encoder{CompressionLevel: png.BestSpeed}
	for _, p := range images {
		var file bytes.Buffer
		if failed := encoder.Encode(&file, p.Image); failed != nil {
			err = errors.Join(err, fmt.Errorf("image %s: %w", p.Tag, failed))
		}
		size := p.Image.Bounds().Size()
		all = append(all, entry{p.Validation, p.Tag, pngImage(p.Tag, size.Y, size.X, file.Bytes())})
	}
	return all, err
}

// addEpoch adds an epoch. Its loss comes last, so that the next process completes an epoch that a killed one left incomplete.
func (w *Writer) addEpoch(e train.EpochState, all []entry) error {
	number, step := numberOf(e), int64(e.Step)
	if old, ok := w.train.losses[number]; ok && !sameLoss(old, e) {
		if err := w.open(number, step); err != nil { // the epoch was recomputed after a rollback
			return err
		}
	}
	at := w.timeOf(step)
	for _, s := range all {
		l := w.train
		if s.validation {
			l = w.validation
		}
		l.add(at, number, s.tag, s.value)
	}
	scalars := e.Task.Scalars()
	w.addEarlierPeriods(at, number-int64(e.Epoch.Epoch), scalars)
	if e.Validation != nil {
		for i, name := range scalars {
			w.validation.addScalar(at, number, epochTag(name), float64(e.Validation[i]))
			w.validation.addScalar(at, step, evaluationTag(name), float64(e.Validation[i]))
		}
	}
	w.train.addScalar(at, number, epochLearningRate, float64(e.LR))
	for i, name := range slices.Backward(scalars) { // the loss is the first
		w.train.addScalar(at, number, epochTag(name), float64(e.Train[i]))
	}
	return nil
}

// addEarlierPeriods adds the scores of the periods up to a number, which earlier nights have learned.
func (w *Writer) addEarlierPeriods(at, last int64, scalars []string) {
	for _, p := range w.journal.Periods {
		if int64(p.Number) > last {
			return
		}
		for i, score := range p.Scores[:min(len(p.Scores), len(scalars))] {
			w.validation.addScalar(at, int64(p.Number), epochTag(scalars[i]), float64(score))
		}
	}
}

// timeOf returns the completion time of a step in Unix milliseconds, or the current time if that is unknown.
func (w *Writer) timeOf(step int64) int64 {
	if all := w.journal.All; step > 0 && step <= int64(len(all)) && all[step-1].At > 0 {
		return all[step-1].At
	}
	return time.Now().UnixMilli()
}
