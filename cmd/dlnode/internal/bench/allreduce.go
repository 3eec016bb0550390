package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
)

// Sweep lists the measurements: each kind and size.
type Sweep struct {
	Sizes  []int64 // of the float32 vector in bytes, multiples of 4
	Kinds  []Kind
	Time   time.Duration // for each kind and size, over all rounds
	Rounds int           // number of turns into which Time is divided
	TLS    bool          // for the groups; socket rings are never encrypted
	Local  rpc.Transport // fastest transport allowed within a machine
	Rate   float64       // of the links, in bit/s; 0 if not known

	// Algorithms are compared in turns, for the kinds Train and Bare. If there are none, Auto is measured.
	Algorithms []allreduce.Algorithm

	Progress func(text string) // called before each measurement
}

// CheckAlgorithm returns an error unless a number of ranks can use an algorithm. They are all in one zone.
func CheckAlgorithm(a allreduce.Algorithm, world int) error {
	possible := append(allreduce.Algorithms(world, nil), allreduce.Auto)
	if !slices.Contains(possible, a) {
		return fmt.Errorf("%v is not possible for %d nodes in one zone (want one of %v)", a, world, possible)
	}
	return nil
}

// Row has the results for one kind, size and number of ranks.
//
// Ranks perform one op after another. A rank that is late finds everything there and takes almost no time, so P10 may be far below
// the real time of an op. For small vectors use the mean, which is the total time by the number of ops.
//
// With s the bytes of the vector (4 for each element, whatever is sent), t the mean and n the ranks, the algorithm bandwidth is s/t
// and the bus bandwidth s/t·2(n−1)/n, as in nccl-tests. A GB is 10^9 bytes.
type Row struct {
	World      int     `json:"world"`
	Bytes      int64   `json:"bytes"`
	Kind       Kind    `json:"kind"`
	Over       string  `json:"over"` // transports of the links
	Ops        int     `json:"ops"`
	MeanUS     float64 `json:"mean_us"` // this and the next three are of rank 0
	MedianUS   float64 `json:"median_us"`
	P10US      float64 `json:"p10_us"`
	P90US      float64 `json:"p90_us"`
	AlgBW      float64 `json:"algbw_gb_s"`
	BusBW      float64 `json:"busbw_gb_s"`
	CPUPerGB   float64 `json:"cpu_s_per_gb"`         // for 10^9 bytes of vectors, summed over ranks
	SentBytes  int64   `json:"sent_bytes"`           // payload that a rank sends in an op, on average
	ShareOfTCP float64 `json:"share_of_tcp"`         // of the bandwidth of the socket ring; 0 if that was not measured
	ShareOfBus float64 `json:"share_of_link"`        // BoundUS by MeanUS; 0 if the links' rate is not known
	BoundUS    float64 `json:"link_bound_us"`        // what the links take for SentBytes
	Spread     float64 `json:"spread_of_rank_times"` // greatest median of a rank by the least one

	AllReduce string `json:"all_reduce,omitempty"` // the algorithm that was requested; empty for a socket ring
	Schedule  string `json:"schedule,omitempty"`   // the algorithm that ran; several are separated by commas
}

// Report has the results of a sweep.
type Report struct {
	When    time.Time `json:"when"`
	TLS     bool      `json:"tls"`
	Rate    float64   `json:"link_bits_per_s"`
	Workers []Worker  `json:"workers"`
	Rows    []Row     `json:"rows"`

	compares bool // the sweep names algorithms, so the table shows them
}

// Bounds for the number of ops in a measurement.
const (
	leastOps = 5
	mostOps  = 5000
)

