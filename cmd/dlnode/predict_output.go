package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/dlnode/dlnode/infer"
)

// prediction is the printed form of an infer.Prediction.
type prediction struct {
	File   string `json:"file"`
	Sample int    `json:"sample"` // index in the file, from 0
	answer
	Outputs map[string]answer `json:"outputs,omitempty"` // by layer, if the model has several; Output then concatenates them
	order   []string          // of the keys of Outputs
}

// answer is the printed form of an infer.Output.
type answer struct {
	Class       *int     `json:"class,omitempty"` // the most probable; absent unless the model is a classifier
	Name        string   `json:"name,omitempty"`  // of the class
	Probability *real    `json:"probability,omitempty"`
	Top         []choice `json:"top,omitempty"`   // the most probable classes, if --top-k is above 1
	Steps       []choice `json:"steps,omitempty"` // the most probable class of each time step, if the model labels sequences
	Output      []real   `json:"output"`          // of the model
}

// choice is a class with its probability for a sample.
type choice struct {
	Class       int    `json:"class"`
	Name        string `json:"name,omitempty"`
	Probability real   `json:"probability"`
}

// String returns the name of the class, or its id if it has none.
func (c choice) String() string { return infer.Class{ID: c.Class, Name: c.Name}.String() }

func choiceOf(class int, probability float32, names []string) choice {
	c := choice{Class: class, Probability: real(probability)}
	if class < len(names) {
		c.Name = names[class]
	}
	return c
}

// real is a float32 that can be NaN or infinite in JSON.
type real float32

// MarshalJSON writes a number in its shortest form, or "NaN", "+Inf", "-Inf".
func (r real) MarshalJSON() ([]byte, error) {
	if f := float64(r); math.IsNaN(f) || math.IsInf(f, 0) {
		return strconv.AppendQuote(nil, r.String()), nil
	}
	return json.Marshal(float32(r))
}

// String formats a number in its shortest form.
func (r real) String() string { return strconv.FormatFloat(float64(r), 'g', -1, 32) }

func predictionOf(p infer.Prediction) prediction {
	line := prediction{File: p.File, Sample: p.Index, answer: answerOf(p.Output), Outputs: map[string]answer{}}
	for _, o := range p.Outputs {
		line.order = append(line.order, o.Layer)
		line.Outputs[o.Layer] = answerOf(o)
	}
	return line
}

func answerOf(o infer.Output) answer {
	a := answer{Output: make([]real, len(o.Values))}
	for i, v := range o.Values {
		a.Output[i] = real(v)
	}
	for _, c := range o.Steps {
		a.Steps = append(a.Steps, choice{c.ID, c.Name, real(c.Probability)})
	}
	for _, c := range o.Classes {
		a.Top = append(a.Top, choice{c.ID, c.Name, real(c.Probability)})
	}
	if len(a.Top) > 0 {
		first := a.Top[0]
		a.Class, a.Name, a.Probability = &first.Class, first.Name, &first.Probability
	}
	if len(a.Top) == 1 {
		a.Top = nil // the same as Class, Name and Probability
	}
	return a
}

// String formats the classes with their probabilities, or else the output values.
func (a answer) String() string {
	if a.Steps != nil {
		return classes(a.Steps)
	}
	if a.Class == nil {
		return reals(a.Output)
	}
	top := a.Top
	if top == nil {
		top = []choice{{*a.Class, a.Name, *a.Probability}}
	}
	return choices(top)
}

func choices(all []choice) string {
	var list []string
	for _, c := range all {
		list = append(list, fmt.Sprintf("%v %.4f", c, c.Probability))
	}
	return strings.Join(list, ", ")
}

// classes formats the class of each time step, separated by spaces.
func classes(steps []choice) string {
	words := make([]string, len(steps))
	for i, c := range steps {
		words[i] = c.String()
	}
	return strings.Join(words, " ")
}

// predictionWriter writes predictions in one format.
type predictionWriter interface {
	write(prediction) error
	flush() error
}

type jsonWriter struct{ enc *json.Encoder }

func newJSONWriter(w io.Writer) predictionWriter { return jsonWriter{json.NewEncoder(w)} }

func (w jsonWriter) write(p prediction) error { return w.enc.Encode(p) }
func (w jsonWriter) flush() error             { return nil }

// tableWriter writes the header with the first prediction, since its columns depend on the model.
type tableWriter struct {
	w       *tabwriter.Writer
	started bool
}

func newTableWriter(w io.Writer) predictionWriter {
	return &tableWriter{w: tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)}
}

func (w *tableWriter) write(p prediction) error {
	head, line := "FILE\tSAMPLE\tOUTPUT", fmt.Sprintf("%s\t%d\t%s", p.File, p.Sample, reals(p.Output))
	if p.Steps != nil {
		head, line = "FILE\tSAMPLE\tCLASSES", fmt.Sprintf("%s\t%d\t%s", p.File, p.Sample, classes(p.Steps))
	}
	if p.Class != nil {
		head = "FILE\tSAMPLE\tCLASS\tPROBABILITY"
		line = fmt.Sprintf("%s\t%d\t%v\t%.4f", p.File, p.Sample, choice{Class: *p.Class, Name: p.Name}, *p.Probability)
	}
	if len(p.Top) > 1 {
		head += "\tNEXT"
		line += "\t" + choices(p.Top[1:])
	}
	if len(p.order) > 0 {
		head, line = "FILE\tSAMPLE", fmt.Sprintf("%s\t%d", p.File, p.Sample)
		for _, name := range p.order {
			head += "\t" + strings.ToUpper(name)
			line += "\t" + p.Outputs[name].String()
		}
	}
	if !w.started {
		w.started = true
		line = head + "\n" + line
	}
	_, err := fmt.Fprintln(w.w, line)
	return err
}

func (w *tableWriter) flush() error { return w.w.Flush() }

func reals(all []real) string {
	words := make([]string, len(all))
	for i, r := range all {
		words[i] = r.String()
	}
	return strings.Join(words, " ")
}
