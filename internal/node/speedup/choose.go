package speedup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Choice is a change of the nodes that train. At most one of its lists is set.
type Choice struct {
	Rest   []string // nodes that should go on standby
	Call   []string // nodes on standby that should train
	Undo   bool     // Call takes the last Rest back
	Reason string
}

// Fractions of the update time that a change must save. The gap between them keeps noise from moving a node back and forth.
const (
	restGain = 0.03
	callGain = 0.10
	swapGain = 0.25 // if called nodes replace others: a brief measurement overestimates an idle node
)

// A cluster that seems less than trialFactor times as fast as its fastest node may well be slower, so that node trains alone once.
const trialFactor = 1.5

// Choose returns the change that minimizes the update time. Nodes are called before others go on standby, so that the next choice is based
// on their joint measurement.
func (m *Model) Choose() Choice {
	training, took := m.training(), m.Took+m.Wait
	wereMembers := slices.DeleteFunc(slices.Clone(m.Nodes), func(n Node) bool { return !n.JustRested })
	if len(wereMembers) > 0 && m.Before > 0 && m.Before < (1-callGain)*took {
		return Choice{Call: namesWithout(wereMembers, nil), Undo: true, Reason: fmt.Sprintf("%s takes %s on %s, and took %s before",
			m.update(), duration(took), describe(training), duration(m.Before))}
	}
	now := m.cost(training)
	fewer, withFewer := m.fastestSubset(training)
	withWaits := func(nodes []Node) float64 { return m.cost(nodes).total() + m.waitOf(nodes) }
	usable := slices.DeleteFunc(slices.Clone(m.Nodes), func(n Node) bool { return n.Standby && !n.Ready })
	if len(usable) > len(training) {
		more, withMore := m.fastestSubset(usable)
		if m.Wait > 0 && withWaits(usable) < withWaits(more) {
			more, withMore = usable, m.cost(usable)
		}
		gain := callGain
		if namesWithout(fewer, more) != nil {
			gain = swapGain
		}
		call := namesWithout(more, training)
		if withMore.uncached < now.uncached {
			return Choice{Call: call, Reason: "the data does not fit in the cache of " + describe(training)}
		}
		if call != nil && withWaits(more) < (1-gain)*min(withWaits(fewer), withWaits(training)) {
			const text = "%s is estimated to take %s on %s, and currently takes %s on %s"
			estimated, current := duration(withWaits(more)), duration(withWaits(training))
			reason := fmt.Sprintf(text, m.update(), estimated, describe(more), current, describe(training))
			return Choice{Call: call, Reason: reason}
		}
	}
	rest := func(but []Node, then string) Choice {
		names := namesWithout(training, but)
		wasTried := func(n Node) bool { return n.Without >= (1-restGain)*took && slices.Contains(names, n.Name) }
		if slices.ContainsFunc(training, wasTried) {
			return Choice{} // that was tried, and no faster than the nodes are now
		}
		const text = "%s takes %s on %s, %s, and is estimated to take %s on %s; %s"
		return Choice{Rest: names, Reason: fmt.Sprintf(text, m.update(), duration(now.total()), describe(training),
			m.describeNetwork(now), duration(m.cost(but).total()), describe(but), then)}
	}
	if withWaits(fewer) < (1-restGain)*withWaits(training) {
		return rest(fewer, m.remedy(training, now, withFewer))
	}
	fastest := m.bySpeed(training)[:1]
	isClose := m.cost(fastest).uncached == now.uncached && withWaits(fastest)-m.Wait < trialFactor*now.total()
	if _, tried := m.aloneShare(); !tried && now.network() > minLoss*now.total() && isClose {
		return rest(fastest, "this is close enough to try, and all nodes resume training if it is slower")
	}
	return Choice{}
}

// waitOf estimates for how long some nodes would wait for data in an update. They share the loading.
func (m *Model) waitOf(nodes []Node) float64 {
	return m.Wait * float64(len(m.training())) / float64(len(nodes))
}

