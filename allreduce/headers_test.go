package allreduce

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// messagesOf runs one op on a tiny vector and returns the number of messages that the busiest rank sends. As in package rpc, a message
// has all frames for one peer that one event causes.
func messagesOf(t *testing.T, a Algorithm, size int) (most int) {
	type message struct {
		from, to int
		frames   [][]byte
	}
	var queue []*message
	sent, reducers, outs := make([]int, size), make([]*Reducer, size), make([][]float32, size)
	event := func(from int) Emit {
		open := map[int]*message{}
		return func(to []int, f Frame) {
			for _, peer := range to {
				if open[peer] == nil {
					open[peer] = &message{from: from, to: peer}
					queue = append(queue, open[peer])
					sent[from]++
				}
				open[peer].frames = append(open[peer].frames, f.Append(nil))
			}
		}
	}
	for rank := range size {
		reducers[rank], outs[rank] = New(Config{Rank: rank, World: size}), make([]float32, 1)
		meshed(reducers[rank])
		op := Op{Seq: 1, Algorithm: a, Header: []byte(header(rank, 1)), Vec: []float64{float64(rank)}, Out: outs[rank], Finish: plain}
		if _, err := reducers[rank].Start(op, event(rank)); err != nil {
			t.Fatal(err)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		m := queue[0]
		emit := event(m.to)
		for _, wire := range m.frames {
			f, err := ParseFrame(wire)
			if err == nil {
				err = reducers[m.to].Receive(m.from, f, emit)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	for rank, r := range reducers {
		headers, done := r.Done()
		if !done || outs[rank][0] != float32(size*(size-1)/2) {
			t.Fatalf("rank %d: done is %v, the sum is %v", rank, done, outs[rank][0])
		}
		for q, h := range headers {
			if string(h) != header(q, 1) {
				t.Fatalf("rank %d has the header %q of rank %d", rank, h, q)
			}
		}
		most = max(most, sent[rank])
	}
	return most
}

func TestMessagesOfARankGrowWithTheLogarithmOfTheWorld(t *testing.T) {
	for _, size := range longtest.Or([]int{17, 32, 65}, []int{17, 32, 100, 128, 129}) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			depth := bits.Len(uint(size - 1))
			if got := messagesOf(t, Binomial, size); got > 2*depth {
				t.Errorf("binomial: %d messages, want at most %d for the headers and as many for the vector", got, depth)
			}
			if got, want := messagesOf(t, Ring, size), 4+size/ringBundle; got > want {
				t.Errorf("ring: %d messages, want at most %d", got, want)
			}
			if got := len(peersOf(0, size, nil)); got > 2*depth {
				t.Errorf("%d links, want at most %d", got, 2*depth)
			}
		})
	}
}

// splitting returns rank 1 of 3, which accepts headers of up to 40 bytes in pieces of 16.
func splitting() *Reducer {
	return New(Config{Rank: 1, World: 3, Fence: testFence, SegmentBytes: 16, MaxElements: 12, MaxHeader: 40, SplitHeaders: true})
}

func TestThePiecesOfALongHeaderAreForwardedAsTheyArrive(t *testing.T) {
	r := splitting()
	startThree(t, r, Ring)
	const from = 2 // whose header rank 1 forwards to rank 0
	for _, piece := range []Frame{
		frameOf(Ring, Header, from, 1, 16), frameOf(Ring, Header, from, 2, 16), frameOf(Ring, Header, from, 0, 5),
	} {
		var forwarded []string
		err := r.Receive(from, piece, func(_ []int, f Frame) { forwarded = append(forwarded, f.String()) })
		if err != nil || !slices.Equal(forwarded, []string{piece.String()}) {
			t.Errorf("%v: forwarded %v, with the error %v", piece, forwarded, err)
		}
	}
}

func TestInvalidPiecesOfAHeaderAreRejected(t *testing.T) {
	piece := func(number uint32, bytes int) Frame { return frameOf(Direct, Header, 0, number, bytes) }
	for want, frames := range map[string][]Frame{
		"expected piece 1 of the header":       {piece(2, 16)},
		"expected piece 2 of the header, with": {piece(1, 16), piece(2, 15)},
		"a piece of a header has at most 16":   {piece(0, 17)},
		"a header has at most 40 bytes":        {piece(1, 16), piece(2, 16), piece(0, 9)},
		"duplicate header":                     {piece(0, 3), piece(1, 16)},
	} {
		r := splitting()
		meshed(r)
		startThree(t, r, Direct)
		for i, f := range frames {
			err := r.Receive(0, f, nowhere)
			if isLast := i == len(frames)-1; isLast != (err != nil) || isLast && !strings.Contains(err.Error(), want) {
				t.Errorf("frame %d: got %v, want %q for the last frame", i+1, err, want)
			}
		}
	}
}
