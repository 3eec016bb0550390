package onnx

import (
	"fmt"
	"io"
	"strings"

	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/internal/interop/internal/jobtext"
	"github.com/dlnode/dlnode/nn"
)

// Job returns a job file that fine-tunes the model. name is the run's name, file the weights file, and command the training command to
// show in the first comment.
func (m *Imported) Job(name, file, command string) string {
	var b strings.Builder
	line := func(format string, args ...any) { b.WriteString(escape.Sprintf(format+"\n", args...)) }
	line("# To train:  %s", command)
	for _, note := range m.Notes {
		line("# Note: %s.", note)
	}
	line("name: %s\n", name)
	line("%s\n", m.data())
	line("# If you change the units of the last layer to match your classes, that layer is trained from scratch.\nmodel:")
	if len(m.Input) == 3 && !m.pixels {
		line("  # dlnode loads pixels from 0 to 1. If the model expects pixels from 0 to 255, uncomment the next line:")
		line("  # - rescaling: {scale: 255}")
	}
	if len(m.Input) == 3 && m.Input[2] == 3 {
		line("  # Models pretrained on ImageNet usually expect normalized pixels. If so, uncomment the next line:")
		line("  # - normalization: {mean: [0.485, 0.456, 0.406], variance: [0.052441, 0.050176, 0.050625]}")
	}
	for _, l := range m.Layers {
		line("  - %s", layerText(l))
	}
	if last := m.lastLayer(); last != "" {
		line("# trainable_from: %s # train only the last layer: faster, and enough for a small dataset; try a learning rate of 0.003", jobtext.Text(last))
	}
	if len(m.Outputs) == 0 {
		line("loss: %s%s", m.Loss, escape.Lines(metricsFor(m.Loss, "\n")))
	} else {
		line("outputs:")
	}
	for _, o := range m.Outputs {
		line("  - {layer: %s, target: %s, loss: %s%s}", jobtext.Text(o.Layer), jobtext.Text(o.Name), o.Loss, metricsFor(o.Loss, ", "))
	}
	line("\nweights: {from: %s, skip_mismatch: true}", jobtext.Text(file))
	line("optimizer: {adam: {learning_rate: 0.0001}} # a low learning rate for fine-tuning")
	line("batch: {global: 32, microbatch: 8}\nepochs: 10\nvalidation: {split: 0.2}")
	return b.String()
}

// layerText formats a layer, including the one that a bidirectional layer wraps.
func layerText(l nn.LayerSpec) string {
	both, ok := l.(*nn.Bidirectional)
	if !ok {
		return jobtext.Layer(l)
	}
	wrapper := *both // it has a name, so its text has braces
	wrapper.Layer = nil
	return strings.Replace(jobtext.Layer(&wrapper), "{", "{layer: {"+jobtext.Layer(both.Layer)+"}, ", 1)
}

// lastLayer returns the name of the last layer with weights, or "" if it is the only one or the model has several outputs.
func (m *Imported) lastLayer() string {
	if len(m.Weights) == 0 || len(m.Outputs) > 0 {
		return ""
	}
	first, _, _ := strings.Cut(m.Weights[0].Name, "/")
	last, _, _ := strings.Cut(m.Weights[len(m.Weights)-1].Name, "/")
	if first == last {
		return ""
	}
	return last
}

func metricsFor(loss, between string) string {
	if nn.Regression(loss) {
		return ""
	}
	return between + "metrics: [accuracy]"
}

// table returns the data line for a model with several inputs or outputs.
func (m *Imported) table() string {
	inputs, fields, note := m.Inputs, "", "replace with your data: a table"
	if len(inputs) == 0 {
		inputs = []nn.Input{{Name: "photo", Shape: m.Input}}
	}
	var images []string
	for _, in := range inputs {
		switch color := map[int]string{1: "gray", 3: "rgb"}[in.Shape[len(in.Shape)-1]]; {
		case len(in.Shape) == 3 && color != "":
			images = append(images, jobtext.Text(in.Name))
			fields = fmt.Sprintf(", pictures: [%s], size: [%d, %d], color: %s", strings.Join(images, ", "), in.Shape[0], in.Shape[1], color)
		case len(in.Shape) == 1:
			note += fmt.Sprintf(" with %d features in addition to images", in.Shape[0])
		default:
			note += fmt.Sprintf("; input %s of shape %v can't come from a table, only from a Go program", in.Name, in.Shape)
		}
	}
	var targets []string
	for _, o := range m.Outputs {
		targets = append(targets, jobtext.Text(o.Name))
	}
	if len(targets) == 0 {
		targets = []string{"label"}
	}
	return fmt.Sprintf("data: {csv: {path: data.csv%s, targets: [%s]}} # %s", fields, strings.Join(targets, ", "), note)
}

// data returns the data line, a placeholder that the user must edit.
func (m *Imported) data() string {
	if len(m.Inputs) > 0 || len(m.Outputs) > 0 {
		return m.table()
	}
	if len(m.Input) == 3 && (m.Input[2] == 3 || m.Input[2] == 1) {
		color := map[int]string{1: "gray", 3: "rgb"}[m.Input[2]]
		return fmt.Sprintf("data: {image_folder: {path: photos, size: [%d, %d], color: %s}} # replace with your data: one folder per class", m.Input[0], m.Input[1], color)
	}
	scale := ""
	if m.pixels {
		scale = ", scale: 255"
	}
	return fmt.Sprintf("data: {npz: {path: data.npz%s}} # replace with your data: samples of shape %v", scale, m.Input)
}

// WriteWeights writes the weights as a safetensors file.
func (m *Imported) WriteWeights(w io.Writer) (int64, error) {
	return tensorfile.NewEncoder(m.Weights).WriteTo(w)
}
