package allreduce_test

import (
	"fmt"
	"log"
	"slices"

	"github.com/dlnode/dlnode/allreduce"
)

// Three ranks sum their vectors in a ring. A queue takes the place of the network, which package rpc provides.
func Example() {
	type message struct {
		from, to int
		frame    allreduce.Frame
	}
	var queue []message
	sender := func(from int) allreduce.Emit {
		return func(peers []int, f allreduce.Frame) {
			f.Payload = slices.Clone(f.Payload)
			for _, to := range peers {
				queue = append(queue, message{from, to, f})
			}
		}
	}
	finish := func(_, _ int, total []float64, _ [][]byte, out []float32) (checksum uint64) {
		for i, x := range total {
			out[i] = float32(x)
			checksum += uint64(int64(x))
		}
		return checksum
	}

	vectors := [][]float64{{1, 2, 3}, {10, 20, 30}, {100, 200, 300}}
	ranks := make([]*allreduce.Reducer, len(vectors))
	sums := make([][]float32, len(vectors))
	for rank, vector := range vectors {
		ranks[rank] = allreduce.New(allreduce.Config{Rank: rank, World: len(vectors)})
		sums[rank] = make([]float32, len(vector))
		op := allreduce.Op{Seq: 1, Algorithm: allreduce.Ring, Vec: vector, Out: sums[rank], Finish: finish}
		if _, err := ranks[rank].Start(op, sender(rank)); err != nil {
			log.Fatal(err)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		m := queue[0]
		if err := ranks[m.to].Receive(m.from, m.frame, sender(m.to)); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(sums)
	// Output: [[111 222 333] [111 222 333] [111 222 333]]
}
