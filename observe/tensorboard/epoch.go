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

	"github.com/dlnode/dlnode/train"
)

// entry is a histogram or a picture of an epoch.
type entry struct {
	validation bool
	tag        string
	value      value
}

// gradientEnd ends the tags of gradients.
const gradientEnd = "/gradient/histogram"

func (e entry) isGradient() bool { return strings.HasSuffix(e.tag, gradientEnd) }

// Epoch writes the results of an epoch, and its histograms and pictures. If the parameters are not there, these come from other nodes. See
// train.Config.Epoch.
func (w *Writer) Epoch(e train.EpochState) {
	if w.knows(e) {
		return
	}
	all := w.summaries(e)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.do(func() error {
		if err := w.writeLosses(); err != nil { // for the time of the epoch
			return err
		}
		return w.writeEpoch(e, all)
	})
	w.changed()
}

// knows reports whether the files have all of an epoch.
func (w *Writer) knows(e train.EpochState) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fingerprint = hex.EncodeToString(e.Task.Trajectory[:])
	w.do(w.writeLosses)
	if w.err != nil {
		return true // nothing more is written
	}
	old, ok := w.train.losses[int64(e.Epoch.Epoch)]
	return ok && sameLoss(old, e)
}

func sameLoss(old float32, e train.EpochState) bool {
	return math.Float32bits(old) == math.Float32bits(float32(e.Train[0]))
}

// Limits for the epochs that have histograms and pictures. All nodes choose the same ones, so that each node has all of them. Both take
// a tenth of a processor's time at most, but in very short runs.
const (
	mostHistograms = 100 // epochs
	mostPictures   = 20  // epochs; drawing a confusion matrix takes tens of milliseconds, and TensorBoard shows ten by default
	minSteps       = 10  // from one to the next; a histogram takes as long as a step of a small batch
)

// isChosen reports whether an epoch is one of at most so many, evenly spread ones of the run. Of a round of several epochs, only
// the last has weights, so it stands for the others.
func isChosen(e train.EpochState, most int) bool {
	n, epochs := e.Epoch.Epoch, e.Task.Job.Epochs
	every := max((epochs+most-1)/most, int((minSteps+e.Task.StepsPerEpoch()-1)/e.Task.StepsPerEpoch()))
	together := max(1, localSteps(e)/int(e.Task.StepsPerEpoch()))
	return !e.WithinRound && (n <= together || n == epochs || n%every < together)
}

// localSteps returns the largest number of steps of a round, 1 for a job without rounds.
func localSteps(e train.EpochState) int {
	if s := e.Task.Job.Sync; s != nil {
		return max(1, s.LocalSteps)
	}
	return 1
}

// summaries returns the histograms and pictures of an epoch.
func (w *Writer) summaries(e train.EpochState) (all []entry) {
	hasHistograms, hasPictures := isChosen(e, mostHistograms), w.cfg.Pictures != nil && isChosen(e, mostPictures)
	isComplete := func(all []entry) bool {
		return slices.ContainsFunc(all, entry.isGradient) || (!hasHistograms || localSteps(e) > 1) && len(all) > 0 // rounds have no gradients
	}
	if e.Tensors() == nil {
		return w.fromOthers(int64(e.Epoch.Epoch), hasHistograms || hasPictures, isComplete)
	}
	if hasHistograms {
		all = histograms(e)
		if !isComplete(all) { // this node has joined between the last step and the end of the epoch, or that step was skipped
			if told := w.fromOthers(int64(e.Epoch.Epoch), true, isComplete); isComplete(told) {
				return told
			}
		}
	}
	if hasPictures {
		pictures, err := w.pictures(e)
		if err != nil {
			w.cfg.Log.Warn("an epoch has no pictures in TensorBoard", "epoch", e.Epoch.Epoch, "error", err)
		}
		all = append(all, pictures...)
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

func (w *Writer) pictures(e train.EpochState) (all []entry, err error) {
	pictures, err := w.cfg.Pictures(e)
	encoder := png.Encoder{CompressionLevel: png.BestSpeed}
	for _, p := range pictures {
		var file bytes.Buffer
		if failed := encoder.Encode(&file, p.Image); failed != nil {
			err = errors.Join(err, fmt.Errorf("picture %s: %w", p.Tag, failed))
		}
		size := p.Image.Bounds().Size()
		all = append(all, entry{p.Validation, p.Tag, picture(p.Tag, size.Y, size.X, file.Bytes())})
	}
	return all, err
}

// writeEpoch writes an epoch. Its loss comes last: what else a killed process has not written is then written by the next one.
func (w *Writer) writeEpoch(e train.EpochState, all []entry) error {
	number, step := int64(e.Epoch.Epoch), int64(e.Step)
	if old, ok := w.train.losses[number]; ok && !sameLoss(old, e) {
		if err := w.open(number, step); err != nil { // after a rollback, the epoch was computed anew
			return err
		}
	}
	at := w.timeOf(step)
	var err error
	add := func(l *log, step int64, tag string, v value) {
		if err == nil {
			err = l.add(at, step, tag, v)
		}
	}
	for _, s := range all {
		l := w.train
		if s.validation {
			l = w.validation
		}
		add(l, number, s.tag, s.value)
	}
	scalars := e.Task.Scalars()
	if e.Validation != nil {
		for i, name := range scalars {
			tag := epochTag(name)
			add(w.validation, number, tag, scalar(tag, float64(e.Validation[i])))
			tag = evaluationTag(name)
			add(w.validation, step, tag, scalar(tag, float64(e.Validation[i])))
		}
	}
	err = errors.Join(err, w.validation.flush())
	add(w.train, number, epochLearningRate, scalar(epochLearningRate, float64(e.LR)))
	for i, name := range slices.Backward(scalars) { // the loss is the first
		tag := epochTag(name)
		add(w.train, number, tag, scalar(tag, float64(e.Train[i])))
	}
	return errors.Join(err, w.train.flush())
}

// timeOf returns when a step was done, in milliseconds since 1970, or else the time now.
func (w *Writer) timeOf(step int64) int64 {
	if all := w.journal.All; step > 0 && step <= int64(len(all)) && all[step-1].At > 0 {
		return all[step-1].At
	}
	return time.Now().UnixMilli()
}
