package step

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
)

// One corrupt part spoils the gradients of all microbatches, so the checks of gradients alone would blame any rank.
// These checks come first:
//
//	corrupt in transit    the parts that a rank has received are not those that were sent; the attempt is retried
//	added incorrectly     a rank has other sums than the majority, from the same parts; it is faulty
//	computed incorrectly  the digest of a microbatch covers its parts, so a spot check raises a dispute
//
// A dispute is decided with the record of the attempt that has raised it, and not with the exchanges of the retry. Each
// rank computes every microbatch from the recorded sums, and compares its parts with the recorded ones. If a part
// differs, the ranks vote on that part, and not on the disputed gradient, which it may have spoiled on a healthy rank.

// exchangeReport is what a header says about the exchanges of its attempt.
type exchangeReport struct {
	Sent     uint64 // the sum of partsTerm over the rank's microbatches, and of its integers in large exchanges
	Received uint64 // likewise over all microbatches, as their parts and totals have arrived
	Sums     uint64 // exchangeRecord.checksum

	// In a dispute, the first microbatch whose parts differ from the record, 1-based; 0 is none.
	DiffersAt     uint64
	DiffersDigest uint64 // the checksum of its parts, as this rank has computed them
}

const exchangeReportLen = 5 * 8

// exchangeReportLen returns the bytes of the exchangeReport in the headers of attempts of a kind.
func (t *Task) exchangeReportLen(k Kind) int {
	if k != Update && !t.messages.exchangesInTests || !t.mayExchange() {
		return 0
	}
	return exchangeReportLen
}

func (r *exchangeReport) fields() [5]*uint64 {
	return [...]*uint64{&r.Sent, &r.Received, &r.Sums, &r.DiffersAt, &r.DiffersDigest}
}

func (r *exchangeReport) append(b []byte) []byte {
	for _, field := range r.fields() {
		b = binary.LittleEndian.AppendUint64(b, *field)
	}
	return b
}

// cutFrom decodes the end of a header, and returns the bytes before it.
func (r *exchangeReport) cutFrom(header []byte) (rest []byte, err error) {
	end := len(header) - exchangeReportLen
	if end < 0 {
		return nil, fmt.Errorf("invalid step header: %d bytes, want at least %d", len(header), exchangeReportLen)
	}
	for i, field := range r.fields() {
		*field = binary.LittleEndian.Uint64(header[end+8*i:])
	}
	return header[:end], nil
}

// partsTerm returns a number for the checksum of a microbatch's parts, which can be summed in any order.
func partsTerm(microbatch int, checksum uint64) uint64 {
	return shard.Mix(uint64(microbatch)<<32 | checksum)
}

// noteParts records the checksum of the parts of the pass that has just ended.
func (w *worker) noteParts() {
	mb, checksum := w.current.loaded.index, uint64(w.lockstep.checksum)
	switch disputed := w.attempt.Dispute.record(); {
	case !w.checking:
		w.sentParts += partsTerm(mb, checksum)
	case disputed != nil:
		w.engine.recomputedParts[mb] = checksum
	}
}

// exchangeReport returns the report on a complete attempt.
func (e *Engine) exchangeReport(a *Attempt) exchangeReport {
	r := exchangeReport{Sent: a.exchanged.sentSum, Received: a.exchanged.totalsSum, Sums: uint64(a.exchanged.checksum)}
	for _, w := range e.workers {
		r.Sent += w.sentParts
	}
	for mb, sender := range a.exchanged.senders {
		r.Received += partsTerm(mb, sender.Digest)
	}
	if disputed := a.Dispute.record(); disputed != nil {
		for mb, sender := range disputed.senders {
			if e.recomputedParts[mb] != sender.Digest {
				r.DiffersAt, r.DiffersDigest = uint64(mb)+1, e.recomputedParts[mb]
				break
			}
		}
	}
	return r
}

// record returns the exchanges of the attempt that has raised a dispute, or nil if that had none. d may be nil.
func (d *Dispute) record() *exchangeRecord {
	if d == nil {
		return nil
	}
	return d.exchanged
}

// recordFor returns the record from which a pass of an attempt takes its sums. A spot check in another attempt than
// an update computes its microbatch as a batch of its own, on every rank.
func (a *Attempt) recordFor(isSpotCheck bool) *exchangeRecord {
	if isSpotCheck && a.Dispute != nil {
		return a.Dispute.exchanged
	}
	if isSpotCheck && a.Kind != Update {
		return nil
	}
	return a.exchanged
}

// checkExchanges compares what the ranks report about the exchanges of an attempt, and about those of its dispute.
func (j *judge) checkExchanges() {
	if !HasExchanges(j.task, j.attempt) {
		return
	}
	j.compareDisputedParts()
	if j.verdict.hasFailed() {
		return
	}
	var sent uint64
	sums := make([][]byte, len(j.headers))
	for rank, h := range j.headers {
		sent += h.exchanges.Sent
		sums[rank] = fmt.Appendf(nil, "%016x", h.exchanges.Sums)
	}
	odd, isKnown := view.Odd(sums)
	if !isKnown || slices.ContainsFunc(j.headers, func(h header) bool { return h.exchanges.Received != sent }) {
		j.retryForFault(j.attempt.again(), "checksum mismatch after an exchange")
		return
	}
	for _, rank := range odd {
		const text = "%s computed the sums of the exchanges of step %d with a different result than %d other nodes: " +
			"it has a faulty processor or memory"
		evidence := fmt.Sprintf(text, j.view.Members[rank].ID, j.attempt.Step, len(sums)-len(odd))
		j.verdict.Faults = append(j.verdict.Faults, Fault{rank, evidence})
		j.verdict.Rollback = true
	}
}

// compareDisputedParts finds the faulty rank if any rank has computed other parts than the record of a dispute has.
func (j *judge) compareDisputedParts() {
	disputed := j.attempt.Dispute.record()
	if disputed == nil {
		return
	}
	first := len(disputed.senders)
	for _, h := range j.headers {
		if at := h.exchanges.DiffersAt; at > 0 && at <= uint64(first) {
			first = int(at) - 1
		}
	}
	if first == len(disputed.senders) {
		return
	}
	sender := disputed.senders[first]
	now := make([]claim, len(j.headers))
	for rank, h := range j.headers {
		now[rank] = claim{rank, first, sender.Digest}
		if h.exchanges.DiffersAt == uint64(first)+1 {
			now[rank].Digest = h.exchanges.DiffersDigest
		}
	}
	what := fmt.Sprintf("the contributions of microbatch %d to the exchanges of step %d", first, j.attempt.Step)
	j.blameOddClaims(what, []claim{sender}, now)
}

// A PartFault changes a microbatch's part of an exchange, as a faulty processor would. Workers call it.
type PartFault func(a *Attempt, microbatch, exchange int, part []float64)

// InjectPartFault makes the engine compute incorrect parts, for tests.
func (e *Engine) InjectPartFault(f PartFault) { e.partFault = f }

func (w *worker) injectPartFault(part []float64) {
	if f := w.engine.partFault; f != nil {
		f(w.attempt, w.current.loaded.index, w.lockstep.done, part)
	}
}
