package replica

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// The member has been awaited for two minutes, which is longer than every limit.
func TestAMemberIsJudgedByWhatItsAnswersShow(t *testing.T) {
	t.Parallel()
	type answer struct {
		at                  time.Duration
		sent, arrived, beat uint64
	}
	for _, c := range []struct {
		name    string
		answers []answer
		want    string
	}{
		{"one old answer overtook a frame", []answer{{0, 1, 0, 1}}, ""},
		{"two answers overtook different frames", []answer{{0, 1, 0, 1}, {2 * time.Minute, 2, 1, 2}}, ""},
		{"one old answer", []answer{{0, 1, 1, 1}}, ""},
		{"a frame stays missing", []answer{{0, 1, 0, 1}, {2 * time.Minute, 1, 0, 2}}, "its data has not arrived for 30s"},
		{"its work stands still", []answer{{0, 1, 1, 1}, {2 * time.Minute, 1, 1, 1}}, "has made no progress for 1m0s: it is computing"},
	} {
		start := time.Unix(1e9, 0)
		g := &generation{members: make([]memberHealth, 2)}
		wire := Wire{Waiting: start}
		for _, a := range c.answers {
			wire.Received = a.arrived
			g.members[1].diagnose(start.Add(a.at), wire, time.Minute)
			g.answered(start.Add(a.at), 1, view.Pong{Sent: []uint64{a.sent}, Beat: a.beat})
		}
		if got, _ := g.members[1].diagnose(start.Add(2*time.Minute), wire, time.Minute); got != c.want {
			t.Errorf("%s: the diagnosis is %q, want %q", c.name, got, c.want)
		}
	}
}
