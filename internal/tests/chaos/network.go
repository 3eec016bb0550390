package chaos

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// linkRate is the rate of a node's link without faults, in bit/s. At this rate steps wait for the network, so that all nodes
// together don't use up the machine's CPUs and the measured times are those of the protocol.
const linkRate = 200e6

// linkBurst is 64 KiB, in frames.
const linkBurst = 43

// linkOf returns the link of the i-th node that some faults add up to, given its rate without faults.
func linkOf(i, nodes int, rate float64, active []*Played) rig.Link {
	l := rig.Link{Rate: rate, Burst: linkBurst}
	for _, x := range active {
		for peer := range nodes {
			if x.cuts(i, peer, x.victim, nodes) {
				l.Cut = append(l.Cut, peer)
			}
		}
		switch {
		case x.victim != i:
		case x.Kind == LinkDown:
			l.Down = true
		case x.Kind == Delay:
			l.Delay += time.Duration(x.Amount * float64(time.Millisecond))
		case x.Kind == Loss:
			l.Loss = 1 - (1-l.Loss)*(1-x.Amount)
		case x.Kind == Bandwidth:
			l.Rate = x.Amount * 1e6
		}
	}
	return l
}

// cuts reports whether a fault is a Partition or a OneWay that loses the packets from one node to another.
func (f Fault) cuts(from, to, victim, nodes int) bool {
	if f.Kind == Partition {
		side := f.affected(victim, nodes)
		return slices.Contains(side, from) != slices.Contains(side, to)
	}
	switch f.Direction {
	case Out:
		return from == victim && to != victim
	case In:
		return from != victim && to == victim
	case Pair:
		return slices.Equal([]int{from, to}, f.affected(victim, nodes))
	}
	return false
}
