package dlnode_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/cluster/view"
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
epochs: 300
`

var xorInputs, xorLabels = []float32{0, 0, 0, 1, 1, 0, 1, 1}, []float32{0, 1, 1, 0}

// A data-parallel training loop, with all nodes in one goroutine. Package train adds gRPC, threads and recovery.
func Example() {
	j := must(job.ParseWithoutData("xor", []byte(xorJob)))
	model := must(nn.Build(must(j.Network()), []int{2}, nn.Target{Len: 1, Classes: 2}))
	world := discover("a", "b", "c")
	params := fit(j, model, world)
	fmt.Println(world, "nodes give the same bits as one:", slices.Equal(params, fit(j, model, 1)))

	dir := must(os.MkdirTemp("", "xor"))
	defer os.RemoveAll(dir)
	store := must(checkpoint.Open(checkpoint.OS(), dir))
	tensors := []checkpoint.Tensor{{Name: "params", Shape: []int{len(params)}, Data: params}}
	saved := must(store.Save(&checkpoint.Snapshot{Job: j.Canonical(), Meta: []byte("{}"), Model: tensors}))
	loaded := must(store.Load(saved.Path)).Model[0].Data
	fmt.Printf("%.0f\n", model.NewWorkspace(4).Forward(loaded, &nn.Batch{N: 4, X: xorInputs}, nn.Key{}, false))
	// Output:
	// 3 nodes give the same bits as one: true
	// [0 1 1 0]
}

// discover starts gossip for each node, and returns the number of nodes that have joined.
func discover(names ...string) int {
	var addresses []string
	for _, name := range names {
		cfg := cluster.Config{Name: name, Incarnation: cluster.NewIncarnation(), Join: addresses, Wait: true}
		node := must(cluster.Start(cfg, view.Fact{ID: name, Incarnation: cfg.Incarnation}, func(cluster.Event) {}))
		defer node.Close()
		check(node.Joined(context.Background()))
		addresses = append(addresses, node.Addr())
	}
	return len(addresses)
}

// fit trains a replica of the model on each rank, and returns the parameters of the first.
func fit(j *job.Job, model *nn.Model, world int) []float32 {
	n := model.NumParams()
	plan := shard.Plan{N: len(xorLabels), Global: j.Batch.Global, Micro: j.Batch.Microbatch, Seed: j.Seed}
	sgd := optim.New(j.Optimizer, n, 0)
	work, gradient := model.NewWorkspace(plan.Micro), make([]float32, n)
	tensors, exponents := []exact.Window{{Hi: n}}, []int16{8} // fixed point for gradients below 2^8
	replicas := make([][]float32, world)
	for rank := range replicas {
		replicas[rank] = make([]float32, n)
		model.Init(j.Seed, replicas[rank])
	}
	for step := range uint64(j.Epochs) { // an epoch has one step
		ops := make([]allreduce.Op, world)
		for rank, own := range shard.NewPace(world).Assign(plan.Microbatches(step), 0) {
			sum := exact.NewSum(tensors, plan.MaxMicrobatches())
			sum.Reset(exponents)
			for mb := own.Lo; mb < own.Hi; mb++ {
				i := plan.Samples(step, mb, nil)[0]
				batch := &nn.Batch{N: 1, X: xorInputs[2*i : 2*i+2], Y: xorLabels[i : i+1]}
				work.Forward(replicas[rank], batch, nn.Key{}, false)
				work.Backward(replicas[rank], gradient, nil)
				sum.Add(gradient) // in integers, so that the order does not matter
			}
			mean := func(lo, _ int, total []float64, _ [][]byte, out []float32) uint64 {
				return exact.Finish(out, total, lo, tensors, exponents, sum.Bits(), float64(plan.Count(step)))
			}
			ops[rank] = allreduce.Op{Seq: 1, Vec: sum.Acc(), Out: make([]float32, n), Finish: mean}
		}
		allReduce(ops)
		for rank, params := range replicas {
			sgd.Step(params, ops[rank].Out, nil, step, 1)
		}
	}
	return replicas[0]
}

// allReduce completes the op of each rank. A queue of deliveries takes the place of the network.
func allReduce(ops []allreduce.Op) {
	ranks := make([]*allreduce.Reducer, len(ops))
	var queue []func() error
	var sender func(from int) allreduce.Emit
	sender = func(from int) allreduce.Emit {
		return func(peers []int, f allreduce.Frame) {
			f.Payload = slices.Clone(f.Payload)
			for _, to := range peers {
				queue = append(queue, func() error { return ranks[to].Receive(from, f, sender(to)) })
			}
		}
	}
	for rank, op := range ops {
		ranks[rank] = allreduce.New(allreduce.Config{Rank: rank, World: len(ops)})
		must(ranks[rank].Start(op, sender(rank)))
	}
	for ; len(queue) > 0; queue = queue[1:] {
		check(queue[0]())
	}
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
