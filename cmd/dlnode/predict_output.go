package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/format/cell"
)

// prediction is the printed form of an infer.Prediction.
type prediction struct {
	File    string            `json:"file"`
	Sample  int               `json:"sample"`            // index in the file, from 0
	Line    int               `json:"line,omitempty"`    // in the file, from 1
	Columns map[string]string `json:"columns,omitempty"` // the fields that --keep selects
	answer
	Outputs map[string]answer `json:"outputs,omitempty"` // by layer, if the model has several; Output then concatenates them

	Text   *string            `json:"text,omitempty"` // a language model's answer to a prompt; Output is then empty
	Reason infer.FinishReason `json:"finish_reason,omitempty"`

	Error string `json:"error,omitempty"` // why a sample is invalid; Output is then null
}

// hasResult reports whether a prediction is that of a valid sample.
func hasResult(p *infer.Prediction) bool {
	return p.Values != nil || p.Entities != nil || p.Completion != nil
}

// answer is the printed form of an infer.Output.
type answer struct {
	// A classifier has the predicted class with its name, and with --top-k above 1 the most probable classes.
	Class       *int          `json:"class,omitempty"`
	Name        string        `json:"name,omitempty"`
	Probability *cell.Real    `json:"probability,omitempty"`
	Top         []cell.Choice `json:"top,omitempty"`

	Steps    []cell.Choice `json:"steps,omitempty"`   // the most probable class of each time step of a sequence
	Labels   []cell.Choice `json:"labels,omitzero"`   // those above the threshold, for a multi-label classifier
	Entities []entity      `json:"entities,omitzero"` // those in a text; Output is then empty

	Output  []outputValue          `json:"output"`            // of the model
	Targets map[string]outputValue `json:"targets,omitempty"` // Output by name, if there are several targets or labels
}

// outputValue is the printed form of one of the values of an infer.Output.
type outputValue struct {
	value     float64
	isFloat64 bool // otherwise, it is printed with the digits of a float32
}

func outputValuesOf(o infer.Output) []outputValue {
	all := make([]outputValue, len(o.Values))
	for i, v := range o.Values {
		all[i] = outputValue{value: float64(v)}
	}
	for i, v := range o.Values64 {
		all[i] = outputValue{value: v, isFloat64: true}
	}
	return all
}

func (v outputValue) MarshalJSON() ([]byte, error) {
	if v.isFloat64 {
		return cell.Double(v.value).MarshalJSON()
	}
	return cell.Real(v.value).MarshalJSON()
}

func (v outputValue) String() string {
	if v.isFloat64 {
		return cell.Double(v.value).String()
	}
	return cell.Real(v.value).String()
}

// entity is the printed form of an infer.Entity.
type entity struct {
	Type        string    `json:"type"`
	Text        string    `json:"text"`
	Start       int       `json:"start"`
	End         int       `json:"end"`
	Probability cell.Real `json:"probability"`
}

func entitiesOf(found []infer.Entity) []entity {
	if found == nil {
		return nil
	}
	all := make([]entity, len(found))
	for i, e := range found {
		all[i] = entity{e.Type, e.Text, e.Start, e.End, cell.Real(e.Probability)}
	}
	return all
}

// predictionOf converts a prediction. keep names its kept fields.
func predictionOf(p *infer.Prediction, keep []string) prediction {
	line := prediction{File: p.File, Sample: p.Index, Line: p.Line, answer: answerOf(p.Output)}
	line.Columns = byName(keep, p.Kept)
	if c := p.Completion; c != nil {
		line.Text, line.Reason = &c.Text, c.Reason
	}
	if p.Err != nil {
		line.Output, line.Error = nil, p.Err.Error()
	}
	if p.Outputs != nil {
		line.Outputs, line.Output = map[string]answer{}, line.Output[:0]
	}
	for _, o := range p.Outputs {
		a := answerOf(o)
		line.Outputs[o.Layer], line.Output = a, append(line.Output, a.Output...)
	}
	return line
}

// byName maps each name to the value at its index. It returns nil if there are no names or no values.
func byName[T any](names []string, values []T) map[string]T {
	if len(names) == 0 || values == nil {
		return nil
	}
	all := make(map[string]T, len(names))
	for i, name := range names {
		all[name] = values[i]
	}
	return all
}

func choicesOf(classes []infer.Class) []cell.Choice {
	if classes == nil {
		return nil
	}
	all := make([]cell.Choice, len(classes))
	for i, c := range classes {
		all[i] = cell.Choice{Class: c.ID, Name: c.Name, Probability: cell.Real(c.Probability)}
	}
	return all
}

