package dispatch

import (
	"testing"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/node/inbox"
)

func TestOnlyAFeedIsRefusedForARunningNodeOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	feed := inbox.NewStore(t.TempDir())
	for name, c := range map[string]struct {
		feed      *inbox.Store
		state     host.State
		isActive  bool
		isRefused bool
	}{
		"an earlier release":   {feed, host.State{Phase: host.Running}, true, true},
		"this release":         {feed, host.State{Phase: host.Running, PullsFeed: true}, true, false},
		"a job without a feed": {nil, host.State{Phase: host.Running}, true, false},
		"a dead node":          {feed, host.State{Phase: host.Running}, false, false},
		"a node that scores":   {feed, host.State{Phase: host.Scoring}, true, false},
	} {
		m := &machine{Machine: &Machine{Name: "a"}}
		m.report.State, m.report.Active = c.state, c.isActive
		attached := &client{plan: plan{feed: c.feed}, machines: []*machine{m}}
		if err := attached.checkFeedable(); (err != nil) != c.isRefused {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}
