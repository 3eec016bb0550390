package step

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
)

// In an exchange, each microbatch of a step contributes a vector of float64, its part, and receives the sum of all
// parts (see nn.Model.Exchanges). Every rank gets every part, and adds them in the order of the microbatches. So the
// sum does not depend on which rank has computed which microbatch (I4).
//
//	rank 0   ─ microbatches 0, 1 ─┐   ┌─ 0, 1 ─┐   ┌─ ... ─┐
//	rank 1   ─ microbatch 2 ──────┼───┼─ 2 ────┼───┼─ ... ─┼─► the all-reduce of the gradient
//	rank 2   ─ no work ───────────┘   └────────┘   └───────┘
//	                          exchange 0    exchange 1
//
// The parts of a rank travel as the header of an all-reduce without a vector. lockstep.go runs the microbatches of a
// rank up to each exchange, and exchange_checks.go finds corrupt parts. Large parts are summed in another way: see
// exchange_large.go.

// exchangeSize is what a microbatch sends in an exchange. Only a program gathers bytes, which follow the part.
type exchangeSize = traced.Exchange

// Exchanges returns the number of exchanges in a usual update.
func (t *Task) Exchanges() int { return t.messages.usualExchanges }

// mayExchange reports whether any attempt may have exchanges.
func (t *Task) mayExchange() bool { return len(t.messages.exchanges) > 0 }

// exchangesOf returns the exchanges of an attempt.
func (t *Task) exchangesOf(a *Attempt) []exchangeSize { return t.trainer.exchangesOf(a) }

// ExchangesOf returns the number of exchanges in an attempt.
func ExchangesOf(t *Task, a *Attempt) int { return len(t.exchangesOf(a)) }

// HasExchanges reports whether the microbatches of an attempt depend on each other.
func HasExchanges(t *Task, a *Attempt) bool { return ExchangesOf(t, a) > 0 }

// exchangeRecord holds what the exchanges of an attempt have delivered so far. Given the complete record, the gradient
// of a microbatch is a pure function again, so any rank can compute it alone.
type exchangeRecord struct {
	sums     [][]float64 // the result of each exchange
	checksum uint32      // of all of these
	gathered [][][]byte  // by exchange and microbatch
	senders  []claim     // by microbatch: the rank that has sent its parts, and their checksum as they have arrived

	// Of large exchanges.
	large              *largeSum // while one is in its second round
	sentSum, totalsSum uint64    // of this rank's integers, and of the totals, mod 2^64
}

func newExchangeRecord(t *Task, a *Attempt) *exchangeRecord {
	return &exchangeRecord{senders: make([]claim, Microbatches(t, a))}
}

// received is a traced.Received.
func (r *exchangeRecord) received(exchange int) ([]float64, [][]byte) {
	return r.sums[exchange], r.gathered[exchange]
}

// exchangeCode takes the place of a header's kind: see kindCodes.
const exchangeCode = 6

// exchangeLabel returns the first bytes of each rank's message in the next exchange of an attempt.
func (a *Attempt) exchangeLabel() []byte {
	label := make([]byte, 0, exchangeLabelLen)
	label = append(label, exchangeCode, uint8(a.Retries))
	label = binary.LittleEndian.AppendUint64(label, a.Transition)
	return binary.LittleEndian.AppendUint32(label, uint32(len(a.exchanged.sums)))
}

const exchangeLabelLen = 2 + 8 + 4

// exchangeSizes returns the most bytes of a rank's message in an exchange, and the most elements of its vector.
func (t *Task) exchangeSizes() (message, vector int) {
	for _, size := range t.messages.exchanges {
		message = max(message, exchangeLabelLen+sentBytes(size)*t.trainer.mostMicrobatches(t))
		if size.Values > LargeExchange {
			vector = max(vector, 2*size.Values)
		}
	}
	return message, vector
}