func answerOf(o infer.Output) answer {
	a := answer{
		Output: outputValuesOf(o), Top: choicesOf(o.Classes), Steps: choicesOf(o.Steps), Labels: choicesOf(o.Labels),
	}
	a.Entities = entitiesOf(o.Entities)
	if len(o.Names) > 1 {
		a.Targets = byName(o.Names, a.Output)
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

// predictionWriter writes predictions in one format. It also receives those without a result.
type predictionWriter interface {
	write(*infer.Prediction) error
	flush(last bool) error
}

type jsonWriter struct {
	out     *bufio.Writer
	keep    []string
	invalid bool // invalid samples are written too
}

func newJSONWriter(w io.Writer, keep []string, invalid bool) jsonWriter {
	return jsonWriter{bufio.NewWriter(w), keep, invalid}
}

func (w jsonWriter) write(p *infer.Prediction) error {
	if !hasResult(p) && !w.invalid {
		return nil
	}
	return json.NewEncoder(w.out).Encode(predictionOf(p, w.keep))
}

func (w jsonWriter) flush(bool) error { return w.out.Flush() }

// tableWriter writes the header with the first prediction, since its columns depend on the model.
type tableWriter struct {
	out     *bufio.Writer
	w       *tabwriter.Writer // writes to out
	keep    []string
	started bool

	head, line []string // the cells of the header and of the current line
}

func newTableWriter(w io.Writer, keep []string) *tableWriter {
	out := bufio.NewWriter(w)
	return &tableWriter{out: out, w: tabwriter.NewWriter(out, 0, 8, 2, ' ', 0), keep: keep}
}

func (w *tableWriter) write(p *infer.Prediction) error {
	if !hasResult(p) {
		return nil
	}
	w.head = append(append(w.head[:0], "file", "sample"), w.keep...)
	w.line = append(append(w.line[:0], p.File, strconv.Itoa(p.Index)), p.Kept...)
	w.addResults(p)
	text := tableLine(w.line)
	if !w.started {
		w.started = true
		text = strings.ToUpper(tableLine(w.head)) + text
	}
	_, err := io.WriteString(w.w, text)
	return err
}

func (w *tableWriter) addResults(p *infer.Prediction) {
	add := func(name, cell string) { w.head, w.line = append(w.head, name), append(w.line, cell) }
	switch {
	case p.Completion != nil:
		add("text", p.Completion.Text)
	case p.Outputs != nil:
		for _, o := range p.Outputs {
			add(o.Layer, describeOutput(o))
		}
	case p.Entities != nil:
		add("entities", p.AppendCells(nil)[0].Text)
	case p.Steps != nil:
		add("classes", describeOutput(p.Output))
	case p.Classes != nil:
		add("class", p.Classes[0].String())
		add("probability", strconv.FormatFloat(float64(p.Classes[0].Probability), 'f', 4, 32))
		if len(p.Classes) > 1 {
			add("next", withProbabilities(p.Classes[1:]))
		}
	case p.Labels != nil && p.Names != nil:
		add("labels", withProbabilities(p.Labels))
	case len(p.Names) > 1:
		for i, v := range outputValuesOf(p.Output) {
			add(p.Names[i], v.String())
		}
	default:
		add("output", describeOutput(p.Output))
	}
}

func (w *tableWriter) flush(bool) error { return cmp.Or(w.w.Flush(), w.out.Flush()) }

// tableLine joins cells. It replaces their control characters, such as tabs and line breaks, with spaces.
func tableLine(cells []string) string {
	for i, c := range cells {
		if strings.ContainsFunc(c, unicode.IsControl) {
			cells[i] = strings.Join(strings.FieldsFunc(c, unicode.IsControl), " ")
		}
	}
	return strings.Join(cells, "\t") + "\n"
}

// describeOutput formats the classes with their probabilities, or else the output values.
func describeOutput(o infer.Output) string {
	switch {
	case o.Steps != nil:
		return joinFunc(o.Steps, " ", infer.Class.String)
	case o.Classes != nil:
		return withProbabilities(o.Classes)
	}
	return joinFunc(outputValuesOf(o), " ", outputValue.String)
}

func withProbabilities(all []infer.Class) string {
	return joinFunc(all, ", ", func(c infer.Class) string { return fmt.Sprintf("%v %.4f", c, c.Probability) })
}

func joinFunc[T any](all []T, sep string, format func(T) string) string {
	words := make([]string, len(all))
	for i, v := range all {
		words[i] = format(v)
	}
	return strings.Join(words, sep)
}
