package rig

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestAFailedProcessIsReportedWithItsLog(t *testing.T) {
	script := `echo '{"progress": {"step": 7}}'; echo the reason >&2; exit 3`
	p, err := Command{Name: "a", Argv: []string{"sh", "-c", script}, Log: filepath.Join(t.TempDir(), "log")}.Start()
	check(t, err)
	check(t, p.Await(t.Context(), func(o Output) bool { return o.Progress.Step == 7 }))
	err = p.Await(t.Context(), func(o Output) bool { return o.Result != nil })
	if err == nil || !strings.HasSuffix(err.Error(), "the reason") || p.ExitCode() != 3 || p.Signaled() {
		t.Errorf("%v; exit code %d", err, p.ExitCode())
	}
}

func TestACgroupLimitsMemory(t *testing.T) {
	g, err := NewCgroup()
	if err != nil {
		t.Skip(err)
	}
	closeLater(t, g)
	const limit = 8 << 20
	check(t, g.LimitMemory(limit))
	buffer := []string{"dd", "if=/dev/zero", "of=/dev/null", "bs=64M", "count=1"}
	p, err := Command{Argv: slices.Concat(g.Exec(), buffer), Log: filepath.Join(t.TempDir(), "log"), Stdout: io.Discard}.Start()
	check(t, err)
	<-p.Done()
	if peak, err := g.PeakMemory(); err != nil || peak < limit/2 || peak > 2*limit {
		t.Errorf("the peak is %d bytes (%v), the limit %d", peak, err, limit)
	}
}

func TestBlockedOutputHasNoRoomAndLosesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := `read _ <begin
		room=$(for fd in 1 2; do dd if=/dev/zero of=/proc/$$/fd/$fd bs=1 count=1 oflag=nonblock 2>/dev/null && echo $fd; done)
		echo $room >tried; echo '{"progress": {"step": 7}}'; echo logged >&2`
	begin, tried, log := filepath.Join(dir, "begin"), filepath.Join(dir, "tried"), filepath.Join(dir, "log")
	check(t, syscall.Mkfifo(begin, 0o600))
	check(t, syscall.Mkfifo(tried, 0o600))
	p, err := Command{Argv: []string{"sh", "-c", script}, Dir: dir, Log: log, Blockable: true}.Start()
	check(t, err)
	closeLater(t, p)
	check(t, p.BlockOutput())
	check(t, os.WriteFile(begin, []byte("\n"), 0))
	taken, err := os.ReadFile(tried)
	check(t, err)
	p.UnblockOutput()
	check(t, p.Wait(t.Context()))
	if step := p.Output().Progress.Step; string(taken) != "\n" || step != 7 || LastLines(log, 2) != "logged" {
		t.Errorf("pipes with room: %q; step %d, log %q", taken, step, LastLines(log, 2))
	}
}
