package supervise

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// play drives a machine by hand and logs its effects.
type play struct {
	m   *machine
	now time.Time
	log []string
}

func newPlay(p Policy, ids ...string) *play {
	y := &play{m: newMachine(p), now: time.Unix(1000, 0)}
	for _, id := range ids {
		y.m.add(y.now, id)
	}
	y.note()
	return y
}

// note logs the effects. All starts succeed.
func (y *play) note() {
	for effects := y.m.take(); len(effects) > 0; effects = y.m.take() {
		for _, e := range effects {
			switch e.verb {
			case start:
				y.log = append(y.log, fmt.Sprintf("start %s %d", e.id, e.attempt))
				y.m.started(e.id, 100*e.attempt)
			case terminate:
				y.log = append(y.log, "terminate "+e.id)
			case kill:
				y.log = append(y.log, "kill "+e.id)
			case report:
				if e.event.Kind == Exited {
					y.log = append(y.log, e.event.String())
				}
			}
		}
	}
}

func (y *play) exits(id string, e Exit) { y.m.exited(y.now, id, e); y.note() }
func (y *play) interrupt()              { y.m.interrupt(y.now); y.note() }
func (y *play) wait(d time.Duration)    { y.now = y.now.Add(d); y.m.tick(y.now); y.note() }

func (y *play) expect(t *testing.T, want string) {
	t.Helper()
	if diff := cmp.Diff(strings.Split(strings.TrimSpace(want), "\n"), y.log); diff != "" {
		t.Error(diff)
	}
	y.log = nil
}

// ended checks that all nodes have ended, and how.
func (y *play) ended(t *testing.T, want ...Outcome) {
	t.Helper()
	var got []Outcome
	for _, r := range y.m.reports("logs") {
		got = append(got, r.Outcome)
	}
	if !y.m.over() || !slices.Equal(got, want) {
		t.Errorf("over: %v, outcomes %v, want %v", y.m.over(), got, want)
	}
}

var killed = Exit{Signal: "killed"}

func TestADeadNodeIsRestartedWithGrowingDelaysAndOldDeathsAreForgotten(t *testing.T) {
	y := newPlay(Policy{MaxRestarts: 2}, "a", "b")
	y.exits("a", killed)
	y.wait(249 * time.Millisecond)
	y.expect(t, "start a 1\nstart b 1\na ended by signal: killed; restarting it in 250ms")
	y.wait(time.Millisecond)
	y.exits("a", Exit{Status: 1})
	y.wait(time.Second)
	y.wait(forgetAfter)
	y.exits("a", killed)
	y.wait(time.Second)
	y.wait(forgetAfter - time.Second)
	y.exits("a", killed)
	y.wait(time.Second)
	y.exits("a", killed)
	y.exits("b", Exit{})
	y.expect(t, `
start a 2
a exited with status 1; restarting it in 500ms
start a 3
a ended by signal: killed; restarting it in 250ms
start a 4
a ended by signal: killed; restarting it in 500ms
start a 5
a ended by signal: killed; not restarting it: it was restarted 2 times already
b exited with status 0: finished`)
	y.ended(t, Lost, Finished)
}

func TestTheBackoffIsBounded(t *testing.T) {
	deaths := Deaths(6)
	for range 100 {
		if wait, again := deaths.Add(0, 1000); wait != maxBackoff || !again {
			t.Fatalf("after %d deaths: got %v and %t", deaths, wait, again)
		}
	}
}

func TestAPermanentFailureIsNotRestarted(t *testing.T) {
	y := newPlay(Policy{MaxRestarts: 4, Permanent: []int{2}}, "a")
	y.exits("a", Exit{Status: 2})
	y.expect(t, "start a 1\na exited with status 2; not restarting it: it would fail again in the same way")
	y.ended(t, Lost)
}

func TestNoNodeIsStartedAfterAllOthersHaveEnded(t *testing.T) {
	m := newMachine(Policy{Permanent: []int{5}})
	now := time.Unix(1, 0)
	m.add(now, "a")
	m.exited(now, "a", Exit{Status: 5})
	m.take()
	m.add(now, "b")
	if started := m.take(); len(started) > 0 || !m.over() {
		t.Errorf("effects %v, over %v", started, m.over())
	}
}

func TestNoNodeIsRestartedAfterTheJobIsFinished(t *testing.T) {
	y := newPlay(Policy{MaxRestarts: 4}, "a", "b", "c")
	y.exits("a", killed)
	y.exits("b", Exit{})
	y.exits("c", killed)
	y.wait(time.Hour)
	y.expect(t, `
start a 1
start b 1
start c 1
a ended by signal: killed; restarting it in 250ms
b exited with status 0: finished
a ended by signal: killed; not restarting it: the job is finished
c ended by signal: killed; not restarting it: the job is finished`)
	y.ended(t, Lost, Finished, Lost)
}