// remedy describes what would make all nodes useful again.
func (m *Model) remedy(all []Node, now, withFewer cost) string {
	var text string
	switch room := float64((1-callGain)*withFewer.total()) - now.compute - now.update; {
	case room > 0:
		faster := figure(now.network()/room) + " times as fast"
		if m.Job.Exchanges > 0 {
			faster += " in both bandwidth and latency"
		}
		text = "using all nodes would pay off with a network " + faster + ", or with a larger batch"
	case m.Units < len(all):
		text = fmt.Sprintf("using all nodes would pay off with more than %s", m.units())
	case now.network() > minLoss*now.total():
		text = "using all nodes would pay off with a faster network and a larger batch"
	default:
		text = "using all nodes would pay off with a larger batch, or with equally fast nodes"
	}
	if line, _ := m.adviseSync(all, withFewer.total()); line != "" {
		text += ", or with " + line + " in the job"
	}
	return text
}

// fastestSubset returns the nodes with the shortest update, among those that cache the most; of equal sets the
// smallest. It tries the fastest nodes among those with the best links: all such sets of a small cluster, a selection
// in a large one.
func (m *Model) fastestSubset(nodes []Node) (best []Node, c cost) {
	best, c = nodes, m.cost(nodes)
	var links []float64
	for _, n := range nodes {
		links = append(links, n.Link)
	}
	slices.Sort(links)
	links = slices.Compact(links)
	bySpeed := m.bySpeed(nodes)
	for _, k := range sizes(len(links)) {
		linked := slices.DeleteFunc(slices.Clone(bySpeed), func(n Node) bool { return n.Link > links[k-1] })
		for _, size := range append(sizes(len(linked)), min(m.Units, len(linked))) {
			d := m.cost(linked[:size])
			if cmp.Or(d.uncached-c.uncached, cmp.Compare(d.total(), c.total()), size-len(best)) < 0 {
				best, c = linked[:size], d
			}
		}
	}
	return best, c
}

// bySpeed returns the nodes in the order of their time for a whole update.
func (m *Model) bySpeed(nodes []Node) []Node {
	return slices.SortedStableFunc(slices.Values(nodes), func(a, b Node) int { return cmp.Compare(a.takes(m.Units), b.takes(m.Units)) })
}

// sizes returns the numbers from 1 to n, above 16 in steps of an eighth.
func sizes(n int) (all []int) {
	for k := 1; k < n; k += max(1, k/8) {
		all = append(all, k)
	}
	return append(all, n)
}

// namesWithout returns the names of the nodes that are not among others.
func namesWithout(nodes, others []Node) (names []string) {
	excluded := map[string]bool{}
	for _, n := range others {
		excluded[n.Name] = true
	}
	for _, n := range nodes {
		if !excluded[n.Name] {
			names = append(names, n.Name)
		}
	}
	return names
}

// --- formatting ---

func (m *Model) update() string {
	switch {
	case m.Job.LocalSteps > 1:
		return "a round"
	case m.Job.IsPooled:
		return "an update"
	}
	return "a step"
}

// describeNetwork says how much of an update's time is spent in communication.
func (m *Model) describeNetwork(c cost) string {
	text := duration(c.exchange) + " of it in the all-reduce"
	if m.Job.Exchanges > 0 {
		text += fmt.Sprintf(" and %s in its %s", duration(c.lockstep), m.exchanges())
	}
	return text
}

func (m *Model) exchanges() string {
	if m.Job.Exchanges == 1 {
		return "exchange between microbatches"
	}
	return fmt.Sprintf("%d exchanges between microbatches", m.Job.Exchanges)
}

func (m *Model) units() string {
	switch hasWorkers := m.Job.LocalSteps > 0 || m.Job.IsPooled; {
	case hasWorkers && m.Units == 1:
		return "1 virtual worker"
	case hasWorkers:
		return fmt.Sprintf("%d virtual workers", m.Units)
	case m.Units == 1:
		return "1 microbatch"
	}
	return fmt.Sprintf("%d microbatches", m.Units)
}

func describe(nodes []Node) string {
	if len(nodes) == 1 {
		return "node " + nodes[0].Name + " alone"
	}
	return fmt.Sprintf("%d nodes", len(nodes))
}

func duration(seconds float64) string {
	if seconds < 1 {
		return figure(1000*seconds) + " ms"
	}
	return figure(seconds) + " s"
}

// figure formats a number with two significant digits, or as an integer.
func figure(x float64) string {
	if x >= 10 {
		return fmt.Sprintf("%.0f", x)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.2g", x), ".0")
}