// exchangeBytes returns the memory of the exchanges on a node: two records, and what the largest exchange needs.
func (t *Task) exchangeBytes() int64 {
	const (
		copies       = 4         // of all messages: in the passes, as sent, as received, and as received early
		elementBytes = 8 + 4 + 8 // a term, a total, and a term of another rank that arrives early
	)
	if !t.mayExchange() {
		return 0
	}
	message, vector := t.exchangeSizes()
	return 2*t.messages.exchangedBytes + copies*int64(message) + elementBytes*int64(vector)
}

// ReceiveExchange is called when the all-reduce of [PrepareExchange] is complete. messages holds the
// Contribution.Exchange of each rank, and ranges its share. The engine continues when it is given the attempt again. An
// error means that the ranks are out of sync.
func ReceiveExchange(t *Task, a *Attempt, v *view.View, ranges []shard.Range, messages [][]byte) error {
	label, size := a.exchangeLabel(), t.exchangesOf(a)[len(a.exchanged.sums)]
	for rank, message := range messages {
		want := len(label)
		if a.exchanged.large == nil {
			want += sentBytes(size) * ranges[rank].Len()
		}
		if len(message) != want || !slices.Equal(message[:len(label)], label) {
			const text = "%s is out of sync: it did not send %d contributions to exchange %d of step %d"
			return fmt.Errorf(text, v.Members[rank].ID, ranges[rank].Len(), len(a.exchanged.sums)+1, a.Step)
		}
	}
	a.addExchange(size, ranges, messages)
	return nil
}

// addExchange records a complete round of an exchange, given its valid messages.
func (a *Attempt) addExchange(size exchangeSize, ranges []shard.Range, messages [][]byte) {
	switch r := a.exchanged; {
	case r.large != nil:
		sum, checksum := r.large.result()
		r.large, r.totalsSum = nil, r.totalsSum+checksum
		r.addSum(sum)
	case size.Values > LargeExchange:
		r.large = newLargeSum(size.Values, a.receiveParts(size, ranges, messages))
	default:
		r.addSum(sumInOrder(size.Values, a.receiveParts(size, ranges, messages)))
	}
}

// receiveParts returns the part that each microbatch has sent, and records its gathered bytes and the checksum of both.
// A rehearsal has only some microbatches, and the others are nil.
func (a *Attempt) receiveParts(size exchangeSize, ranges []shard.Range, messages [][]byte) [][]byte {
	r, bytes := a.exchanged, sentBytes(size)
	parts, gathered := make([][]byte, len(r.senders)), make([][]byte, len(r.senders))
	r.gathered = append(r.gathered, gathered)
	for rank, share := range ranges {
		for i := range share.Len() {
			mb := a.Unit(share.Lo + i)
			sent, end := messages[rank][exchangeLabelLen+bytes*i:][:bytes], bytes-size.GatheredBytes
			parts[mb], gathered[mb] = sent[:end], slices.Clone(sent[end:])
			checksum := kernel.CRC32C(uint32(r.senders[mb].Digest), sent)
			r.senders[mb] = claim{rank, mb, uint64(checksum)}
		}
	}
	return parts
}

// sumInOrder adds up encoded parts of some length.
func sumInOrder(length int, parts [][]byte) []float64 {
	sum := make([]float64, length)
	for _, part := range parts {
		for i := range len(part) / 8 {
			sum[i] += math.Float64frombits(binary.LittleEndian.Uint64(part[8*i:]))
		}
	}
	return sum
}

func (r *exchangeRecord) addSum(sum []float64) {
	unifyNaNs(sum)
	r.sums = append(r.sums, sum)
	r.checksum = kernel.CRC32C(r.checksum, tensors.Bytes(sum))
}

// unifyNaNs gives all NaNs the same bits, which otherwise depend on the processor.
func unifyNaNs(values []float64) {
	for i, x := range values {
		if x != x {
			values[i] = math.NaN()
		}
	}
}
