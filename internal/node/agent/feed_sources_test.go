package agent

import (
	"testing"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

func TestALostNodeIsNoSourceOfTheFeedUntilItReturns(t *testing.T) {
	t.Parallel()
	frozen := []report.MemberStatus{{Node: "a", Incarnation: 1}}
	for name, c := range map[string]struct {
		status      *report.Status
		incarnation uint64
		want        bool
	}{
		"before the first status": {nil, 1, false},
		"lost":                    {&report.Status{Lost: frozen}, 1, true},
		"restarted":               {&report.Status{Lost: frozen}, 2, false},
		"a member again":          {&report.Status{Lost: frozen, Members: frozen}, 1, false},
	} {
		if got := hasLost(c.status, view.Fact{ID: "a", Incarnation: c.incarnation}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
