package dlnode_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

const xorJob = `
model: [dense: {units: 8, activation: tanh}, dense: {units: 1, activation: sigmoid}]
loss: binary_crossentropy
optimizer: {sgd: {learning_rate: 0.5}}
batch: {global: 4, microbatch: 1}
`

var (
	xor                  = must(job.ParseWithoutData("xor", []byte(xorJob)))
	model                = must(nn.Build(must(xor.Network()), []int{2}, nn.Target{Len: 1, Classes: 2}))
	xorInputs, xorLabels = []float32{0, 0, 0, 1, 1, 0, 1, 1}, []float32{0, 1, 1, 0}
)

// The whole system in small. Three nodes find each other by gossip, compute the gradients of their shards, and sum them
// in a ring over gRPC. One crashes, and the others finish with the bits of a single node.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const steps = 300

	a := start("a")
	b, c := start("b", a.gossip.Addr()), start("c", a.gossip.Addr())
	var nodes sync.WaitGroup
	for n, last := range map[*node]uint64{a: steps, b: steps, c: 100} {
		nodes.Go(func() {
			check(n.gossip.Await(ctx, 3))
			check(n.train(ctx, last))
			n.crash() // c in the middle of the run, and the others after its end
		})
	}
	nodes.Wait()

	alone := start("alone")
	defer alone.crash()
	check(alone.train(ctx, steps))

	fmt.Println("c has crashed after step", c.Step)
	areEqual := slices.Equal(a.Params, alone.Params) && slices.Equal(b.Params, alone.Params)
	fmt.Println("a and b have the bits of one node:", areEqual)
	fmt.Printf("%.0f\n", model.NewWorkspace(4).Forward(a.Params, &nn.Batch{N: 4, X: xorInputs}, nn.Key{}, false))
	// Output:
	// c has crashed after step 100
	// a and b have the bits of one node: true
	// [0 1 1 0]
}

// state is all that training has computed. Every node has a copy, so no node is needed by the others.
type state struct {
	Step   uint64
	Params []float32
}

type node struct {
	state
	name   string
	server *rpc.Server
	gossip *cluster.Node
}

// start starts a node's gRPC server, and announces it by gossip.
func start(name string, seeds ...string) *node {
	n := &node{name: name, state: state{Params: make([]float32, model.NumParams())}}
	model.Init(xor.Seed, n.Params)
	n.server = rpc.Serve(rpc.ServerConfig{Listener: must(net.Listen("tcp", "127.0.0.1:0")), Local: rpc.TCP})
	n.gossip = must(cluster.Join(cluster.Config{Name: name, Join: seeds}, n.server.Addr()))
	return n
}

// crash closes the node's sockets without a word to the other nodes.
func (n *node) crash() {
	n.server.Close()
	n.gossip.Close()
}

// train trains up to a step, with whichever nodes are alive.
func (n *node) train(ctx context.Context, last uint64) error {
	for {
		members, changed := n.gossip.Members()
		ring := rpc.StartRing(n.server, rpc.RingConfig{Self: n.name, Members: members})
		err := n.catchUp(ctx, ring)
		for err == nil && n.Step < last {
			err = n.step(ctx, ring)
		}
		ring.Close()
		if err == nil {
			return nil
		}
		select { // a failed step has changed nothing, so the next ring repeats it
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		}
	}
}

// catchUp takes the latest state of any member. After a failure, some members may be a step ahead.
func (n *node) catchUp(ctx context.Context, ring *rpc.Ring) error {
	all, err := ring.AllGather(ctx, must(json.Marshal(n.state)))
	for _, encoded := range all {
		var other state
		check(json.Unmarshal(encoded, &other))
		if other.Step > n.Step {
			n.state = other
		}
	}
	return err
}

// step computes this node's microbatches, and applies the mean gradient of all nodes.
func (n *node) step(ctx context.Context, ring *rpc.Ring) error {
	plan := shard.Plan{N: len(xorLabels), Global: xor.Batch.Global, Micro: xor.Batch.Microbatch, Seed: xor.Seed}
	own := shard.NewPace(ring.World()).Assign(plan.Microbatches(n.Step), 0)[ring.Rank()]

	size := len(n.Params)
	tensors, exponents := []exact.Window{{Hi: size}}, []int16{8} // fixed point for gradients below 2^8
	sum := exact.NewSum(tensors, plan.MaxMicrobatches())
	sum.Reset(exponents)
	work, gradient := model.NewWorkspace(plan.Micro), make([]float32, size)
	for mb := own.Lo; mb < own.Hi; mb++ {
		i := plan.Samples(n.Step, mb, nil)[0]
		work.Forward(n.Params, &nn.Batch{N: 1, X: xorInputs[2*i : 2*i+2], Y: xorLabels[i : i+1]}, nn.Key{}, false)
		work.Backward(n.Params, gradient, nil)
		sum.Add(gradient) // in integers, so the total does not depend on who adds what
	}

	mean, samples := make([]float32, size), float64(plan.Count(n.Step))
	divide := func(lo, _ int, total []float64, _ [][]byte, out []float32) uint64 {
		return exact.Finish(out, total, lo, tensors, exponents, sum.Bits(), samples)
	}
	if err := ring.AllReduce(ctx, allreduce.Op{Vec: sum.Acc(), Out: mean, Finish: divide}); err != nil {
		return err
	}
	var moments [][]float32 // plain SGD has none; those of Adam would be a part of the state
	optim.New(xor.Optimizer, size, 0).Step(n.Params, mean, moments, n.Step, 1)
	n.Step++
	return nil
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