// Run performs all measurements with a number of ranks, 2 or more, and adds them to r. After an error, r has the results so far.
func (c *Conductor) Run(ctx context.Context, s Sweep, world int, r *Report) error {
	r.TLS, r.Rate, r.Workers = s.TLS || c.protected, s.Rate, c.Workers
	r.compares = len(s.Algorithms) > 0
	if err := c.open(ctx, &s, world); err != nil {
		return err
	}
	encryption := "without TLS"
	if s.TLS {
		encryption = "with TLS"
	}
	for _, bytes := range s.Sizes {
		s.Progress(fmt.Sprintf("%d ranks, %s, %s", world, Size(bytes), encryption))
		rows, err := c.sizeOf(ctx, &s, world, bytes)
		if err != nil {
			return err
		}
		r.Rows = append(r.Rows, rows...)
	}
	_, err := askAll[struct{}](ctx, c, world, same(request{Close: &struct{}{}}))
	return err
}

// tally adds up the turns of a kind with an algorithm.
type tally struct {
	measureRequest // of a turn

	times [][]time.Duration
	cpu   time.Duration
	bytes uint64
	over  []rpc.Transport
	used  []allreduce.Algorithm
}

// tallies returns an empty tally for each row of a size.
func (s *Sweep) tallies(world int, bytes int64) (all []*tally) {
	for _, kind := range s.Kinds {
		algorithms := []allreduce.Algorithm{allreduce.Auto}
		if kind.reduces() && len(s.Algorithms) > 0 {
			algorithms = s.Algorithms
		}
		for _, a := range algorithms {
			turn := measureRequest{Kind: kind, Algorithm: a, Elements: int(bytes / 4)}
			all = append(all, &tally{measureRequest: turn, times: make([][]time.Duration, world)})
		}
	}
	return all
}

// reduces reports whether a kind is an all-reduce, and not a socket ring.
func (k Kind) reduces() bool { return k == Train || k == Bare }

// sizeOf measures all kinds and algorithms in turns for one size.
func (c *Conductor) sizeOf(ctx context.Context, s *Sweep, world int, bytes int64) (rows []Row, err error) {
	tallies := s.tallies(world, bytes)
	for _, t := range tallies {
		t.Warm, t.Ops = 2, 3
		trial, err := c.measure(ctx, world, t.measureRequest)
		if err != nil {
			return nil, err
		}
		t.Warm, t.Ops = 1, opsFor(s, trial)
	}
	for range s.Rounds {
		for _, t := range tallies {
			all, err := c.measure(ctx, world, t.measureRequest)
			if err != nil {
				return nil, err
			}
			for rank, m := range all {
				t.times[rank] = append(t.times[rank], m.Times...)
				t.cpu += m.CPU
				t.bytes += m.Bytes
				t.over = append(t.over, m.Over...)
			}
			t.used = append(t.used, all[0].Used)
		}
	}
	for _, t := range tallies {
		rows = append(rows, t.row(s, bytes, t.Kind))
	}
	if tcp := slices.IndexFunc(rows, func(r Row) bool { return r.Kind == TCP }); tcp >= 0 {
		for i := range rows {
			rows[i].ShareOfTCP = ratio(rows[i].AlgBW, rows[tcp].AlgBW)
		}
	}
	return rows, nil
}

// opsFor returns the number of ops for a turn, from the times of a trial.
func opsFor(s *Sweep, trial []measured) int {
	ops := int(s.Time / max(Mean(trial[0].Times), time.Microsecond))
	ops = min(max(ops, leastOps), mostOps)
	return (ops + s.Rounds - 1) / s.Rounds
}

func (t *tally) row(s *Sweep, bytes int64, kind Kind) Row {
	var medians []float64
	for _, times := range t.times {
		medians = append(medians, QuantilesOf(times).Median)
	}
	world, ops := len(t.times), len(t.times[0])
	q, mean := QuantilesOf(t.times[0]), Mean(t.times[0])
	row := Row{
		World: world, Bytes: bytes, Kind: kind, Over: overCell(kind, t.over), Ops: ops,
		MeanUS: micros(mean), MedianUS: q.Median, P10US: q.P10, P90US: q.P90,
		AlgBW: AlgorithmBandwidth(bytes, mean), BusBW: BusBandwidth(bytes, mean, world),
		CPUPerGB:  ratio(t.cpu.Seconds(), float64(bytes)*float64(ops)/1e9),
		SentBytes: int64(t.bytes / uint64(ops*world)),
		Spread:    ratio(slices.Max(medians), slices.Min(medians)),
	}
	row.BoundUS = ratio(float64(row.SentBytes)*8*1e6, s.Rate)
	row.ShareOfBus = ratio(row.BoundUS, row.MeanUS)
	if kind.reduces() {
		row.AllReduce, row.Schedule = t.Algorithm.String(), distinct(t.used)
	}
	return row
}

