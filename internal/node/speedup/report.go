package speedup

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/train/report"
)

// minLoss is the fraction of the update time below which an overhead doesn't count as a bottleneck.
const minLoss = 0.10

// Report compares the nodes that train with the fastest node alone. It returns nil for a cluster of one node.
func (m *Model) Report() *report.Speedup {
	if len(m.Nodes) < 2 {
		return nil
	}
	fastest, training := m.bySpeed(m.Nodes)[0], m.training()
	r := &report.Speedup{
		Step: m.Step, Factor: rounded(m.cost([]Node{fastest}).total() / m.Took), Fastest: fastest.Name,
		Training: len(training), Standby: len(m.Nodes) - len(training),
	}
	r.Bound, r.Reason = m.bound()
	if line, gain := m.adviseSync(m.Nodes, m.Took); line != "" {
		r.Sync, r.SyncGain = line, rounded(gain)
	}
	return r
}

func rounded(x float64) float64 { return math.Round(100*x) / 100 }

// bound returns the largest overhead with all nodes training, relative to equal nodes that split the work evenly and exchange nothing.
func (m *Model) bound() (bound, reason string) {
	bySpeed, n := m.bySpeed(m.Nodes), len(m.Nodes)
	fastest, slowest := bySpeed[0], bySpeed[n-1]
	all := m.cost(m.Nodes)
	equal := m.Makespan(slices.Repeat([]Node{fastest}, n))
	uneven := fmt.Sprintf("a slow node: %s has %.2f of the speed of %s", slowest.Name, fastest.takes(m.Units)/slowest.takes(m.Units), fastest.Name)
	if m.Jitter > all.compute-m.Jitter-equal {
		uneven = "slow nodes: their speeds vary, possibly due to background load"
	}
	wait := m.waitOf(m.Nodes)
	total := all.total() + wait
	most := minLoss * total
	bound, reason = "none", "compute-bound"
	for _, loss := range []struct {
		bound, text string
		time        float64
	}{
		{"network", "the network: the all-reduce", all.exchange},
		{"network", "the network: waiting in the " + m.exchanges(), all.lockstep},
		{"data", "the data: waiting for it", wait},
		{"slow node", uneven + ", which", all.compute - equal},
		{"units", fmt.Sprintf("too few units of work: dividing %s among them", m.units()), equal - fastest.takes(m.Units)/float64(n)},
		{"update", "the optimizer: its update, which every node repeats,", all.update * float64(n-1) / float64(n)},
	} {
		if loss.time > most {
			most, bound = loss.time, loss.bound
			const text = "bound by %s costs %.0f %% of %s on %d nodes"
			reason = fmt.Sprintf(text, loss.text, 100*loss.time/total, m.update(), n)
		}
	}
	return bound, reason
}

const (
	quantizeTime = 4e-9 // seconds for a parameter of a virtual worker
	minSyncGain  = 1.2  // below it, sync is not worth its effect on the model
)

// adviseSync returns a sync section that makes the exchange between nodes cheap, and the expected speedup over updates that last took
// seconds. It returns "" if the gain is too small.
func (m *Model) adviseSync(nodes []Node, took float64) (line string, gain float64) {
	c, steps := m.cost(nodes), m.Job.nextLocalSteps()
	if steps == 0 || c.exchange < minLoss*c.total() || m.Steps < float64(m.Job.LocalSteps)/2 { // the first rounds of a run are short
		return "", 0
	}
	workers := m.Units
	if m.Job.LocalSteps == 0 {
		workers = min(len(nodes), m.Units)
		for m.Units%workers != 0 {
			workers++
		}
	}
	each := float64((workers + len(nodes) - 1) / len(nodes)) // virtual workers of a node
	perStep, perRound := c.compute/m.Steps, c.exchange+c.update
	if m.Job.LocalSteps == 0 {
		inWorkers := slices.Clone(nodes)
		for i := range inWorkers {
			inWorkers[i].Speed.Wave, inWorkers[i].Speed.Threads = inWorkers[i].takes(m.Units/workers), 1
		}
		perStep = makespan(workers, inWorkers) + m.Jitter
		perRound = c.exchange*quantizedBytes/exactBytes + c.update + float64(each*quantizeTime*float64(m.Job.Params))
	}
	if m.Job.LocalSteps <= 1 && steps > 1 { // each virtual worker runs the optimizer in each step
		perStep += float64(each * c.update)
	}
	if gain = took / m.Steps / (perStep + perRound/float64(steps)); gain < minSyncGain {
		return "", 0
	}
	return fmt.Sprintf("sync: {virtual_workers: %d, local_steps: %d}", workers, steps), gain
}

// nextLocalSteps returns the local_steps to advise, or 0 if there are none that would send less.
func (j Job) nextLocalSteps() int {
	switch {
	case j.Exchanges > 0: // they rule out sync
	case j.IsPooled: // its sync is planned together with its learning rate
	case j.Rounds && j.LocalSteps < 25:
		return 25
	case j.Rounds && j.LocalSteps < 100:
		return 100
	case j.LocalSteps == 0:
		return 1
	}
	return 0
}
