package main

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

// fullDisk fails its first write.
type fullDisk struct{ writes int }

func (d *fullDisk) Write(b []byte) (int, error) {
	if d.writes++; d.writes == 1 {
		return 0, errors.New("no space left")
	}
	return len(b), nil
}

func TestAFailedWriteFailsTheCommand(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	disk := &fullDisk{}
	m := NewMain(nil, disk, &stderr, nil)
	if code := m.Run(t.Context(), []string{"init", "--list"}); code != codeFailed || stderr.String() != "dlnode: no space left\n" {
		t.Errorf("exit code %d, error %q", code, &stderr)
	}
	before := disk.writes
	if m.stdout.jsonLine(1); disk.writes != before {
		t.Error("a line of JSON follows a gap")
	}
}

func TestOutputEndsALineOfProgress(t *testing.T) {
	t.Parallel()
	var screen strings.Builder
	m := NewMain(nil, &screen, &screen, nil)
	m.stderr.terminal = os.Stderr // only marks it as interactive
	m.meter.show(dataset.Progress{Doing: "fetching", File: "f", Done: 999, Total: 2e6})
	m.stdout.lines("a", "b")
	if want := "\r\x1b[Kdownloading f: 999 B of 2.0 MB\na\nb\n"; screen.String() != want {
		t.Errorf("got %q, want %q", &screen, want)
	}
}

func TestAPanicInAnOptionalChartIsOnlyReported(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	NewMain(nil, nil, &stderr, nil).drawOptional("the chart", func() error { panic("no axis") })
	if got := stderr.String(); !strings.HasPrefix(got, "dlnode: the chart could not be drawn: internal error: no axis\n") || !strings.Contains(got, t.Name()) {
		t.Errorf("want the panic and its stack, got:\n%s", got)
	}
}
