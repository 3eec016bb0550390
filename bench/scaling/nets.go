package main

import "math"

// Net is a model to train. A node has 8 cores, and each of them computes one microbatch a step.
type Net struct {
	Name    string
	Params  int
	Packed  float64 // bytes of a packed gradient by those of an unpacked one; see docs/design/packing.md
	Compute float64 // seconds for a microbatch on one core
}

// Nets are those of the examples, and a large one. Compute is from 'dlnode bench step' with one thread, for dense-100m 6
// operations for each parameter and sample at 100 GFLOP/s.
var Nets = []Net{
	{"mnist-mlp", 101_770, 0.44, 0.123e-3},
	{"mnist-cnn", 1_199_882, 0.62, 16.8e-3},
	{"imdb-lstm", 673_089, 0.24, 27.5e-3},
	{"cats-vs-dogs", 3_453_121, 0.31, 69.2e-3},
	{"dense-100m", 100_000_000, 0.62, 0.192},
}

// Link is what the network of a node provides.
type Link struct {
	Latency float64 // seconds, one way
	Rate    float64 // bytes a second, in each direction
}

// Network connects all nodes. Nodes in different zones use Far.
type Network struct {
	Name      string
	Near, Far Link
	Zones     int // named by 'dlnode run --zone'; 0 if none are
}

// payload is the part of an Ethernet link's rate that is left for payload: 1448 bytes of packets of 1514.
const payload = 1448. / 1514

func link(latency, gigabits float64) Link { return Link{latency, payload * gigabits * 1e9 / 8} }

// Networks are those of the tables.
var Networks = []Network{
	{Name: "1 Gbit/s", Near: link(50e-6, 1)},
	{Name: "10 Gbit/s", Near: link(30e-6, 10)},
	{Name: "100 Mbit/s, 10 ms", Near: link(10e-3, 0.1)},
	{Name: "3 sites", Near: link(50e-6, 1), Far: link(10e-3, 0.1), Zones: 3},
}

// zones returns the zone of each rank, nil if none are named.
func (n Network) zones(world int) []int {
	if n.Zones == 0 {
		return nil
	}
	all := make([]int, world)
	for r := range all {
		all[r] = r * n.Zones / world
	}
	return all
}

// CPU time of a node, measured on an AMD EPYC.
const (
	perMessage  = 13e-6   // to send a message, and as much to receive it
	perByte     = 0.4e-9  // to send a byte by TCP, and as much to receive and add it
	packSpeed   = 13e9    // bytes packed a second, and as many unpacked
	perParam    = 1.5e-9  // to check and update a parameter after the all-reduce
	perStep     = 50e-6   // for the rest of a step
	headerBytes = 150     // header of a rank with its frame
	frameBytes  = 48      // overhead of other frames
	smallFrame  = 8 << 10 // up to this payload, frames for one peer share a message
)

// unlimited is the rate of loopback, whose bytes take CPU time only.
var unlimited = math.Inf(1)
