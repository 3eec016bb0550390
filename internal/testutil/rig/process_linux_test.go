package rig

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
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
