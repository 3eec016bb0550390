package main

import (
	"os/exec"
	"strings"
	"testing"
)

func scripted(t *testing.T, script string) *side {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs python3")
	}
	return &side{name: "peer", python: python, script: "import json, os, signal, sys\n" + script}
}

func TestAProcessTrainsOneWindowAtATimeOnItsCPUs(t *testing.T) {
	p, err := scripted(t, `
for _ in range(3):
    signal.raise_signal(signal.SIGSTOP)
print(json.dumps(dict(rates=[1, 2, 3], busy=len(os.sched_getaffinity(0)))))`).start(turn{Threads: 1, Windows: 3, Pauses: true})
	if err != nil {
		t.Fatal(err)
	}
	defer p.kill()
	for window := range 3 {
		if p.ended {
			t.Fatalf("the process has ended before window %d", window)
		}
		if err := p.window(); err != nil {
			t.Fatal(err)
		}
	}
	if !p.ended {
		t.Fatal("the process has not ended after its last window")
	}
	if r, err := p.report(); err != nil || r.Busy != 1 {
		t.Errorf("got %+v, %v; want one CPU", r, err)
	}
}

func TestAProcessThatFailsBetweenWindowsIsReported(t *testing.T) {
	p, err := scripted(t, "signal.raise_signal(signal.SIGSTOP)\nraise MemoryError('full')").start(turn{Threads: 1, Windows: 3, Pauses: true})
	if err != nil {
		t.Fatal(err)
	}
	defer p.kill()
	for range 3 {
		if err := p.window(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.report(); err == nil || !strings.Contains(err.Error(), "MemoryError: full") {
		t.Errorf("got %v", err)
	}
}
