package step

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/tensors"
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
// rank up to each exchange, and exchange_checks.go finds corrupt parts.

// Exchanges returns the number of exchanges in an update.
func (t *Task) Exchanges() int { return len(t.Trained.Exchanges()) }

// HasExchanges reports whether the microbatches of an attempt depend on each other.
func HasExchanges(t *Task, a *Attempt) bool { return a.Kind == Update && t.Exchanges() > 0 }

// checkExchanges returns an error if the job has units of work that cannot exchange.
func (t *Task) checkExchanges() error {
	if t.Exchanges() == 0 || t.Job.Sync == nil {
		return nil
	}
	const text = "virtual workers compute independently, so they cannot share the statistics of a layer with " +
		"synchronized: true (remove one of the two)"
	return t.Job.Blame("sync", errors.New(text))
}

// exchangeRecord holds what the exchanges of an attempt have delivered so far. Given the complete record, the gradient
// of a microbatch is a pure function again, so any rank can compute it alone.
type exchangeRecord struct {
	sums     [][]float64 // the result of each exchange
	checksum uint32      // of all of these
	senders  []claim     // by microbatch: the rank that has sent its parts, and their checksum as they have arrived
}

func newExchangeRecord(t *Task, a *Attempt) *exchangeRecord {
	return &exchangeRecord{senders: make([]claim, Microbatches(t, a))}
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

// longestExchangeMessage returns the most bytes that a rank sends in an exchange, or 0 if the task has none.
func (t *Task) longestExchangeMessage() int {
	if t.Exchanges() == 0 {
		return 0
	}
	return exchangeLabelLen + 8*slices.Max(t.Trained.Exchanges())*MostUnits(t)
}

// exchangeBytes returns the memory of the exchanges on a node: two records, and some copies of all messages of an
// exchange.
func (t *Task) exchangeBytes() (bytes int64) {
	const copies = 3 // as sent, as received, and as received early for the next exchange
	for _, length := range t.Trained.Exchanges() {
		bytes += 2 * 8 * int64(length)
	}
	return bytes + copies*int64(t.longestExchangeMessage())
}

// ReceiveExchange completes the next exchange of an attempt. messages holds the Contribution.Exchange of each rank, and
// ranges its share. The engine continues when it is given the attempt again. An error means that the ranks are out of
// sync.
func ReceiveExchange(t *Task, a *Attempt, v *view.View, ranges []shard.Range, messages [][]byte) error {
	label, length := a.exchangeLabel(), t.Trained.Exchanges()[len(a.exchanged.sums)]
	for rank, message := range messages {
		want := len(label) + 8*length*ranges[rank].Len()
		if len(message) != want || !slices.Equal(message[:len(label)], label) {
			const text = "%s is out of sync: it did not send the contributions of %d microbatches to exchange %d of step %d"
			return fmt.Errorf(text, v.Members[rank].ID, ranges[rank].Len(), len(a.exchanged.sums)+1, a.Step)
		}
	}
	a.addExchange(length, ranges, messages)
	return nil
}

// addExchange adds up the parts in valid messages, and records the result.
func (a *Attempt) addExchange(length int, ranges []shard.Range, messages [][]byte) {
	r := a.exchanged
	parts := make([][]byte, len(r.senders)) // by microbatch; a rehearsal has only some
	for rank, share := range ranges {
		for i := range share.Len() {
			mb := a.Unit(share.Lo + i)
			parts[mb] = messages[rank][exchangeLabelLen+8*length*i:][:8*length]
			checksum := kernel.CRC32C(uint32(r.senders[mb].Digest), parts[mb])
			r.senders[mb] = claim{rank, mb, uint64(checksum)}
		}
	}
	sum := make([]float64, length)
	for _, part := range parts {
		for i := range len(part) / 8 {
			sum[i] += math.Float64frombits(binary.LittleEndian.Uint64(part[8*i:]))
		}
	}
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
