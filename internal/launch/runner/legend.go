package runner

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train"
)

// legendOf returns the legend of a task. If the set cannot be identified, it returns the rest with the error.
func legendOf(ctx context.Context, t *train.Task) (l *legend.Legend, err error) {
	l = &legend.Legend{}
	if t.Job.Program != nil { // only its client knows what the logs mean
		return l, nil
	}
	l.Metrics = metricsOf(t.Job, scalingOf(t))
	if t.Job.Feed == nil {
		l.Set, err = setOf(ctx, t)
	}
	return l, err
}

// regularizers matches the regularizers of the layers in a canonical job.
var regularizers = regexp.MustCompile(`"\w+_regularizer":\s*(\{[^}]*\}|"[^"]*")`)

// scalingOf identifies how the targets of a task are normalized, or returns "" if they are not. That changes the unit
// of a loss, but not that of a metric.
func scalingOf(t *train.Task) string {
	p := t.Train.Info().Preprocess
	if p == nil {
		return ""
	}
	var scaling []any
	for _, c := range p.TargetColumns() {
		if len(c.Names) == 0 && (c.Scale != 1 || c.Log) {
			scaling = append(scaling, c.Name, c.Scale, c.Log)
		}
	}
	if scaling == nil {
		return ""
	}
	return fmt.Sprintf("; target scaling %.2x", digest(scaling))
}

// metricsOf describes the losses and the metrics of a job with layers. scaling is the result of scalingOf.
func metricsOf(j *job.Job, scaling string) (all []legend.Metric) {
	add := func(name string, better legend.Direction, definition string) {
		all = append(all, legend.Metric{Scalar: name, Name: name, Better: better, Definition: definition})
	}
	var total string
	for _, o := range j.Objectives() {
		loss := o.Loss
		if o.LabelSmoothing != 0 {
			loss += fmt.Sprint(", label smoothing ", o.LabelSmoothing)
		}
		if len(j.Outputs) == 0 {
			total = loss
		} else {
			add(o.Figure("loss"), legend.Lower, loss+scaling)
			total += fmt.Sprintf(" + %v × %s", o.LossWeight, loss)
		}
		for _, m := range o.Metrics {
			better := legend.Lower
			if nn.Increases(m) {
				better = legend.Higher
			}
			add(o.Figure(m), better, "")
		}
	}
	if penalties := regularizers.FindAll(j.Canonical(), -1); penalties != nil {
		total += fmt.Sprintf(" + penalty %.2x", digest(penalties))
	}
	add("loss", legend.Lower, strings.TrimPrefix(total, " + ")+scaling)
	return all
}

// setOf returns legend.Legend.Set. Records count as the same if only the preprocessing of their inputs differs.
func setOf(ctx context.Context, t *train.Task) (string, error) {
	var positives, classWeights []any
	for _, o := range t.Job.Objectives() {
		positives = append(positives, o.PositiveClass)
		classWeights = append(classWeights, o.ClassWeight, o.ClassWeightByName, t.Job.BalanceClasses)
	}
	if t.Validation == nil {
		return fmt.Sprintf("%.8x", digest(t.Train.Fingerprint(), positives, classWeights)), nil
	}
	info := t.Validation.Info()
	p := info.Preprocess
	if p == nil || p.Array != nil || p.Windows != nil { // these are scored as samples or tokens, not as records
		return fmt.Sprintf("%.8x", digest(t.Validation.Fingerprint(), positives)), nil
	}
	records, err := dataset.KeysOf(ctx, t.Validation)
	if err != nil {
		return "", err
	}
	var sum uint64 // of the keys, in any order
	for _, key := range records.Keys {
		sum += uint64(key)
	}
	var targets []any
	for _, c := range p.TargetColumns() {
		targets = append(targets, c.Name, c.Names)
	}
	return fmt.Sprintf("%.8x", digest(sum, info.ClassNames, info.Labels, targets, positives)), nil
}

// digest returns the SHA-256 of the JSON form of some values.
func digest(values ...any) []byte {
	encoded, err := json.Marshal(values)
	if err != nil { // a checkpoint has the same values as JSON
		panic("runner: " + err.Error())
	}
	sum := sha256.Sum256(encoded)
	return sum[:]
}
