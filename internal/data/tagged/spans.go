package tagged

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// An annotation is a span of characters, as a file has it.
type annotation struct {
	Span
	quote string // its text; "" if the file does not repeat it
}

// spansIn returns the annotations in a value of one of these forms:
//
//	[[0, 5, "PER"]]                                                        doccano; spaCy, also under "entities"
//	[{"start_offset": 0, "end_offset": 5, "label": "PER"}]                 doccano with relations
//	[{"start": 0, "end": 5, "text": "Alice", "labels": ["PER"]}]           Label Studio's JSON-MIN and CSV
//	[{"result": [{"value": {"start": 0, "end": 5, "labels": ["PER"]}}]}]   Label Studio's JSON
//
// Of several people's results, it takes the first that was not skipped.
func spansIn(value any) (all []annotation, err error) {
	if object, ok := value.(map[string]any); ok && object["entities"] != nil {
		value = object["entities"]
	}
	list, isList := value.([]any)
	if !isList && scalar(value) != "" {
		return nil, fmt.Errorf("%q is not a list of spans", diag.Short(scalar(value)))
	}
	for i, element := range list {
		object, _ := element.(map[string]any)
		inner, _ := object["value"].(map[string]any)
		switch {
		case object["was_cancelled"] == true && i == len(list)-1:
			return nil, errUnlabeled
		case object["was_cancelled"] == true:
			continue
		case object["result"] != nil:
			return spansIn(object["result"])
		case inner["labels"] != nil:
			element = inner
		case inner != nil || object["type"] == "relation": // another part of the form
			continue
		}
		a, err := annotationOf(element)
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}

var errUnlabeled = errors.New("the task was skipped, or is not annotated yet")

func annotationOf(value any) (annotation, error) {
	parts, _ := value.([]any)
	object, _ := value.(map[string]any)
	if object != nil {
		parts = []any{member(object, "start", "start_offset"), member(object, "end", "end_offset"), member(object, "label", "labels", "type", "entity", "tag")}
	}
	if len(parts) >= 3 {
		start, startErr := strconv.Atoi(scalar(parts[0]))
		end, endErr := strconv.Atoi(scalar(parts[1]))
		types := listOf(parts[2], unicode.IsControl)
		if startErr == nil && endErr == nil && len(types) == 1 && strings.ContainsFunc(types[0], unicode.IsLetter) {
			return annotation{Span{start, end, types[0]}, scalar(object["text"])}, nil
		}
	}
	return annotation{}, fmt.Errorf("%s is not a span (want a start, an end and the name of one type)", diag.Short(fmt.Sprint(parts)))
}

// An annotatedText is a text with its spans, whose offsets are not interpreted yet.
type annotatedText struct {
	text  string
	spans []annotation
}

// withSpans combines the JSON values of a text and of its spans.
func withSpans(text, spans any) (t annotatedText, err error) {
	t.text, _ = text.(string)
	if data, isTask := text.(map[string]any); isTask {
		if list, _ := spans.([]any); len(list) == 0 {
			return t, errUnlabeled
		}
		t.text = textOfTask(data)
	}
	t.spans, err = spansIn(spans)
	return t, err
}

// textOfTask returns the text in the data of a task of Label Studio: the string with a usual key, or else the longest.
func textOfTask(data map[string]any) (text string) {
	if usual, ok := member(data, textColumns...).(string); ok {
		return usual
	}
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if s, _ := data[key].(string); len(s) > len(text) {
			text = s
		}
	}
	return text
}
