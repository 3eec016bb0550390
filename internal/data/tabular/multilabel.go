package tabular

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// MultiLabel reports whether c is a target whose fields hold any number of the labels in Names.
func MultiLabel(c *Column) bool { return c.Read != nil && c.Read.Separator != "" }

// MultiHot takes the place of the separator for fields such as [1, 0, 1], which have 1 or 0 for each label. The labels are named by
// their positions.
const MultiHot = "multi_hot"

// ParseMultiHot returns the elements of a vector such as [1, 0, 1] or [1. 0. 1.].
func ParseMultiHot(field []byte) (vector []float32, err error) {
	for item := range bytes.FieldsFuncSeq(column.Trim(field), func(r rune) bool { return r == '[' || r == ']' || r == ',' || r <= ' ' }) {
		v, err := strconv.ParseFloat(string(item), 32)
		if err != nil || v != 0 && v != 1 {
			return nil, fmt.Errorf("%q is not a multi-hot vector, such as [1, 0, 1]", column.Short(field))
		}
		vector = append(vector, float32(v))
	}
	return vector, nil
}

// SplitLabels returns the non-empty labels in a field, which is a JSON array or has a separator between its labels. For [MultiHot], it
// returns the names of all positions.
func SplitLabels(field []byte, separator string) (labels [][]byte, err error) {
	field = column.Trim(field)
	var items []json.RawMessage
	var parts [][]byte
	switch {
	case separator == MultiHot:
		vector, err := ParseMultiHot(field)
		for i := range vector {
			labels = append(labels, strconv.AppendInt(nil, int64(i), 10))
		}
		return labels, err
	case bytes.HasPrefix(field, []byte("['")):
		return nil, fmt.Errorf("%q is a Python list (write a JSON array, or join the labels with %q)", column.Short(field), separator)
	case bytes.HasPrefix(field, []byte("[")) && json.Unmarshal(field, &items) == nil:
		for _, item := range items {
			var name string
			if json.Unmarshal(item, &name) == nil { // any other value is its own name
				item = []byte(name)
			}
			parts = append(parts, item)
		}
	default:
		parts = bytes.Split(field, []byte(separator))
	}
	for _, part := range parts {
		if label := column.Trim(part); len(label) > 0 {
			labels = append(labels, label)
		}
	}
	return labels, nil
}

// surveyLabels collects the distinct labels of a multi-label column. It includes the test rows, since a rare label often occurs
// only there.
func (r *Fitted) surveyLabels(ctx context.Context, at int) (*column.Survey, error) {
	s := &column.Survey{Exact: true, Limit: match.MaxClasses}
	rows := source.InFileOrder(slices.Concat(r.Train, r.Test))
	return s, r.EachOf(ctx, rows, []int{at}, func(row int, fields [][]byte) error {
		labels, err := SplitLabels(fields[at], r.MultiLabel)
		if err != nil {
			return r.Errorf(row, "column %s: %w", r.Header[at], err)
		}
		for _, label := range labels {
			s.Add(row, label)
		}
		return nil
	})
}

// encodeLabels fills y with 1 for each label in a field, and 0 for the others.
func (l *labelColumn) encodeLabels(field []byte, y []float32) error {
	if l.separator == MultiHot {
		vector, err := ParseMultiHot(field)
		copy(y, vector)
		if err == nil && l.classes != nil && len(vector) != len(l.classes) {
			return fmt.Errorf("the multi-hot vector has %d elements, but there are %d labels", len(vector), len(l.classes))
		}
		return err
	}
	labels, err := SplitLabels(field, l.separator)
	if err != nil {
		return err
	}
	clear(y)
	for _, label := range labels {
		class, err := l.find(label)
		if err != nil {
			return err
		}
		y[class] = 1
	}
	return nil
}
