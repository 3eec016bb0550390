package ui

import (
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

func TestAPausedDisplayLeavesTheTerminalAlone(t *testing.T) {
	var out strings.Builder
	d := Start(&out, Config{Live: true, RedrawEvery: time.Hour}, func() int { return 80 })
	defer d.Close()
	d.Progress(Progress{Step: 1, Steps: 9})
	out.Reset()
	resume := d.Pause()
	d.Event("a has joined")
	out.WriteString("Password?\n")
	resume()
	if want := lineStart + eraseLine + "Password?\na has joined\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestStaleProgressIsShownWithItsAge(t *testing.T) {
	for _, live := range []bool{false, true} {
		s, began := NewScreen(Config{Live: live}), time.Unix(0, 0)
		reported := report.Progress{Node: "a", Epoch: 1, Epochs: 2, Step: 5, Steps: 10}
		reported.Rate, reported.Left = 100, 60
		var inLongStep, inSilence []byte
		for second := range 60 {
			now := began.Add(time.Duration(second) * time.Second)
			inLongStep = append(inLongStep, s.Progress(now, ProgressOf(&reported), 120)...)
		}
		for second := 59 + StaleAfter/time.Second; second < 120; second++ {
			inSilence = append(inSilence, s.Tick(began.Add(second*time.Second), 120)...)
		}
		if text := string(inLongStep); strings.Contains(text, "ago") {
			t.Errorf("a long step is shown as %q", text)
		}
		if text := string(inSilence); !strings.Contains(text, "5/10  as of 30s ago") || strings.Contains(text, "ETA") {
			t.Errorf("a silent node is shown as %q", text)
		}
	}
}
