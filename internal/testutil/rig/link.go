package rig

import "time"

// Link is the state of a node's connection to the others. The zero value has no limits and no faults.
type Link struct {
	Rate  float64       // bit/s in each direction, counting the headers of Ethernet, IP and TCP; 0: unlimited
	Burst int           // frames that may be sent faster than Rate; 0: Burst(Rate). A TCP connection keeps the packet size for its first Burst.
	Delay time.Duration // of the packets that the node sends
	Loss  float64       // share of these that are lost
	Cut   []int         // nodes to which all of its packets are lost, in open connections too
	Down  bool          // the cable is unplugged
}

// frameBytes is the size of a full Ethernet frame.
const frameBytes = 1514

// Burst returns the least number of frames that a link must be allowed to send faster than its rate: 4, or at rates for which the
// kernel's timers are too coarse for that, those of 125 µs. These are 10 at 1 Gbit/s.
func Burst(rate float64) int { return max(4, int(rate/8*125e-6/frameBytes)) }
