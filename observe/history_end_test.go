package observe

import (
	"fmt"
	"math"
	"testing"
	"time"
)

func end(ms, step int, text string) string {
	return fmt.Sprintf(`{"t":"end",@%d,"step":%d,"text":%q}`, ms, step, text)
}

func TestJournalsTellHowARunHasEnded(t *testing.T) {
	t.Parallel()
	const diverged = "step 1: the gradient is not finite"
	trained := func(then ...string) []string { return append([]string{start(0, "01"), update(10, 1, 2)}, then...) }
	for name, c := range map[string]struct {
		a, b      []string
		failure   string
		abandoned bool
	}{
		"Ctrl-C":      {a: trained(end(20, 1, "left")), b: trained(end(21, 1, "left"))},
		"dlnode stop": {a: trained(end(20, 1, "stopped")), b: trained(end(21, 1, "stopped"))},
		"all killed":  {a: trained(), b: trained(), abandoned: true},
		"one killed":  {a: trained(), b: trained(update(30, 2, 1), end(40, 2, "left"))},
		"last killed": {a: trained(end(20, 1, "left")), b: trained(update(30, 2, 1)), abandoned: true},
		"diverged":    {a: trained(end(20, 1, diverged)), b: trained(end(3000, 1, "left")), failure: diverged},
		"not saved":   {a: trained(end(20, 1, "leftthe disk is full")), b: trained(), failure: "the disk is full"},
		"one failed":  {a: trained(end(20, 1, "bad disk")), b: trained(update(30, 2, 1), end(40, 2, "left"))},
		"restarted":   {a: trained(end(20, 1, "bad disk")), b: trained(start(30, "01"), end(40, 1, "left"))},
	} {
		dir := t.TempDir()
		writeJournal(t, dir, "a", c.a...)
		writeJournal(t, dir, "b", c.b...)
		h := open(t, dir)
		h.now = func() time.Time { return h.newest.Add(time.Hour) }
		if r := h.Run(); r.State != stopped || r.Error != c.failure || h.Abandoned() != c.abandoned {
			t.Errorf("%s: %s with the error %q; abandoned: %t", name, r.State, r.Error, h.Abandoned())
		}
	}
}

func TestALossOnStandbyIsOneEventAndALostNode(t *testing.T) {
	t.Parallel()
	const loss = `{"t":"event","kind":"standby lost",@%d,"step":%d,"about":"c","text":"c lost (incarnation 7)"}`
	dir := t.TempDir()
	writeJournal(t, dir, "a", start(0, "01"), update(10, 1, 1), fmt.Sprintf(loss, 100, 1))
	writeJournal(t, dir, "b", start(0, "01"), `{"t":"progress",@5,"text":"on standby"}`, fmt.Sprintf(loss, 101, 0))
	writeJournal(t, dir, "c", start(0, "01"), `{"t":"progress",@5,"text":"on standby"}`)
	r := open(t, dir).Run()
	if len(r.Events) != 1 || r.Events[0].Kind != "lost" || r.Nodes[1].Role != standby || r.Nodes[2].Role != lost {
		t.Errorf("events %+v, nodes %+v", r.Events, r.Nodes)
	}
}

// Steps take 4 ms, and every tenth is followed by a validation of 60 ms.
func TestThroughputIsPerWallClockTime(t *testing.T) {
	t.Parallel()
	lines, ms := []string{start(0, "01")}, 0
	for step := 1; step <= 1000; step++ {
		ms += 4
		lines = append(lines, update(ms, step, 1))
		if step%10 == 0 {
			ms += 60
			lines = append(lines, fmt.Sprintf(`{"t":"step","kind":"evaluate",@%d,"step":%d,"ms":60}`, ms, step))
		}
	}
	dir := t.TempDir()
	writeJournal(t, dir, "a", lines...)
	r := open(t, dir).Run()
	for i, rate := range append(r.Steps.Rate[300:], r.Progress.Rate) {
		if math.Abs(rate-800) > 20 {
			t.Fatalf("%v samples/s at step %d, want 800", rate, 301+i)
		}
	}
}

// Steps take 0.8 ms, while the times of a journal are whole milliseconds.
func TestThroughputOfShortStepsHasNoBias(t *testing.T) {
	t.Parallel()
	lines := []string{start(0, "01")}
	for step := 1; step <= 1000; step++ {
		const line = `{"t":"step","kind":"update",@%d,"step":%d,"world":1,"samples":8,"ms":0.8}`
		lines = append(lines, fmt.Sprintf(line, step*4/5, step))
	}
	dir := t.TempDir()
	writeJournal(t, dir, "a", lines...)
	rates := open(t, dir).Run().Steps.Rate
	if rate := rates[len(rates)-1]; math.Abs(rate-10_000) > 100 {
		t.Errorf("%v samples/s, want 10,000", rate)
	}
}