func TestTheFirstInterruptAsksAndTheSecondKills(t *testing.T) {
	y := newPlay(Policy{MaxRestarts: 4}, "a", "b", "c")
	y.exits("c", killed)
	y.interrupt()
	y.exits("a", Exit{})
	y.m.add(y.now, "d")
	y.interrupt()
	y.exits("b", killed)
	y.wait(time.Hour)
	y.expect(t, `
start a 1
start b 1
start c 1
c ended by signal: killed; restarting it in 250ms
terminate a
terminate b
a exited with status 0: left
kill b
b ended by signal: killed: left`)
	y.ended(t, Left, Left, Left, Left)
}

func TestANodeThatDoesNotLeaveInTimeIsKilled(t *testing.T) {
	y := newPlay(Policy{LeaveGrace: 10 * time.Second}, "a", "b")
	y.m.leave(y.now, "a")
	y.m.leave(y.now, "a")
	y.note()
	y.wait(9 * time.Second)
	y.wait(time.Second)
	y.wait(time.Hour)
	y.exits("a", killed)
	y.expect(t, "start a 1\nstart b 1\nterminate a\nkill a\na ended by signal: killed: left")
	if y.m.over() {
		t.Error("over, but b is running")
	}
}

func TestAnInterruptLeavesTimeForALargeCheckpoint(t *testing.T) {
	y := newPlay(Policy{}, "a")
	y.m.interrupt(y.now)
	y.note()
	y.wait(9 * time.Minute)
	y.expect(t, "start a 1\nterminate a")
}

// TestAllNodesEndAfterAnySequenceOfEvents plays random events, and then only lets processes end.
func TestAllNodesEndAfterAnySequenceOfEvents(t *testing.T) {
	ends := []Exit{{}, killed, {Status: 1}, {Status: 2}}
	rapid.Check(t, func(t *rapid.T) {
		ids := []string{"a", "b", "c"}
		y := newPlay(Policy{MaxRestarts: rapid.IntRange(0, 3).Draw(t, "restarts"), Permanent: []int{2}}, ids...)
		end := func(id string) {
			if y.m.node(id).alive {
				y.exits(id, rapid.SampledFrom(ends).Draw(t, "exit"))
			}
		}
		for range rapid.IntRange(0, 30).Draw(t, "events") {
			id := rapid.SampledFrom(ids).Draw(t, "id")
			switch rapid.IntRange(0, 9).Draw(t, "event") {
			case 0:
				y.interrupt()
			case 1:
				y.m.leave(y.now, id)
			case 2, 3, 4, 5:
				end(id)
			default:
				y.wait(time.Duration(rapid.Int64Range(0, int64(20*time.Second)).Draw(t, "wait")))
			}
			y.note()
		}
		for range 20 {
			for _, id := range ids {
				end(id)
			}
			y.wait(time.Minute)
		}
		if _, ok := y.m.next(); ok || !y.m.over() {
			t.Fatalf("not over:\n%s", strings.Join(y.log, "\n"))
		}
		for _, n := range y.m.nodes {
			if limit := y.m.policy.MaxRestarts + 1; n.starts > limit || n.alive {
				t.Fatalf("%s: %d starts of %d, alive %v", n.id, n.starts, limit, n.alive)
			}
		}
	})
}

func TestEventsAsText(t *testing.T) {
	for _, c := range []struct {
		e    Event
		want string
	}{
		{Event{Kind: Started, ID: "a", PID: 7, Attempt: 1}, "a started as process 7"},
		{Event{Kind: Started, ID: "a", PID: 8, Attempt: 2}, "a restarted as process 8 (start 2)"},
		{Event{Kind: Leaving, ID: "a"}, "a was asked to leave"},
		{Event{Kind: Killing, ID: "a"}, "killing a"},
		{Event{Kind: Failed, ID: "a", Err: fmt.Errorf("output: no space")}, "a: output: no space"},
		{Event{Kind: Exited, ID: "a", Exit: Exit{Status: 1}, Cause: "port in use", Wait: 5}, "a exited with status 1 (port in use); restarting it in 5ns"},
		{Event{Kind: Exited, ID: "a", Exit: Exit{Err: fmt.Errorf("no such file")}, Outcome: Lost, Reason: "restarts are disabled"}, "a could not be started: no such file; not restarting it: restarts are disabled"},
	} {
		if got := c.e.String(); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestASparedNodeIsKilledOnlyOnRequest(t *testing.T) {
	for grace, want := range map[time.Duration]string{0: "kill b", time.Minute: "kill a\nkill b"} {
		y := newPlay(Policy{LeaveGrace: grace}, "a", "b")
		y.m.spare("a")
		y.interrupt()
		y.log = nil
		y.wait(time.Hour)
		y.expect(t, want)
		y.interrupt()
		y.expect(t, "kill a\nkill b")
	}
}
