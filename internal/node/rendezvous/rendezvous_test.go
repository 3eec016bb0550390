package rendezvous

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func enter(t *testing.T, run string) *Member {
	t.Helper()
	d, err := Open(run, "job.yaml", []byte("secret"))
	check(t, err)
	m, err := d.Enter(t.Context(), func(err error) { t.Error(err) })
	check(t, err)
	t.Cleanup(func() { check(t, m.Close()) })
	return m
}

// kill ends the heartbeats of a node, and leaves its entry behind.
func kill(m *Member) {
	m.stop()
	m.beating.Wait()
}

// waits reports whether a node still waits for a stage after some heartbeats. The tests have a fake clock, which is decades behind
// that of the file system.
func waits(m *Member, s Stage, beats time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), beats*heartbeat)
	defer cancel()
	return !m.Await(ctx, s)
}

func TestOneOf32NodesThatStartAtOncePrepares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run, members := t.TempDir(), make([]*Member, 32)
		var prepared atomic.Int32
		var all sync.WaitGroup
		for i := range members {
			all.Go(func() {
				m := enter(t, run)
				members[i] = m
				if m.Await(t.Context(), Prepared) && m.Leads() {
					time.Sleep(2 * patience * heartbeat)
					prepared.Add(1)
				}
				if n := prepared.Load(); n != 1 {
					t.Errorf("node %d starts after %d preparations", m.Number, n)
				}
				check(t, m.Publish(fmt.Sprint("host:", m.Number)))
				check(t, m.Complete(Prepared))
			})
		}
		all.Wait()
		slices.SortFunc(members, func(a, b *Member) int { return a.Number - b.Number })
		for i, m := range members {
			if m.Number != i+1 || m.Dir != members[0].Dir || !slices.Contains(m.Seeds(), "host:1") {
				t.Errorf("node %d has the number %d, %v and the seeds %v", i+1, m.Number, m.Dir, m.Seeds())
			}
		}
	})
}

func TestTheNextLiveNodeTakesOverUntilTheLeaderReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := t.TempDir()
		a, b, c, d := enter(t, run), enter(t, run), enter(t, run), enter(t, run)
		if !waits(c, Prepared, 2*patience) {
			t.Fatal("a live leader was replaced")
		}
		kill(a)
		kill(b)
		if waits(c, Prepared, patience+4) || !waits(d, Prepared, 2*patience) {
			t.Fatalf("the third node leads: %v, the fourth: %v", c.Leads(), d.Leads())
		}
		check(t, a.beat(t.Context()))
		check(t, c.beat(t.Context()))
		if !a.Leads() || c.Leads() {
			t.Errorf("the first node leads: %v, the third: %v", a.Leads(), c.Leads())
		}
	})
}

func TestALateNodeReliesOnlyOnALiveLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := t.TempDir()
		a := enter(t, run)
		check(t, a.Publish("host:1"))
		check(t, a.Complete(Prepared))
		b := enter(t, run)
		if waits(b, Prepared, 3) || b.Leads() {
			t.Fatal("the leader has not released the second node")
		}
		if n := a.Gather(t.Context(), 3); n != 2 {
			t.Errorf("%d nodes have gathered, want 2", n)
		}
		kill(a)
		check(t, b.Close())
		check(t, os.Remove(b.NodeDir()))
		if c := enter(t, run); waits(c, Prepared, patience+2) || !c.Leads() || c.Seeds() != nil {
			t.Errorf("the third node leads: %v, with the seeds %v", c.Leads(), c.Seeds())
		}
	})
}

func TestTheEndIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := t.TempDir()
		a, b := enter(t, run), enter(t, run)
		check(t, a.Complete(Ended))
		check(t, a.Close())
		check(t, b.beat(t.Context()))
		if waits(b, Ended, 1) || b.Leads() {
			t.Error("the second node waits, or reports the end again")
		}
		check(t, b.Close())
		if !enter(t, run).Leads() {
			t.Error("the next start of the run has no leader")
		}
	})
}
