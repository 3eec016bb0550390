package access

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/train"
)

// AddDevices asks the nodes in a status for their devices, which gossip has no room for. A node that does not answer
// soon remains without one.
func (c Client) AddDevices(ctx context.Context, s *train.Status) {
	if s.Device == nil { // all nodes of its job train on CPUs
		return
	}
	const patience, callsAtOnce = time.Second, 32
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var calls errgroup.Group
	calls.SetLimit(callsAtOnce)
	for _, nodes := range [][]train.MemberStatus{s.Members, s.Others} {
		for i := range nodes {
			calls.Go(func() error {
				if m := &nodes[i]; m.Self {
					m.Device = s.Device
				} else if own, err := c.NodeStatus(ctx, m.Addr); err == nil && own.Incarnation == m.Incarnation {
					m.Device = own.Device
				}
				return nil
			})
		}
	}
	_ = calls.Wait() // no call returns an error
}
