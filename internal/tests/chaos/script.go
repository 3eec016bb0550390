package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Kind is a kind of fault.
type Kind string

// The kinds of faults. All that kill no process end after Fault.Lasts.
const (
	Kill      Kind = "kill"      // SIGKILL; started again
	OutOfMem  Kind = "oom"       // the kernel kills the process for lack of memory; started again
	Clock     Kind = "clock"     // SIGKILL; started again with other clocks
	Freeze    Kind = "freeze"    // SIGSTOP and SIGCONT, longer than the failure detection's timeout
	Pause     Kind = "pause"     // the same, shorter
	LinkDown  Kind = "link-down" // the node's link is down
	Partition Kind = "partition" // two halves of the network can't reach each other
	OneWay    Kind = "one-way"   // packets are lost in one direction
	Delay     Kind = "delay"     // packets from the node are delayed
	Loss      Kind = "loss"      // some packets from the node are lost
	Bandwidth Kind = "bandwidth" // the node's link is slow
	FullDisk  Kind = "full-disk" // there is no room for the node's checkpoints, nor for its cache
	Starve    Kind = "starve"    // the process gets little CPU time
	Unread    Kind = "unread"    // nobody reads the standard output and error of the process, and their pipes are full

	Throttle Kind = "throttle" // the bucket refuses the requests of the node
	Outage   Kind = "outage"   // the bucket refuses the requests of all nodes
	Expiry   Kind = "expiry"   // the node's key expires, and its file gets a new one only at the end
	Blackout Kind = "blackout" // an Outage of blackoutTime that begins with a Kill, so that the node restarts during it
)

// blackoutTime outlasts the retries of a single request.
const blackoutTime = 30 * time.Second

// distribution says how a kind of fault is drawn.
type distribution struct {
	kind        Kind
	weight      int
	least, most time.Duration // Fault.Lasts
	settle      time.Duration // time before the next fault
}

var kinds = []distribution{
	{Kill, 8, 100 * time.Millisecond, 1500 * time.Millisecond, 1500 * time.Millisecond},
	{OutOfMem, 3, 100 * time.Millisecond, time.Second, 1500 * time.Millisecond},
	{Clock, 1, 100 * time.Millisecond, time.Second, 1500 * time.Millisecond},
	{Freeze, 4, 2500 * time.Millisecond, 4 * time.Second, time.Second},
	{Pause, 3, 50 * time.Millisecond, 900 * time.Millisecond, 500 * time.Millisecond},
	{LinkDown, 3, 2500 * time.Millisecond, 4 * time.Second, time.Second},
	{Partition, 4, 2500 * time.Millisecond, 5 * time.Second, time.Second},
	{OneWay, 3, 2500 * time.Millisecond, 4 * time.Second, time.Second},
	{Delay, 2, time.Second, 3 * time.Second, 300 * time.Millisecond},
	{Loss, 2, time.Second, 3 * time.Second, 300 * time.Millisecond},
	{Bandwidth, 2, time.Second, 3 * time.Second, 300 * time.Millisecond},
	{FullDisk, 2, 2 * time.Second, 5 * time.Second, 0},
	{Starve, 2, time.Second, 3 * time.Second, 300 * time.Millisecond},
	{Unread, 2, 3 * time.Second, 5 * time.Second, 300 * time.Millisecond},
	{Throttle, 3, 2 * time.Second, 5 * time.Second, time.Second},
	{Outage, 2, time.Second, 6 * time.Second, time.Second},
	{Expiry, 3, time.Second, 4 * time.Second, time.Second},
	{Blackout, 2, 100 * time.Millisecond, 1500 * time.Millisecond, 5 * time.Second},
}

// Kinds returns all kinds.
func Kinds() (all []Kind) {
	for _, k := range kinds {
		all = append(all, k.kind)
	}
	return all
}

// Direction is the direction of the packets that a OneWay fault loses.
type Direction string

// Directions from the victim's view.
const (
	Out  Direction = "out"  // to all others
	In   Direction = "in"   // from all others
	Pair Direction = "pair" // to one other
)

// Fault is one fault of a script.
type Fault struct {
	N           int           `json:"n"` // from 1
	At          time.Duration `json:"at_ns"`
	Kind        Kind          `json:"kind"`
	Coordinator bool          `json:"coordinator,omitempty"` // the victim is the coordinator at that time, not Node
	Node        int           `json:"node"`                  // from 0; if it can't have the fault at that time, the next node is the victim
	With        []int         `json:"with,omitempty"`        // of Partition: other nodes on the victim's side; of Pair: the other node
	Direction   Direction     `json:"direction,omitempty"`   // of OneWay
	Lasts       time.Duration `json:"lasts_ns"`              // until it ends, or until the process is started again
	Amount      float64       `json:"amount,omitempty"`      // Delay: ms; Loss: parts of 1; Bandwidth: Mbit/s; Starve: parts of a CPU; Clock: s
}

