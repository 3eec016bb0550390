package allreduce

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Schedules compares the ring with the direct schedule and with the automatic choice, and checks the cost model.
var Schedules = harness.Command[Comparisons]{
	Name: "schedules", Summary: "the ring beside other schedules, on links with several latencies (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Comparisons] {
		c := &comparer{secret: "DLNODE_SECRET=" + rand.Text() + rand.Text()}
		c.dlnode.Flag(flags)
		harness.Count(flags, &c.machines, "machines", 8, "`number` of machines")
		harness.Count(flags, &c.mbit, "mbit", 10, "`rate` of each machine's link in Mbit/s")
		harness.List(flags, &c.roundTrips, "round-trips", "0.2ms,5ms,50ms", "round-trip `times`", time.ParseDuration)
		harness.List(flags, &c.kib, "kib", "4,32,512", "`sizes` of the vector in KiB", harness.Positive)
		return c.measure
	},
}

// Comparisons is the result of Schedules.
type Comparisons []Comparison

// Comparison has the median times of an all-reduce, for one link and size.
type Comparison struct {
	RoundTrip          time.Duration
	KiB                int
	Ring, Direct, Auto time.Duration
	Predicted          float64 // Direct divided by Ring, according to the cost model
	Chosen             string  // the schedule of Auto
}

// Tables returns one table, with a row for each link and size.
func (rows Comparisons) Tables() []*table.Table {
	t := table.New("round trip", "KiB", "ring", "direct", "direct / ring", "predicted", "`auto`", "which uses")
	for _, r := range rows {
		ratio := table.Fixed(r.Direct.Seconds()/r.Ring.Seconds(), 2)
		t.Add(table.Millis(r.RoundTrip, 1), r.KiB, table.Millis(r.Ring, 1), table.Millis(r.Direct, 1),
			ratio, table.Fixed(r.Predicted, 2), table.Millis(r.Auto, 1), r.Chosen)
	}
	return []*table.Table{t}
}

// comparer makes Comparisons.
type comparer struct {
	*harness.Env
	dlnode         harness.Program
	machines, mbit int
	roundTrips     []time.Duration
	kib            []int
	secret         string // the environment variable
}

func (c *comparer) measure(ctx context.Context, env *harness.Env) (rows Comparisons, err error) {
	c.Env = env
	if err := c.dlnode.Build(ctx, "dlnode"); err != nil {
		return nil, err
	}
	for _, roundTrip := range c.roundTrips {
		harness.Progress("round trip of %v", roundTrip)
		more, err := c.onLinks(ctx, roundTrip)
		if err != nil {
			return nil, err
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

// onLinks measures all sizes on new machines.
func (c *comparer) onLinks(ctx context.Context, roundTrip time.Duration) (rows Comparisons, err error) {
	network, err := rig.NewNetwork(rig.NetworkConfig{Nodes: c.machines})
	if err != nil {
		return nil, err
	}
	open := harness.Closers{network}
	defer open.Close(&err)
	if err := network.SetAll(rig.Link{Rate: 1e6 * float64(c.mbit), Delay: roundTrip / 2}); err != nil {
		return nil, err
	}
	var workers []string
	for i := range c.machines {
		addr := network.Place(i).Server
		worker, err := c.Start(c.command(network, i, "worker", "--threads", "1", "--bind", addr))
		if err != nil {
			return nil, err
		}
		open, workers = append(open, worker), append(workers, addr)
		if err := awaitWorker(ctx, network, worker, addr); err != nil {
			return nil, err
		}
	}
	for _, kib := range c.kib {
		row := Comparison{RoundTrip: roundTrip, KiB: kib}
		if err := c.compare(ctx, network, workers, &row); err != nil {
			return nil, err
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// command returns dlnode bench with some arguments, for a machine.
func (c *comparer) command(network *rig.Network, machine int, args ...string) rig.Command {
	cmd := c.dlnode.Command(append([]string{"bench"}, args...)...)
	cmd.Argv = slices.Concat(network.Exec(machine), cmd.Argv)
	cmd.Env, cmd.Stdout = []string{c.secret}, io.Discard
	return cmd
}

// awaitWorker waits until a worker accepts connections.
func awaitWorker(ctx context.Context, network *rig.Network, worker *rig.Process, addr string) error {
	for {
		err := network.Do(0, func() error {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				return err
			}
			return conn.Close()
		})
		if err == nil || !worker.Running() || !notify.Wait(ctx, nil, 50*time.Millisecond) {
			return err
		}
	}
}

// compare completes a row. The schedules take turns.
func (c *comparer) compare(ctx context.Context, network *rig.Network, workers []string, row *Comparison) error {
	file := c.Path("schedules.json")
	cmd := c.command(network, 0, "allreduce", "--workers", strings.Join(workers, ","), "--kinds", "train",
		"--transport", "tcp", "--all-reduce", "ring,direct,auto", "--sizes", fmt.Sprint(row.KiB<<10), "--json", file)
	if _, err := c.Run(ctx, cmd, nil); err != nil {
		return err
	}
	r, err := files.ReadJSON[report](file)
	if err != nil {
		return err
	}
	if len(r.Rows) != 3 {
		return fmt.Errorf("got the times of %d schedules, want 3", len(r.Rows))
	}
	median := func(i int) time.Duration { return time.Duration(1000 * r.Rows[i].Micros) }
	row.Ring, row.Direct, row.Auto, row.Chosen = median(0), median(1), median(2), r.Rows[2].Schedule
	row.Predicted = c.predict(allreduce.Direct, row) / c.predict(allreduce.Ring, row)
	return nil
}

// predict returns the seconds that the cost model gives for the nominal latency and rate. Nodes measure both instead.
func (c *comparer) predict(a allreduce.Algorithm, row *Comparison) float64 {
	work, _ := allreduce.WorkOf(a, row.KiB<<8, c.machines, nil, allreduce.DefaultSegmentBytes)
	return float64(work.Hops)*row.RoundTrip.Seconds()/2 + 8*float64(work.Bytes)/(1e6*float64(c.mbit))
}
