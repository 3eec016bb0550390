package observe

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train"
)

// Shown returns a run as the live page and the charts show it: with the names of metrics, the numbers of epochs, the
// settings and the layers that its Legend gives.
// The Legend of the result has an entry for each of its Scalars. r is not modified.
func (r Run) Shown() Run {
	r.Legend = cmp.Or(r.Legend, &legend.Legend{}).For(r.Scalars, r.unlistedMetric)
	r.Settings, r.Given = r.Legend.OverSettings(legend.WithoutProgram(r.Settings), r.Given)
	if len(r.Legend.Layers) > 0 {
		r.Layers = nil
		for _, layer := range r.Legend.Layers {
			r.Layers = append(r.Layers, Layer(layer))
		}
		r.Legend.Layers = nil
	}
	if names := r.Legend.NewNames(); len(names) > 0 {
		r.rename(names)
	}
	if r.Legend.InitialEpoch > 0 {
		r.renumber(r.Legend.InitialEpoch)
	}
	return r
}

// unlistedMetric describes a scalar that the legend lacks, as in a run of an earlier release. The logs of a traced step
// may have any name, so only a job with a loss of its own tells the direction of a metric.
func (r *Run) unlistedMetric(scalar string) legend.Metric {
	m := legend.Metric{Scalar: scalar, Name: scalar}
	if !legend.IsElement(scalar) {
		m.Name = job.FullMetricName(scalar)
	}
	loss, _ := r.Settings["loss"].(string)
	isBuiltIn := loss != "" && slices.Contains(nn.Metrics(), nn.MetricKind(scalar))
	switch {
	case isBuiltIn && nn.Increases(scalar):
		m.Better = legend.Higher
	case isBuiltIn || scalar == "loss":
		m.Better = legend.Lower
	}
	return m
}

// rename gives scalars other names. Like renumber, it copies what it changes, since other runs may share that.
func (r *Run) rename(names map[string]string) {
	renamed := func(values map[string]train.Number) map[string]train.Number {
		if values == nil {
			return nil
		}
		all := make(map[string]train.Number, len(values))
		for name, v := range values {
			all[cmp.Or(names[name], name)] = v
		}
		return all
	}
	r.Scalars, r.Epochs, r.Base = slices.Clone(r.Scalars), slices.Clone(r.Epochs), renamed(r.Base)
	for i, name := range r.Scalars {
		r.Scalars[i] = cmp.Or(names[name], name)
	}
	for i, e := range r.Epochs {
		r.Epochs[i].Values = renamed(e.Values)
	}
}

// renumber adds to the number of each epoch.
func (r *Run) renumber(by int) {
	r.Epochs, r.Events = slices.Clone(r.Epochs), slices.Clone(r.Events)
	for i := range r.Epochs {
		r.Epochs[i].Number += by
	}
	for i, e := range r.Events {
		r.Events[i].Text = renumberText(e.Text, by)
	}
	if r.Progress != nil {
		r.Progress = new(*r.Progress)
		r.Progress.Epoch += by
		r.Progress.Epochs += by
	}
	if r.Result != nil && r.Result.BestEpoch > 0 {
		r.Result = new(*r.Result)
		r.Result.BestEpoch += by
	}
	if r.Confused != nil {
		r.Confused = new(*r.Confused)
		r.Confused.Epoch += by
	}
	if r.Samples != nil {
		r.Samples = new(*r.Samples)
		r.Samples.Epoch += by
		r.Samples.Earlier = slices.Clone(r.Samples.Earlier)
		for i := range r.Samples.Earlier {
			r.Samples.Earlier[i].Epoch += by
		}
	}
}

var (
	epochInText = regexp.MustCompile(`\bepoch \d{1,9}(( of |/)\d{1,9})?\b`)
	digits      = regexp.MustCompile(`\d+`)
)

// renumberText adds to the numbers in "epoch 2" and "epoch 2 of 5".
func renumberText(text string, by int) string {
	add := func(number string) string {
		n, _ := strconv.Atoi(number) // it has at most nine digits
		return strconv.Itoa(n + by)
	}
	return epochInText.ReplaceAllStringFunc(text, func(epoch string) string {
		return digits.ReplaceAllStringFunc(epoch, add)
	})
}