// overCell lists the transports of a kind's links.
func overCell(kind Kind, links []rpc.Transport) string {
	if len(links) == 0 {
		return string(kind) // socket ring
	}
	return distinct(links)
}

// distinct lists the names of values, each once.
func distinct[T interface {
	cmp.Ordered
	fmt.Stringer
}](values []T) string {
	slices.Sort(values)
	var names []string
	for _, v := range slices.Compact(values) {
		names = append(names, v.String())
	}
	return strings.Join(names, ", ")
}

// what returns the kind of a row, with its algorithm if the report compares them: "train, auto (direct)".
func (r *Report) what(row Row) string {
	switch {
	case !r.compares || row.AllReduce == "":
		return string(row.Kind)
	case row.AllReduce == row.Schedule:
		return fmt.Sprintf("%s, %s", row.Kind, row.AllReduce)
	}
	return fmt.Sprintf("%s, %s (%s)", row.Kind, row.AllReduce, row.Schedule)
}

func micros(d time.Duration) float64 { return float64(d) / 1e3 }

// Table returns a header and the results, formatted.
func (r *Report) Table() [][]any {
	t := [][]any{{"ranks", "size", "what", "over", "ops", "mean", "median", "p10", "p90", "algbw GB/s", "busbw GB/s", "CPU s/GB", "sent", "of TCP"}}
	if r.Rate > 0 {
		t[0] = append(t[0], "of link")
	}
	for _, row := range r.Rows {
		t = append(t, []any{
			row.World, Size(row.Bytes), r.what(row), row.Over, row.Ops, timeCell(row.MeanUS), timeCell(row.MedianUS), timeCell(row.P10US), timeCell(row.P90US),
			fixed(row.AlgBW, 3), fixed(row.BusBW, 3), fixed(row.CPUPerGB, 2), Size(row.SentBytes), share(row.ShareOfTCP), share(row.ShareOfBus),
		}[:len(t[0])])
	}
	return t
}

// fixed formats a number with so many decimals.
func fixed(x float64, decimals int) string { return strconv.FormatFloat(x, 'f', decimals, 64) }

// timeCell formats microseconds, or milliseconds from 1000 on.
func timeCell(us float64) string {
	if us < 1000 {
		return fmt.Sprintf("%.0f µs", us)
	}
	return fmt.Sprintf("%.2f ms", us/1e3)
}

// share formats a ratio in percent, "-" if it is not known.
func share(x float64) string {
	if x == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f %%", 100*x)
}

// units of sizes, the greatest first.
var units = []struct {
	name  string
	bytes int64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}}

// Size formats a number of bytes.
func Size(bytes int64) string {
	for _, u := range units {
		switch {
		case bytes >= u.bytes && bytes%u.bytes == 0:
			return fmt.Sprintf("%d %s", bytes/u.bytes, u.name)
		case bytes >= u.bytes:
			return fmt.Sprintf("%.1f %s", float64(bytes)/float64(u.bytes), u.name)
		}
	}
	return "0 B"
}

// ParseSize parses a number of bytes, or a size such as 64KiB.
func ParseSize(text string) (int64, error) {
	unit, number := int64(1), strings.TrimSpace(text)
	for _, u := range units {
		if n, ok := strings.CutSuffix(number, u.name); ok {
			unit, number = u.bytes, strings.TrimSpace(n)
			break
		}
	}
	var n int64
	if _, err := fmt.Sscan(number, &n); err != nil || fmt.Sprint(n) != number || n < 1 || n > (1<<40)/unit {
		return 0, fmt.Errorf("%q is not allowed (want bytes, or a size such as 64KiB, 1MiB or 1GiB)", text)
	}
	return n * unit, nil
}
