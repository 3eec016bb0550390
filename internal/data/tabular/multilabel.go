package tabular

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// MultiLabel reports whether c is a target whose fields hold any number of the labels in Names.
func MultiLabel(c *Column) bool { return c.Read != nil && c.Read.Separator != "" }

// SplitLabels returns the non-empty labels in a field, which is a JSON array or has a separator between its labels.
func SplitLabels(field []byte, separator string) (labels [][]byte, err error) {
	field = column.Trim(field)
	var items []json.RawMessage
	var parts [][]byte
	switch {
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
	return s, r.Each(ctx, source.InFileOrder(slices.Concat(r.Train, r.Test)), func(row int, fields [][]byte) error {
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
