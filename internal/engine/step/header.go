package step

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// header is what each rank sends to all others with every all-reduce. They need it to validate the total before applying it.
type header struct {
	Transition    uint64
	Retries       uint8
	Kind          byte // see kindCodes
	Flags         byte
	Count         uint64    // samples in the rank's sums, as loaded
	IDSum         uint64    // of shard.Mix(id), mod 2^64
	Watch         uint64    // Checksums of the state before the change
	Audit         uint64    // likewise; 0 without an audit
	Nanos         uint64    // compute time of the rank
	Threads       uint64    // threads that it used
	GradSum       uint64    // of the rank's integers, mod 2^64, before the all-reduce
	AuditNanos    uint64    // duration of the rank's last audit
	DataWait      uint64    // the part of Nanos in which it waited for data
	Uncached      uint64    // see Contribution.Uncached
	CheckedAt     [2]uint64 // microbatches whose digests follow, 1-based; 0 is none
	CheckedDigest [2]uint64
	GradSeen      []int16                 // largest exponent in the gradient of each tensor
	ScalarSeen    []int16                 // likewise of the loss and of each metric
	Scalars       iter.Seq2[int, float64] // sums of loss and metrics by index, as integers on their grids; set by parse
	found         findings                // in a table that is read in place; set by parse
	feedHash      []byte                  // before the exchanges, in an attempt that consumes a batch of a feed
	exchanges     exchangeReport          // at the end of the header, in an attempt with exchanges
}

// The flags of a header.
const (
	FlagStop      = 1 << iota // the group ends after this all-reduce
	FlagLeave                 // and the sender leaves
	FlagAudit                 // all ranks audit the state at the next all-reduce: the sender will write it
	flagOverflow              // CheckedAt[0] is the rank's microbatch with the largest overflow
	FlagBaseKnown             // see Verdict.BaseKnown
	FlagCompiled              // see Verdict.Compiled
	flagCanUseCPU             // the rank has computed on another processor than its CPU: see Dispute.IsOnCPUs
)

var kindCodes = map[Kind]byte{Update: 1, Evaluate: 2, Restore: 3, Finish: 4, Farewell: 5, Pause: 7}

// EncodeHeader returns the header of this rank's contribution to an attempt. nanos is the rank's compute time, auditNanos the duration of
// its last audit. In a task with sparse tables, the rank's rows are attached, and [CompleteReduce] removes them again.
func EncodeHeader(t *Task, a *Attempt, c Contribution, w Checksums, flags byte, nanos, auditNanos uint64) []byte {
	h := header{
		Transition: a.Transition, Retries: uint8(a.Retries), Kind: kindCodes[a.Kind], Flags: flags,
		Count: c.Count, IDSum: c.IDSum, Watch: w.Watch, Audit: w.Audit,
		Nanos: nanos, Threads: uint64(c.Threads), AuditNanos: auditNanos,
		DataWait: uint64(c.DataWait), Uncached: uint64(c.Uncached),
	}
	if c.canUseCPU {
		h.Flags |= flagCanUseCPU
	}
	if a.Kind == Update {
		h.GradSeen, h.GradSum = c.Grad.Seen(), c.Grad.Ints()+c.Rows.ints()
		c.Rows.noteSeen(h.GradSeen)
	} else {
		h.GradSeen = nothingSeen(len(t.windows))
	}
	for i, mb := range a.SpotChecks {
		h.CheckedAt[i], h.CheckedDigest[i] = uint64(mb)+1, c.SpotDigests[i]
	}
	if o := c.overflow; o.excess > 0 && a.Dispute == nil { // in a dispute, the digest is that of the disputed microbatch
		h.Flags |= flagOverflow
		h.CheckedAt[0], h.CheckedDigest[0] = uint64(o.unit)+1, o.digest
	}
	var sums []float64
	if a.Kind == Update || a.Kind == Evaluate {
		h.ScalarSeen, sums = c.Scalars.Seen(), c.Scalars.Acc()
	} else {
		h.ScalarSeen = nothingSeen(len(t.metricsOf(a.Kind)))
		sums = make([]float64, t.numSums(a.Kind))
	}
	b := h.append(make([]byte, 0, t.headerLen(a.Kind)-t.findingsLen()-8*max(0, len(sums)-fewSums)))
	if t.findingsLen() > 0 {
		b = c.found.append(b)
	}
	if t.hasCosts(a.Kind) {
		b = c.nextCosts.append(b)
	}
	b = appendSums(b, sums, len(sums) > fewSums)
	if a.Fed != nil {
		b = append(b, a.Fed.Hash[:comparedHashBytes]...)
	}
	if HasExchanges(t, a) {
		b = c.exchanges.append(b)
	}
	b = t.trainer.appendResults(b, a, &c)
	if len(t.tables()) > 0 {
		b = c.Rows.attach(b)
	}
	return b
}

