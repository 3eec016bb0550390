package tagged

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file handles the fields that annotation tools define besides texts and spans. Only these fields take effect
// without a setting in the job.

// A selection says whether a row of an export is a record.
type selection struct {
	Omitted string `json:",omitempty"` // why the row is not a record; "" if it is
	Task    string `json:",omitempty"` // the annotation tool's task ID; of the rows with the same ID and text, only one becomes a record
	Done    bool   `json:",omitempty"` // the row is somebody's annotation, even an empty annotation
}

// An export reads the fields that a tool has written for the rows of a table of spans.
type export struct {
	*columns
	uses     *schema.Usage
	rejected int // the number of rejected spans

	// The indices of columns, or -1.
	task       int // doccano and Label Studio
	annotation int // Label Studio's JSON-MIN and CSV
	answer     int // Prodigy
}

// bookkeeping matches the fields of rows and spans that say how they were made.
var bookkeeping = regexp.MustCompile(`(?i)^(_.*|annotator|user|agreement|token_(start|end)|rank|priority|pattern)$`)

var spanKeys = []string{"start", "start_offset", "end", "end_offset", "label", "labels", "type", "entity", "tag", "text"}

func newExport(c *columns, uses *schema.Usage) *export {
	for _, name := range c.Columns() {
		if bookkeeping.MatchString(name) {
			uses.NotRating(name)
		}
	}
	at := func(name string) int { return slices.Index(c.Columns(), name) }
	return &export{columns: c, uses: uses, task: at("id"), annotation: at("annotation_id"), answer: at("answer")}
}

// obey applies the tool's fields to a row. It returns whether the row is a record, and its spans without the rejected
// spans.
func (e *export) obey(fields [][]byte, spans any) (s selection, _ any) {
	value := func(column int) string {
		if column < 0 {
			return ""
		}
		return scalar(decode(fields[column]))
	}
	s.Task, s.Done = value(e.task), value(e.annotation) != ""
	switch answer := value(e.answer); {
	case e.annotation >= 0 && !s.Done:
		s.Omitted = "tasks without an annotation"
	case rejects(answer):
		s.Omitted = "rows whose answer is " + answer
		fallthrough
	case answer == "accept":
		e.uses.Assign("verdict", "answer")
	}
	list, isList := spans.([]any)
	if !isList || s.Omitted != "" {
		return s, spans
	}
	accepted := slices.DeleteFunc(slices.Clone(list), func(span any) bool {
		object, _ := span.(map[string]any)
		return rejects(scalar(object["answer"]))
	})
	e.rejected += len(list) - len(accepted)
	return s, accepted
}

func rejects(answer string) bool { return answer == "reject" || answer == "ignore" }

// observe passes a row to the schema.Usage.
func (e *export) observe(fields [][]byte) {
	header := e.Columns()
	data, isTask := decode(fields[e.text]).(map[string]any)
	if isTask { // all fields outside of its data are Label Studio's own
		text := textOfTask(data)
		e.uses.Enter(header[e.text], func(key string) bool { return data[key] == text })
		e.uses.Observe(header[e.text:e.text+1], fields[e.text:])
		return
	}
	e.uses.Enter(header[e.tags], func(key string) bool {
		if bookkeeping.MatchString(key) {
			e.uses.NotRating(header[e.tags] + "." + key)
		}
		return slices.Contains(spanKeys, key) || key == "answer" && !e.census.literal
	})
	e.uses.Observe(header, fields)
}

// selectTexts is the Select of the conversion. Of the rows of a task, it keeps the first annotation, or else the first row.
func selectTexts(ctx context.Context, r *source.Records, rows []int) error {
	type task struct{ id, text string }
	type choice struct {
		row  int
		done bool
	}
	const repeated = "further rows for the text of an annotation task"
	chosen, column := map[task]choice{}, slices.Index(r.Header, recordKey)
	return r.Each(ctx, rows, func(row int, fields [][]byte) error {
		var one record
		if err := json.Unmarshal(fields[column], &one); err != nil {
			return err
		}
		key, own := task{one.Task, one.Text.Text}, choice{row, one.Invalid == "" && (one.Done || one.Entities != nil)}
		switch first, seen := chosen[key]; {
		case one.Omitted != "":
			r.Omit(row, one.Omitted)
		case one.Task == "":
		case !seen:
			chosen[key] = own
		case own.done && !first.done:
			r.Omit(first.row, repeated)
			chosen[key] = own
		case one.Invalid == "" || first.done: // an invalid annotation is reported unless a valid annotation replaces it
			r.Omit(row, repeated)
		}
		return nil
	})
}
