package main

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/shell"
)

// interrupter collects output, and cancels a context when a text is written.
type interrupter struct {
	said   bytes.Buffer
	at     string
	cancel func()
}

func (w *interrupter) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(w.at)) {
		w.cancel()
	}
	return w.said.Write(b)
}

func TestInterruptedScoringSucceedsAndNamesItsCommand(t *testing.T) {
	s, dir := newSession(t), t.TempDir()
	rows := "x,label\n"
	for i := range 20 {
		rows += fmt.Sprintf("%d.5,%s\n", i*7%20, []string{"bad", "good"}[i%2])
	}
	jobFile := writeFile(t, dir, "job.yaml", fmt.Sprintf("data: {csv: {path: %q, target: label}}\nvalidation: {split: 0.5}\n"+
		"loss: sparse_categorical_crossentropy\nepochs: 1\nmodel: [%s", writeFile(t, dir, "data.csv", rows), classifierEnd))
	first := filepath.Join(dir, "first")
	s.run("train", jobFile, "--dir", first, "--http", "off")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stderr := &interrupter{at: "Ctrl-C skips", cancel: cancel}
	var stdout bytes.Buffer
	m := NewMain(strings.NewReader(""), &stdout, stderr, s.env)
	m.noCurves = true
	code := m.Run(ctx, []string{"train", jobFile, "--dir", filepath.Join(dir, "second"), "--fork", first, "--http", "off"})
	_, command, skipped := strings.Cut(stderr.said.String(), "To score it:\n  dlnode ")
	if code != codeDone || !skipped {
		t.Fatalf("exit code %d:\n%s", code, &stderr.said)
	}
	NewMain(nil, &stdout, stderr, s.env).Run(t.Context(), shell.Split(strings.TrimSpace(command)))
	if !strings.Contains(strings.Join(strings.Fields(stdout.String()), " "), "base model difference accuracy") {
		t.Errorf("dlnode %s prints:\n%s%s", command, &stdout, &stderr.said)
	}
}
