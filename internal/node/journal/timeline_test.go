package journal

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
)

// Node b dies after step 2, and a after step 3. A minute later, a starts again and recomputes step 3.
func TestATimelineHasProcessesViewsAndChanges(t *testing.T) {
	dir, begin := t.TempDir(), time.Unix(1000, 0)
	ms := func(at time.Time) int64 { return max(at.Sub(begin), 0).Milliseconds() }
	write := func(node string, at int, r Record) {
		r.Time = begin.Add(time.Duration(at) * time.Millisecond)
		line, _ := json.Marshal(r)
		path := filepath.Join(dir, node, rundir.JournalName)
		before, _ := os.ReadFile(path)
		_ = os.Mkdir(filepath.Dir(path), 0o700)
		if err := os.WriteFile(path, fmt.Appendf(before, "%s\n", line), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	update := func(step, generation uint64) Record {
		return Record{T: "step", Kind: "update", Step: step, Transition: step, Generation: generation}
	}
	for _, node := range []string{"a", "b"} {
		write(node, 0, Record{T: "open"})
		write(node, 1, Record{T: "start", Text: "01"})
		write(node, 5, Record{T: "event", Kind: "view", Generation: 1})
		write(node, 10, update(1, 1))
		write(node, 20, update(2, 1))
	}
	write("a", 60, Record{T: "event", Kind: "lost", About: "b", Generation: 2, Millis: 25})
	write("a", 70, update(3, 2))
	write("a", 60000, Record{T: "open"})
	write("a", 60001, Record{T: "start", Text: "01"})
	write("a", 60010, update(3, 1))
	write("a", 60020, Record{T: "end"})

	line, err := ReadTimeline(dir)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range line.Processes {
		got = append(got, fmt.Sprint(p.Node, " died: ", line.Died(p)))
	}
	for _, v := range line.Processes[0].Views() {
		got = append(got, fmt.Sprint(v.Kind, " ", v.Lost(), ms(v.Before), ms(v.Known), ms(v.Next)))
	}
	outline, err := ReadOutline(dir)
	if err != nil {
		t.Fatal(err)
	}
	progress, err := outline.Progress(nil)
	for _, c := range progress.Changes {
		got = append(got, fmt.Sprint("change ", ms(c.At), c.Restart, c.Failure, c.Noticed, c.Pause, c.Recomputed))
	}
	got = append(got, fmt.Sprint(progress.Steps, progress.Interval, len(outline.Records), len(outline.Distinct()), err))
	want := []string{
		"a died: true", "b died: true", "a died: false",
		"view false 0 5 10", "lost true 20 35 70",
		"change 20 false true 15ms 50ms 0", "change 70 true true 0s 59.94s 1",
		"3 10ms 7 6 <nil>",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestAStandbyNodeIsDeadOnlyIfItsProgressRecordsEnd(t *testing.T) {
	standby, step := Record{T: "progress", Text: OnStandby}, Record{T: "step"}
	for i, c := range []struct {
		records []Record
		silence time.Duration
		died    bool
	}{{[]Record{step, standby}, ProgressInterval, false}, {[]Record{step, standby}, time.Minute, true}, {[]Record{standby, step}, ProgressInterval, true}} {
		p := &Process{Source: &Source{}}
		p.Source.Process = p
		for _, r := range c.records {
			p.add(&r)
		}
		if line := (Timeline{advanced: p.Last.Add(c.silence)}); line.Died(p) != c.died {
			t.Errorf("case %d: Died is %t", i, !c.died)
		}
	}
}
