package main

import (
	"io"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/train/report"
)

func TestAStalledReaderOfEventsMissesOnlyProgress(t *testing.T) {
	r, w := io.Pipe()
	q := lineQueue{out: NewMain(nil, w, io.Discard, nil).stdout}
	const epochs = 100
	for epoch := range epochs {
		for range 10 {
			q.add(report.Line{Progress: &report.Progress{}})
		}
		q.add(report.Line{EpochState: &report.EpochState{Epoch: epoch}})
	}
	q.add(report.Line{Result: &report.Result{}})
	q.add(report.Line{Event: &report.Event{Text: "too late"}})
	go func() {
		q.close()
		w.Close()
	}()
	text, err := io.ReadAll(r)
	count := func(kind string) int { return strings.Count(string(text), `{"`+kind+`"`) }
	if err != nil || count("epoch_state") != epochs || count("progress") > epochs+1 || count("event") > 0 {
		t.Errorf("got %v and\n%s", err, text)
	}
}
