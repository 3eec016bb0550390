package main

import (
	"strings"
	"testing"
)

func TestAPanicInAnOptionalChartIsOnlyReported(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	m := NewMain(nil, nil, &stderr, nil)
	m.drawOptional("the chart", func() error { panic("no axis") })
	if got := stderr.String(); !strings.HasPrefix(got, "dlnode: the chart could not be drawn: internal error: no axis\n") || !strings.Contains(got, t.Name()) {
		t.Errorf("want the panic and its stack, got:\n%s", got)
	}
}
