package ui

import (
	"strings"
	"testing"
	"time"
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
