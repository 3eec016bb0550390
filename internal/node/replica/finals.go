package replica

import (
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// reportFinals returns an allreduce.Op.Final that also reports the elements to the node. Any goroutine may call it; elements that arrive
// while a report is pending are added to that report.
func (h *Host) reportFinals(v view.Name, seq uint64, also func(lo, hi int)) func(lo, hi int) {
	var mu sync.Mutex
	var pending []span
	return func(lo, hi int) {
		if also != nil {
			also(lo, hi)
		}
		mu.Lock()
		defer mu.Unlock()
		if pending = append(pending, span{lo, hi}); len(pending) > 1 {
			return
		}
		h.world.Soon(func() {
			mu.Lock()
			spans := pending
			pending = nil
			mu.Unlock()
			h.event(func(time.Time) { h.node.Final(v, seq, spans) })
		})
	}
}