// nothingSeen returns the exponents of n sums without terms.
func nothingSeen(n int) []int16 { return slices.Repeat([]int16{exact.None}, n) }

const headerFixed = 3 + 15*8

// headerLen returns the maximum length of the headers of attempts of a kind, in bytes.
func (t *Task) headerLen(k Kind) int {
	optional := t.findingsLen() + t.costsLen(k) + t.exchangeReportLen(k)
	if t.HasFeed() {
		optional += comparedHashBytes
	}
	return headerFixed + 2*len(t.windows) + 2*len(t.metricsOf(k)) + optional + 8*t.numSums(k)
}

// fixed lists the 64-bit fields at the start of an encoded header.
func (h *header) fixed() [15]*uint64 {
	return [...]*uint64{
		&h.Transition, &h.Count, &h.IDSum, &h.Watch, &h.Audit, &h.Nanos, &h.Threads, &h.GradSum, &h.AuditNanos,
		&h.DataWait, &h.Uncached, &h.CheckedAt[0], &h.CheckedAt[1], &h.CheckedDigest[0], &h.CheckedDigest[1],
	}
}

// append encodes everything but the sums, which follow.
func (h *header) append(b []byte) []byte {
	b = append(b, h.Kind, h.Retries, h.Flags)
	for _, v := range h.fixed() {
		b = binary.LittleEndian.AppendUint64(b, *v)
	}
	for _, exps := range [][]int16{h.GradSeen, h.ScalarSeen} {
		for _, e := range exps {
			b = binary.LittleEndian.AppendUint16(b, uint16(e))
		}
	}
	return b
}

// parse decodes a header with the given numbers of tensors, metrics (including the loss) and metric sums. If nextCosts is not nil, the header
// has costs, which parse copies there. If groups is not 0, it has findings on a table of so many row groups.
func (h *header) parse(b []byte, tensors, metrics, sums, groups int, nextCosts []uint16) (err error) {
	if least := headerFixed + 2*tensors + 2*metrics; len(b) < least {
		return fmt.Errorf("invalid step header: %d bytes, want at least %d", len(b), least)
	}
	h.Kind, h.Retries, h.Flags = b[0], b[1], b[2]
	b = b[3:]
	for _, v := range h.fixed() {
		*v, b = binary.LittleEndian.Uint64(b), b[8:]
	}
	h.GradSeen, b = parseExps(b, tensors)
	h.ScalarSeen, b = parseExps(b, metrics)
	if groups > 0 {
		if h.found, b, err = parseFindings(b, groups); err != nil {
			return err
		}
	}
	if nextCosts != nil {
		if b, err = parseCosts(b, nextCosts); err != nil {
			return err
		}
	}
	if len(b) > 8*sums {
		return fmt.Errorf("invalid step header: %d bytes of sums, want at most %d", len(b), 8*sums)
	}
	h.Scalars, err = parseSums(b, sums)
	return err
}

func parseExps(b []byte, n int) (exps []int16, rest []byte) {
	exps = make([]int16, n)
	for i := range exps {
		exps[i] = int16(binary.LittleEndian.Uint16(b[2*i:]))
	}
	return exps, b[2*n:]
}

