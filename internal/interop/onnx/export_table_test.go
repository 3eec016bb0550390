package onnx

import (
	"reflect"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
)

// The module bench runs the manual's program on this metadata, with ONNX Runtime.

func TestTheMetadataSaysHowEachColumnIsRead(t *testing.T) {
	t.Parallel()
	props := map[string]string{}
	describeTable(props, &dataset.Columns{Columns: []dataset.Column{
		{Name: "device", Names: []string{"Phone", "tv"}, Read: &column.Reading{NA: column.Marks{"other"}}},
		{Name: "time", Read: &column.Reading{Date: "weekday", Zone: "Asia/Tokyo"}},
	}})
	const want = `[{"name":"device","names":["Phone","tv"],"type":"category","na":["other"],` +
		`"folded":{"phone":0,"tv":1}},` +
		`{"name":"time","is":"the weekday of the date","type":"date","marks":true,` +
		`"part":"weekday","zone":"Asia/Tokyo"}]`
	if got := props["columns"]; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for field := range reflect.TypeFor[columnInfo]().Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); columnRules[key] == "" {
			t.Errorf("no rule explains %s", key)
		}
	}
}
