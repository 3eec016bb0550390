package infer

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Cell is a result in the row that a table has for a prediction: a text or a number.
type Cell struct {
	Text   string
	Number float32
	IsText bool

	Number64  float64 // the Number with more digits, if IsFloat64
	IsFloat64 bool    // whether the cell is one of [Output.Values64]

	kind, layer, name string // the words of its column's name
	classes           int    // for a predicted class, the number of probabilities that follow
}

// Column returns the name of the cell's column, such as predicted_class or probability_fraud.
func (c Cell) Column() string {
	words := []string{c.kind, c.layer, c.name}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return word == "" }), "_")
}

// AppendCells appends the results of p, as dlnode predict writes them to CSV and Parquet files. It appends nothing for
// a prediction without a result.
func (p *Prediction) AppendCells(cells []Cell) []Cell {
	if c := p.Completion; c != nil {
		reason := Cell{Text: string(c.Reason), IsText: true, name: "finish_reason"}
		return append(cells, p.textCell("text", c.Text), reason)
	}
	if p.Outputs == nil {
		return p.appendCells(cells)
	}
	for i := range p.Outputs {
		cells = p.Outputs[i].appendCells(cells)
	}
	return cells
}

func (o *Output) appendCells(cells []Cell) []Cell {
	switch {
	case o.Entities != nil:
		return append(cells, o.textCell("entities", join(o.Entities, "; ", describeEntity)))
	case o.Steps != nil:
		return append(cells, o.textCell("classes", join(o.Steps, " ", Class.String)))
	case o.Classes != nil:
		class := o.textCell("class", o.Classes[0].String())
		class.classes = len(o.Classes)
		return o.appendClasses(append(cells, class))
	case o.Labels != nil:
		return o.appendValues(append(cells, o.textCell("labels", join(o.Labels, ";", Class.String))), "probability")
	}
	return o.appendValues(cells, "predicted")
}

func (o *Output) textCell(name, text string) Cell {
	return Cell{Text: text, IsText: true, kind: "predicted", name: cmp.Or(o.Layer, name)}
}

// appendClasses appends the probabilities in the order of their classes' IDs.
func (o *Output) appendClasses(cells []Cell) []Cell {
	classes, byID := o.Classes, func(a, b Class) int { return a.ID - b.ID }
	if !slices.IsSortedFunc(classes, byID) {
		classes = append(make([]Class, 0, 16), classes...) // so many stay on the stack
		slices.SortFunc(classes, byID)
	}
	for _, c := range classes {
		cells = append(cells, Cell{Number: c.Probability, kind: "probability", layer: o.Layer, name: c.String()})
	}
	return cells
}

func (o *Output) appendValues(cells []Cell, kind string) []Cell {
	for i, v := range o.Values {
		c := Cell{Number: v, kind: kind, layer: o.Layer}
		if o.Values64 != nil {
			c.Number64, c.IsFloat64 = o.Values64[i], true
		}
		if o.Names != nil {
			c.name = o.Names[i]
		} else if o.Layer == "" || len(o.Values) > 1 {
			c.name = strconv.Itoa(i)
		}
		cells = append(cells, c)
	}
	return cells
}

func describeEntity(e Entity) string {
	return fmt.Sprintf("%s (%s, %d-%d)", e.Text, e.Type, e.Start, e.End)
}

func join[T any](all []T, separator string, format func(T) string) string {
	words := make([]string, len(all))
	for i, v := range all {
		words[i] = format(v)
	}
	return strings.Join(words, separator)
}