func (f Fault) String() string {
	whom := nodeName(f.Node)
	if f.Coordinator {
		whom = "the coordinator"
	}
	text := fmt.Sprintf("%8.2f s  #%-3d %-9s %s", f.At.Seconds(), f.N, f.Kind, whom)
	switch f.Kind {
	case Partition:
		text += " with " + strings.Join(nodeNames(f.With), ", ")
	case OneWay:
		text += ", " + string(f.Direction)
		if f.Direction == Pair {
			text += " with " + nodeName(f.With[0])
		}
	case Delay:
		text += fmt.Sprintf(", %.0f ms", f.Amount)
	case Loss:
		text += fmt.Sprintf(", %.1f %%", 100*f.Amount)
	case Bandwidth:
		text += fmt.Sprintf(", %.0f Mbit/s", f.Amount)
	case Starve:
		text += fmt.Sprintf(", %.0f %% of a CPU", 100*f.Amount)
	case Clock:
		text += fmt.Sprintf(", %+.0f s", f.Amount)
	}
	return text + fmt.Sprintf(", %.1f s", f.Lasts.Seconds())
}

func nodeName(i int) string { return fmt.Sprintf("node-%d", i+1) }

func nodeNames(nodes []int) (names []string) {
	for _, i := range nodes {
		names = append(names, nodeName(i))
	}
	return names
}

// Options determine a script.
type Options struct {
	Seed   uint64
	Faults int
	Every  time.Duration // mean time from one fault to the next
	Nodes  int           // at least 3
	Kinds  []Kind        // to draw from
}

// Script is a sequence of faults by time.
type Script []Fault

func (s Script) String() string {
	var text strings.Builder
	for _, f := range s {
		fmt.Fprintln(&text, f)
	}
	return text.String()
}

// end returns the time at which the last fault ends.
func (s Script) end() (last time.Duration) {
	for _, f := range s {
		last = max(last, f.At+f.Lasts)
	}
	return last
}

// overlapping is the share of faults that begin before the last one ends.
const overlapping = 0.2

// Draw returns the script for some options.
func Draw(o Options) Script {
	if o.Nodes < 3 || len(o.Kinds) == 0 {
		panic("chaos: a script needs three nodes and a kind of fault")
	}
	rnd := rand.New(rand.NewPCG(o.Seed, uint64(o.Nodes)))
	s := make(Script, o.Faults)
	var at time.Duration
	for i := range s {
		f, settle := drawFault(rnd, o)
		f.N, f.At = i+1, at
		s[i] = f
		if rnd.Float64() < overlapping {
			at += time.Duration(rnd.Float64() * float64(f.Lasts))
		} else {
			at += f.Lasts + settle
		}
	}
	// Scale the times so that the mean is Every.
	if end := at; end > 0 {
		scale := float64(o.Every) * float64(o.Faults) / float64(end)
		for i := range s {
			s[i].At = time.Duration(float64(s[i].At) * scale)
		}
	}
	return s
}

// drawKind draws a kind by weight.
func drawKind(rnd *rand.Rand, of []Kind) distribution {
	total := 0
	for _, k := range of {
		total += distributionOf(k).weight
	}
	at := rnd.IntN(total)
	for _, k := range kinds {
		if slices.Contains(of, k.kind) {
			if at -= k.weight; at < 0 {
				return k
			}
		}
	}
	panic("chaos: kinds without a weight")
}

func distributionOf(k Kind) distribution {
	return kinds[slices.IndexFunc(kinds, func(d distribution) bool { return d.kind == k })]
}

func drawFault(rnd *rand.Rand, o Options) (Fault, time.Duration) {
	var f Fault
	k := drawKind(rnd, o.Kinds)
	f.Kind = k.kind
	f.Lasts = k.least + time.Duration(rnd.Float64()*float64(k.most-k.least)).Truncate(time.Millisecond)
	f.Node = rnd.IntN(o.Nodes)
	f.Coordinator = rnd.IntN(2) == 0
	between := func(least, most float64) float64 { return least + rnd.Float64()*(most-least) }
	switch f.Kind {
	case Partition:
		f.With = rnd.Perm(o.Nodes)[:o.Nodes/2] // see affected
	case OneWay:
		f.Direction = []Direction{Out, In, Pair}[rnd.IntN(3)]
		f.With = []int{(f.Node + 1 + rnd.IntN(o.Nodes-1)) % o.Nodes}
	case Delay:
		f.Amount = between(10, 150)
	case Loss:
		f.Amount = between(0.005, 0.05)
	case Bandwidth:
		f.Amount = between(5, 50)
	case Starve:
		f.Amount = between(0.1, 0.4)
	case Clock:
		f.Amount = between(1000, 1e6)
	}
	return f, k.settle
}

// affected returns the nodes that the others may lose, beginning with the victim: its side of a Partition, both nodes of a
// Pair, or the victim alone.
func (f Fault) affected(victim, nodes int) []int {
	all := append([]int{victim}, slices.DeleteFunc(slices.Clone(f.With), func(i int) bool { return i == victim })...)
	switch {
	case f.Kind == Partition:
		return all[:nodes/2]
	case f.Direction == Pair:
		return append(all, (victim+1)%nodes)[:2]
	}
	return all[:1]
}