// HeaderWatchSum returns the sender's WatchSum from a header that Judge has accepted.
func HeaderWatchSum(b []byte) uint64 { return binary.LittleEndian.Uint64(b[3+3*8:]) }

// HeaderGradSum returns the sum of a rank's integers from a header that Judge has accepted.
func HeaderGradSum(b []byte) uint64 { return binary.LittleEndian.Uint64(b[3+7*8:]) }

// claims lists the digests that a rank reports.
func (h *header) claims(rank int) (all []claim) {
	for i, at := range h.CheckedAt {
		if at > 0 {
			all = append(all, claim{rank, int(min(at, math.MaxInt32)) - 1, h.CheckedDigest[i]})
		}
	}
	return all
}

// overflowClaim returns the digest of the rank's microbatch with the largest overflow.
func (h *header) overflowClaim(rank int) (c claim, reported bool) {
	if h.Flags&flagOverflow == 0 || h.CheckedAt[0] == 0 {
		return claim{}, false
	}
	return h.claims(rank)[0], true
}

// WithSizes returns c with the sizes of the largest all-reduce of a task.
func WithSizes(t *Task, c allreduce.Config) allreduce.Config {
	c.MaxElements, c.MaxHeader = SumLen(t), max(t.headerLen(Update), t.headerLen(Evaluate))
	c.MaxHeader, c.SplitHeaders = c.MaxHeader+int(t.attachedLen()), len(t.tables()) > 0
	if results := t.messages.resultBytes; results > 0 {
		c.MaxHeader, c.SplitHeaders = c.MaxHeader+results, true
	}
	if t.mayExchange() {
		message, vector := t.exchangeSizes()
		c.MaxElements, c.MaxHeader, c.SplitHeaders = max(c.MaxElements, vector), max(c.MaxHeader, message), true
	}
	if t.messages.hasFurtherSteps { // these bounds allocate nothing
		const mostValues = traced.MaxMessageBytes / 4
		// MaxMessageBytes counts a short sum once, but each microbatch sends its part as it is.
		shortSums := int64(t.trainer.mostMicrobatches(t)) * int64(sentBytes(exchangeSize{Values: LargeExchange}))
		c.MaxElements = max(c.MaxElements, 2*mostValues)
		c.MaxHeader = int(min(int64(c.MaxHeader)+traced.MaxMessageBytes+shortSums, math.MaxInt32))
	}
	return c
}

// PrepareAllReduce sets up op for an update: it sums s.Grad over all ranks and writes the mean to s.Mean, quantized if the job has sync.
// The divisor follows from the plan, so that a total can be divided before all headers have arrived. If the ranks loaded different
// samples, Judge ends the run.
func PrepareAllReduce(t *Task, op *allreduce.Op, a *Attempt, s Sums) {
	if a.Alone && a.isKept {
		return
	}
	prepareMean(t, op, a, s, t.scheme.divisor(t, a))
	t.scheme.quantizeMean(t, a, op)
}

// prepareMean makes op sum s.Grad and divide the total. If the engine has already computed the mean into s.Mean, the op does nothing.
func prepareMean(t *Task, op *allreduce.Op, a *Attempt, s Sums, divisor float64) {
	op.Eager = true
	op.Vec, op.Out = s.Grad.Memory(), s.Mean
	if a.Alone && s.Grad.Direct() { // an Open op starts before the engine has reset the sum of the previous attempt
		sum := s.Grad.Ints()
		op.Finish = func(lo, _ int, _ []float64, _ [][]byte, _ []float32) uint64 {
			if lo > 0 {
				return 0
			}
			return sum // of all elements; no total was stored, so no bit flip can have changed one
		}
		return
	}
	if !op.Open {
		op.Vec = s.Grad.Acc()
	}
	op.Short = s.Grad.Short
	bits := s.Grad.Bits()
	op.Finish = func(lo, hi int, total []float64, _ [][]byte, out []float32) uint64 {
		return exact.Finish(out, total, lo, t.windows, a.GradExps, bits, divisor)
	}
}
