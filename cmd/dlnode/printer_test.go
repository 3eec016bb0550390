package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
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

func TestTrainingDoesNotWaitForTheReaderOfItsOutput(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "job.yaml")
	check(t, os.WriteFile(file, []byte(`name: unread
data: {synthetic: {samples: 64, features: 4, classes: 2}}
model: [dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 16, microbatch: 8}
epochs: 3
`), 0o666))
	reader, stream := io.Pipe()
	m := NewMain(nil, io.Discard, stream, nil)
	m.noCurves = true
	go func() {
		defer stream.Close()
		if code := m.Run(t.Context(), []string{"run", "--dir", dir, file}); code != codeDone {
			t.Errorf("exit code %d", code)
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for journal := []byte{}; !bytes.Contains(journal, []byte(`"t":"end"`)); {
		if !notify.Wait(ctx, nil, 10*time.Millisecond) {
			t.Fatalf("the run has not ended:\n%s", journal)
		}
		journal, _ = os.ReadFile(rundir.Dir(dir).Journal()) // it need not exist yet
	}
	if log, err := io.ReadAll(reader); err != nil || !strings.Contains(string(log), "msg=finished") {
		t.Errorf("the output lacks the result (%v):\n%s", err, log)
	}
}

func TestEveryMessageEscapesControlCharacters(t *testing.T) {
	t.Parallel()
	const text, want = "a\x1b[2J\u009b\u202e\r\tb", `a\x1b[2J\u009b\u202e\r` + "\tb\n"
	var got strings.Builder
	p := &printer{w: &got, meter: &progressMeter{}}
	p.lines(text)
	p.printf("%s\n", text)
	p.messagef("%s\n", text)
	if got.String() != strings.Repeat(want, 3) {
		t.Errorf("got %q, want %q three times", &got, want)
	}
}

func TestReadingIsShownAfterTwoSeconds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m := NewMain(nil, nil, &log, nil)
		read := func(name string, duration time.Duration) {
			m.meter.show(dataset.Progress{Doing: "reading", File: name, Total: 1})
			time.Sleep(duration)
			m.meter.show(dataset.Progress{Doing: "reading", File: name, Done: 1, Total: 1})
		}
		read("small.csv", 1900*time.Millisecond)
		read("large.csv", 20*time.Second)
		time.Sleep(time.Minute)
		want := regexp.MustCompile(`^reading large.csv: 2\S*s\nreading large.csv: 1[78]\S*s\n$`)
		if !want.MatchString(log.String()) {
			t.Errorf("got %q", &log)
		}
	})
}
