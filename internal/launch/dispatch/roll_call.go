package dispatch

import (
	"time"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// A frozen machine counts as connected until it has been silent for host.Silence. If the steering began to copy its
// journal meanwhile, it would afterwards wait a second time, for that copy to resume. So once the result of a run has
// arrived, the steering pauses until each connected machine has either reported again or lost its connection.

// A rollCall is that pause.
type rollCall struct {
	began  time.Time // zero until the result has arrived
	isSaid bool      // the user was told what the command waits for
}

// awaitsRollCall reports whether the steering must pause.
func (c *client) awaitsRollCall(now time.Time) bool {
	if !c.results.local().Final {
		return false
	}
	call := &c.rollCall
	if call.began.IsZero() {
		call.began = now
		for _, m := range c.filter(func(m *machine) bool { return m.conn != nil }) {
			m.conn.wake.Send()
		}
	}
	silent := c.filter(func(m *machine) bool { return m.conn != nil && m.presence.heard.Before(call.began) })
	if len(silent) > 0 && !call.isSaid && now.Sub(call.began) >= noticeAfter {
		call.isSaid = true
		c.log.Warn("the result has arrived; waiting for " + diag.List(namesOf(silent)) + " to answer")
	}
	return len(silent) > 0
}
