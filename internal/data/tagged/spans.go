package tagged

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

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
		start, noStart := strconv.Atoi(scalar(parts[0]))
		end, noEnd := strconv.Atoi(scalar(parts[1]))
		types := listOf(parts[2], unicode.IsControl)
		if noStart == nil && noEnd == nil && len(types) == 1 && strings.ContainsFunc(types[0], unicode.IsLetter) {
			return annotation{Span{start, end, types[0]}, scalar(object["text"])}, nil
		}
	}
	return annotation{}, fmt.Errorf("%s is not a span (want a start, an end and the name of one type)", diag.Short(fmt.Sprint(parts)))
}

// withSpans returns the text in a value, with the entities in another. Offsets count code points. If the file quotes the spans, they may
// also count UTF-16 units, as JavaScript does.
func withSpans(text, spans any) (t Text, err error) {
	t.Text, _ = text.(string)
	if data, isTask := text.(map[string]any); isTask {
		if list, _ := spans.([]any); len(list) == 0 {
			return t, errUnlabeled
		}
		t.Text = textOfTask(data)
	}
	all, err := spansIn(spans)
	if err != nil {
		return t, err
	}
	t.Entities, err = locate(t.Text, all, func(rune) int { return 1 })
	if err != nil && all[0].quote != "" {
		if entities, again := locate(t.Text, all, utf16.RuneLen); again == nil {
			t.Entities, err = entities, nil
		}
	}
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

// locate converts annotations, in whose offsets each character has some units, to sorted and distinct spans of bytes.
func locate(text string, all []annotation, units func(rune) int) (spans []Span, err error) {
	var offsets []int
	for i, r := range text {
		for range units(r) {
			offsets = append(offsets, i)
		}
	}
	offsets = append(offsets, len(text))
	bare := func(s string) []string { return strings.Fields(strings.ReplaceAll(s, `\n`, " ")) } // Label Studio escapes line breaks in a quote
	for _, a := range all {
		if a.Start < 0 || a.Start >= a.End || a.End >= len(offsets) {
			return nil, fmt.Errorf("the span from %d to %d is not a part of the text, which has %d characters", a.Start, a.End, len(offsets)-1)
		}
		s := Span{offsets[a.Start], offsets[a.End], a.Type}
		if found := text[s.Start:s.End]; a.quote != "" && !slices.Equal(bare(found), bare(a.quote)) {
			return nil, fmt.Errorf("the span from %d to %d should be %q, but the text has %q there", a.Start, a.End, diag.Short(a.quote), diag.Short(found))
		}
		spans = append(spans, s)
	}
	slices.SortStableFunc(spans, func(a, b Span) int { return a.Start - b.Start })
	return slices.Compact(spans), nil
}
